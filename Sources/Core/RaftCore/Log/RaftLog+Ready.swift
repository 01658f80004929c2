import MartletPrimitives

extension RaftLog {
    // MARK: To the disk

    var hasAppends: Bool { appended < lastIndex }

    /// The entries not handed out yet.
    mutating func takeAppends() -> [Entry] {
        if appended == lastIndex { return [] }
        let entries = memory.entries(from: appended.advanced(by: 1), to: memory.end)
        appended = lastIndex
        return entries
    }

    // MARK: To the state machine

    /// Returns whether a committed entry must wait even on a member that applies ahead. A membership change does,
    /// because quorums, files beside the store and the member's own removal follow from it.
    private func awaitsSync(_ entry: Entry) -> Bool { entry.index > durable && entry.kind.changesConfiguration }

    /// - Parameter ahead: see `Raft.appliesAhead`.
    func hasCommitted(outstandingBytesMax: Int, ahead: Bool) -> Bool {
        guard applying < commit, applyOutstandingBytes < outstandingBytesMax else { return false }
        return applying < durable || (ahead && !awaitsSync(memory[applying.advanced(by: 1)]))
    }

    /// The next entries to apply.
    mutating func takeCommitted(batchBytesMax: Int, outstandingBytesMax: Int, ahead: Bool) -> [Entry] {
        guard hasCommitted(outstandingBytesMax: outstandingBytesMax, ahead: ahead) else { return [] }

        let last = if ahead { commit } else { min(commit, durable) }
        var entries = memory.entries(from: applying.advanced(by: 1), to: last.advanced(by: 1), bytesMax: batchBytesMax)
        if last > durable, let waiting = entries.firstIndex(where: awaitsSync) { entries.removeSubrange(waiting...) }

        var bytes = 0
        for entry in entries { bytes += entry.sizeBytes }

        applying = applying.advanced(by: entries.count)
        applyBatches.append((applying, bytes))
        applyOutstandingBytes += bytes
        return entries
    }

    mutating func applied(through index: LogIndex) {
        invariant(index <= applying, "applied beyond what was handed out")
        applied = max(applied, index)

        let done = applyBatches.prefix { $0.last <= index }
        for batch in done { applyOutstandingBytes -= batch.bytes }
        applyBatches.removeFirst(done.count)
    }

    // MARK: Forgetting

    /// Drops entries through `index` (at most the applied one) from memory; `LogStorage` must have them.
    mutating func evict(through index: LogIndex) {
        invariant(index <= applied && index <= durable, "entries evicted that are still needed")
        memory.dropFirst(through: index)
    }

    /// Drops the oldest applied and durable entries from memory until `bytesMax` bytes are left, or no such entry
    /// remains.
    mutating func evict(keepingBytes bytesMax: Int) {
        guard memory.bytes > bytesMax else { return }

        let limit = min(applied, durable)
        var bytes = memory.bytes
        var next = memory.first
        while bytes > bytesMax, next <= limit {
            bytes -= memory[next].sizeBytes
            next = next.advanced(by: 1)
        }
        memory.dropFirst(through: next.advanced(by: -1))
    }

    /// Drops entries through `index` (at most the applied one) permanently. Returns false when there was nothing to
    /// drop or the term at `index` could not be read.
    mutating func compact(through index: LogIndex) -> Bool {
        invariant(index <= applied, "log compacted beyond the applied index")
        guard index > compacted.index, let term = try? term(at: index) else { return false }

        compacted = EntryID(term: term, index: index)
        memory.dropFirst(through: index)
        // The entry at `index` keeps its term: members that have it can be appended to.
        terms.dropFirst(through: index.advanced(by: -1))
        return true
    }
}
