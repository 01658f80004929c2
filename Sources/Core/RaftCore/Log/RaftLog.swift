import MartletPrimitives

/// The Raft log and the indexes that track its progress. The log has three parts. Of the compacted entries, only the
/// last term is known. The next entries exist only in `LogStorage`. The newest entries are in memory, and some of them
/// may not be durable yet.
struct RaftLog {
    let storage: any LogStorage
    /// The last compacted entry.
    var compacted: EntryID
    /// All entries after `applied` or `durable`, and the earlier entries that the caller has not evicted.
    var memory: EntryWindow
    /// The terms of at least all entries in memory, and of the entry before them.
    var terms: TermRuns
    var commit: LogIndex
    /// The last entry handed out to be applied.
    var applying: LogIndex
    var applied: LogIndex
    /// The last entry handed out to be made durable.
    var appended: LogIndex
    /// The last entry known to be durable here.
    var durable: LogIndex
    var flights = AppendFlights()
    /// Batches handed out to be applied, oldest first.
    var applyBatches: [(last: LogIndex, bytes: Int)] = []
    var applyOutstandingBytes = 0

    init(restored: RestoredState, storage: any LogStorage) {
        self.storage = storage
        compacted = restored.compacted
        let first = restored.entries.first?.index ?? restored.applied.advanced(by: 1)
        invariant(restored.applied >= restored.compacted.index, "applied index before the log's start")
        invariant(first > restored.compacted.index, "restored entries before the log's start")
        invariant(first <= restored.applied.advanced(by: 1), "restored entries miss some that are not applied")

        // The terms begin with the entry before those in memory, because an append must name its predecessor.
        memory = EntryWindow(first: first)
        if first == compacted.index.advanced(by: 1) {
            terms = TermRuns(first: compacted.index)
            terms.append(index: compacted.index, term: compacted.term)
        } else {
            let before = first.advanced(by: -1)
            let term = try? storage.term(at: before)
            invariant(term != nil, "log storage does not know the term of the entry before the restored ones")
            terms = TermRuns(first: before)
            terms.append(index: before, term: term!)
        }

        for entry in restored.entries {
            memory.append(entry)
            terms.append(index: entry.index, term: entry.term)
        }

        let last = memory.end.advanced(by: -1)
        commit = max(restored.hardState.commit, restored.applied, RaftLog.provenCommit(restored))
        invariant(commit <= last, "restored commit index beyond the log: durable entries were lost")
        applying = restored.applied
        applied = restored.applied
        appended = last
        durable = last
    }

    /// Returns the index of the last membership change that is followed by another change or by a pair record. That
    /// change must be committed, because a leader appends either entry only after it has applied all earlier changes.
    ///
    /// The commit index on disk can be older, because a torn write can keep entries and lose the hard state behind
    /// them. A member that campaigned with the configuration from before two changes could win a term that the newest
    /// quorum gives to another member. With the configuration from before a pair, it could commit entries without its
    /// partner, which would later vouch for a log that lacks them.
    private static func provenCommit(_ restored: RestoredState) -> LogIndex {
        let changes = restored.entries.filter(\.kind.changesConfiguration).map(\.index)
        let proof = max(changes.last ?? .zero, restored.lastPairRecord)
        return changes.last { $0 < proof } ?? .zero
    }

    var firstIndex: LogIndex { compacted.index.advanced(by: 1) }
    var lastIndex: LogIndex { memory.end.advanced(by: -1) }

    /// The last entry of the log. Its term is always in `terms`.
    var last: EntryID { EntryID(term: terms.term(at: lastIndex)!, index: lastIndex) }

    /// The term at an index between `compacted.index` and `lastIndex`.
    func term(at index: LogIndex) throws(LogStorageError) -> Term {
        if let term = terms.term(at: index) { return term }
        if index == compacted.index { return compacted.term }
        if index < compacted.index { throw .compacted }
        if index > lastIndex { throw .unavailable }
        return try storage.term(at: index)
    }

    /// The term at `index`; zero, which matches no entry, when it is no longer known.
    func term(atCommitted index: LogIndex) -> Term { (try? term(at: index)) ?? .zero }

    func matches(_ entry: EntryID) -> Bool {
        if let term = try? term(at: entry.index) { return term == entry.term }
        return false
    }

    /// Returns whether the log is known to have another term at the entry's index.
    func contradicts(_ entry: EntryID) -> Bool {
        guard entry.index > .zero, let term = try? term(at: entry.index) else { return false }
        return term != entry.term
    }

    /// Returns whether a log that ends with `other` holds all entries that this log may have committed. Source: the
    /// paper, 5.4.1.
    func isUpToDate(_ other: EntryID) -> Bool { !other.precedes(last) }

    // MARK: Growing

    /// Appends a leader's own entry at the end.
    mutating func append(_ entry: Entry) {
        memory.append(entry)
        terms.append(index: entry.index, term: entry.term)
    }

    /// Appends a leader's entries. Skips entries that the log already has, and replaces conflicting ones. Returns false
    /// if the log does not contain `previous`.
    mutating func append(after previous: EntryID, _ entries: [Entry]) throws(RaftError) -> Bool {
        guard matches(previous) else { return false }
        guard let position = entries.firstIndex(where: { !matches(EntryID(term: $0.term, index: $0.index)) }) else {
            return true
        }

        let start = entries[position].index
        if start <= commit { throw .contradictsCommitted(start) }
        if start <= lastIndex { truncate(from: start) }

        for entry in entries[position...] { terms.append(index: entry.index, term: entry.term) }
        memory.append(entries[position...])
        return true
    }

    private mutating func truncate(from index: LogIndex) {
        invariant(index > commit, "committed entries truncated")
        let before = index.advanced(by: -1)
        memory.truncate(from: index)
        terms.truncate(from: index)
        appended = min(appended, before)
        durable = min(durable, before)
        flights.truncate(from: index)
    }

    /// Moves the commit index forward; never back.
    mutating func commit(through index: LogIndex) {
        invariant(index <= lastIndex, "commit index beyond the log")
        commit = max(commit, index)
    }

    /// The last position at or before `index` whose term is at most `term`. A log that has `term` at `index` cannot
    /// match this log beyond that position. Source: the paper, end of section 5.3.
    func conflictHint(at index: LogIndex, term: Term) -> EntryID {
        if let found = terms.lastIndex(notAfter: min(index, lastIndex), termAtMost: term) {
            return EntryID(term: terms.term(at: found) ?? .zero, index: found)
        }

        // The position lies before the terms that are in memory, so the search continues in storage.
        var index = min(index, terms.first.advanced(by: terms.first == .zero ? 0 : -1))
        while index > compacted.index, let storedTerm = try? storage.term(at: index) {
            if storedTerm <= term { return EntryID(term: storedTerm, index: index) }
            index = index.advanced(by: -1)
        }
        return EntryID(term: index == compacted.index ? compacted.term : .zero, index: index)
    }

    // MARK: Reading

    /// Entries from `from` on, for a follower, until `bytesMax` is reached; at least one unless the log ends there.
    func entries(from: LogIndex, bytesMax: Int) throws(LogStorageError) -> [Entry] {
        if from > lastIndex { return [] }
        if from >= memory.first { return memory.entries(from: from, to: memory.end, bytesMax: bytesMax) }
        if from <= compacted.index { throw .compacted }

        let entries = try storage.entries(from: from, to: memory.first, bytesMax: bytesMax)
        invariant(entries.first?.index == from, "log storage returned other entries than asked for")
        return entries
    }

    /// True if committed entries after `applied` change the membership.
    var hasUnappliedChanges: Bool { hasUnappliedChanges(through: commit) }

    /// Returns whether entries after `applied`, up to `end`, change the membership.
    func hasUnappliedChanges(through end: LogIndex) -> Bool {
        var index = applied.advanced(by: 1)
        while index <= end {
            if memory[index].kind.changesConfiguration { return true }
            index = index.advanced(by: 1)
        }
        return false
    }

    /// Payload bytes in `(from, through]`, which are in memory.
    func payloadBytes(after from: LogIndex, through: LogIndex) -> Int {
        var bytes = 0
        var index = from.advanced(by: 1)
        while index <= through {
            bytes += memory[index].payload.count
            index = index.advanced(by: 1)
        }
        return bytes
    }
}
