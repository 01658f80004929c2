package import MartletPrimitives

/// Log replication. Source: the paper, section 5.3.
extension Raft {
    // MARK: Leader

    /// Appends entries of this term at the end of the leader's log.
    mutating func appendOwn(_ entries: [Entry]) {
        for entry in entries {
            log.append(entry)
            uncommittedBytes += entry.payload.count
        }
        owesAppends = true
    }

    /// Counts this leader's own durable entries towards the quorum.
    mutating func acknowledgeOwnLog() {
        guard let own = tracker.progress.position(of: id) else { return }
        if tracker.progress[at: own].acknowledge(log.durable) { advanceCommit() }
    }

    /// Commits the entries that a quorum has, if the last one is of this term. Source: the paper, sections 5.3 and
    /// 5.4.2.
    mutating func advanceCommit() {
        if tracker.configuration.voters.incoming.isEmpty { return }

        let index = tracker.committedIndex(commit: log.commit)
        guard index > log.commit, log.matches(EntryID(term: term, index: index)) else { return }

        uncommittedBytes -= log.payloadBytes(after: log.commit, through: index)
        log.commit(through: index)
        owesAppends = true
    }

    /// Sends every member the entries and the commit index that it lacks, within its window. Entries are read once for
    /// all members that need the same ones.
    mutating func sendOwedAppends() {
        guard owesAppends, role == .leader else { return }
        owesAppends = false

        var shared: (from: LogIndex, entries: [Entry])?
        for position in 0..<tracker.progress.count where tracker.progress.members[position] != id {
            while tracker.progress[at: position].owesAppend(last: log.lastIndex, commit: log.commit) {
                guard sendAppend(position: position, shared: &shared) else { break }
            }
        }
    }

    /// Sends one append message, or a snapshot if the log does not reach back far enough or costs far more. Returns
    /// false when nothing could be sent.
    private mutating func sendAppend(position: Int, shared: inout (from: LogIndex, entries: [Entry])?) -> Bool {
        let progress = tracker.progress[at: position]
        let previous = progress.next.advanced(by: -1)

        let prefersSnapshot = log.storage.prefersSnapshot(for: tracker.progress.members[position], after: previous)
        if prefersSnapshot, sendSnapshot(position: position) { return true }

        let previousTerm: Term
        var entries: [Entry] = []
        do throws(LogStorageError) {
            previousTerm = try log.term(at: previous)
            if progress.admitsEntries {
                if let shared, shared.from == progress.next {
                    entries = shared.entries
                } else {
                    entries = try log.entries(from: progress.next, bytesMax: configuration.messageBytesMax)
                    shared = (progress.next, entries)
                }
            }
        } catch .compacted {
            return sendSnapshot(position: position)
        } catch {
            return false
        }

        // A notice only announces the commit index, and gets no response. An empty append that follows a heartbeat
        // response is no notice: it checks for lost messages, so it needs a response.
        let isNotice =
            configuration.sendsCommitNotices && entries.isEmpty && progress.state == .replicate && progress.probesPaused
        var append = Message(
            type: .append, to: tracker.progress.members[position], commit: log.commit, entries: entries,
            context: isNotice ? Message.commitNoticeContext : Bytes())
        append.previousEntry = EntryID(term: previousTerm, index: previous)
        send(append)

        let bytes = entries.reduce(0) { $0 + $1.sizeBytes }
        tracker.progress[at: position].sentEntries(count: entries.count, bytes: bytes)
        tracker.progress[at: position].sentCommit(log.commit)
        return true
    }

    /// Sends a snapshot message; the caller streams the image. Source: the paper, section 7.
    private mutating func sendSnapshot(position: Int) -> Bool {
        guard tracker.progress[at: position].recentlyActive, let snapshot = try? log.storage.snapshot(),
            snapshot.index >= log.compacted.index
        else { return false }
        invariant(snapshot.index <= log.commit, "the offered snapshot contains uncommitted entries")
        tracker.progress[at: position].becomeSnapshot(index: snapshot.index)
        send(Message(type: .snapshot, to: tracker.progress.members[position], snapshot: snapshot))
        return true
    }

    mutating func handleAppendResponse(_ message: Message, position: Int) throws(RaftError) {
        if message.index > log.lastIndex || (message.reject && message.rejectHint > message.index) {
            throw .malformed(.appendResponse)
        }
        if message.reject {
            handleRejection(message, position: position)
            return
        }

        let hasAdvanced = tracker.progress[at: position].acknowledge(message.index)
        let progress = tracker.progress[at: position]
        let confirmsProbe = progress.match == message.index && progress.state == .probe
        guard hasAdvanced || confirmsProbe else { return }

        switch progress.state {
        case .probe: tracker.progress[at: position].becomeReplicate()
        case .replicate: tracker.progress[at: position].inflights.free(through: message.index)
        case .snapshot:
            // The member may have another image than the one sent. The log must reach back to its last entry.
            let needsSnapshot =
                progress.match < log.compacted.index
                || log.storage.prefersSnapshot(for: message.from, after: progress.match)
            if !needsSnapshot { tracker.progress[at: position].becomeReplicate() }
        }

        advanceCommit()
        noteOwed(position: position)
        finishTransferIfCaughtUp(message.from, match: tracker.progress[at: position].match)
    }

    /// Handles a rejected append: the member's log lacks the entry before those that were sent. The member's hint and
    /// the terms of this log determine where to try next, and skip whole terms. Source: the paper, end of section 5.3.
    private mutating func handleRejection(_ message: Message, position: Int) {
        var hint = message.conflictHint
        if hint.term > .zero {
            // The member's log contains the hinted entry. Entries of this log with a greater term cannot match.
            hint = log.conflictHint(at: hint.index, term: hint.term)
        }

        guard tracker.progress[at: position].retreat(rejected: message.index, hint: hint.index) else { return }
        if tracker.progress[at: position].state == .replicate { tracker.progress[at: position].becomeProbe() }
        noteOwed(position: position)
    }

    /// Lets `ready()` send appends if the member lacks something.
    private mutating func noteOwed(position: Int) {
        if tracker.progress[at: position].owesAppend(last: log.lastIndex, commit: log.commit) { owesAppends = true }
    }

    /// Sends a heartbeat to every member, with the commit index as far as the member is known to match, and the read
    /// round that waits for confirmation.
    mutating func sendHeartbeats() {
        let context = reads.hasRounds ? ReadQueue.encode(reads.lastRound) : Bytes()
        for position in 0..<tracker.progress.count where tracker.progress.members[position] != id {
            let commit = min(tracker.progress[at: position].match, log.commit)
            send(
                Message(
                    type: .heartbeat, to: tracker.progress.members[position],
                    index: tracker.progress[at: position].fence, commit: commit, context: context))
            tracker.progress[at: position].sentCommit(commit)
        }
    }

    mutating func handleHeartbeatResponse(_ message: Message, position: Int) {
        handleReport(message.receivedEntry, position: position)
        tracker.progress[at: position].probesPaused = false
        noteOwed(position: position)
        if let round = ReadQueue.decode(message.context) { confirmReadRound(round, position: position) }
    }

    /// Notes that messages to `member` are probably lost. Appends are then sent one by one until one is acknowledged.
    package mutating func reportUnreachable(_ member: MemberID) {
        guard role == .leader, let position = tracker.progress.position(of: member), member != id else { return }
        if tracker.progress[at: position].state == .replicate { tracker.progress[at: position].becomeProbe() }
    }

    /// Notes that sending the snapshot to `member` has ended. Must be called for every snapshot message, also after a
    /// failure. Until then the member gets no appends, unless it responds by itself.
    package mutating func reportSnapshot(to member: MemberID, succeeded: Bool) {
        guard role == .leader, let position = tracker.progress.position(of: member),
            tracker.progress[at: position].state == .snapshot
        else { return }

        if !succeeded { tracker.progress[at: position].pendingSnapshot = .zero }
        tracker.progress[at: position].becomeProbe()
        // Probing resumes with the member's response after a success, or with the next heartbeat after a failure.
        tracker.progress[at: position].probesPaused = true
    }

    /// Retries replication to members whose entries log storage could not read. Call it when the entries are available.
    package mutating func retryReplication() {
        if role == .leader { owesAppends = true }
    }

    // MARK: Follower

    mutating func handleAppend(_ message: Message) throws(RaftError) {
        if message.index < log.commit {
            // The message is late or repeated, or its sender lacks committed entries.
            try checkCommitted(message)
            send(Message(type: .appendResponse, to: message.from, index: log.commit))
            return
        }

        let previous = message.previousEntry
        let lastBefore = log.last
        if try log.append(after: previous, message.entries) {
            let last = message.index.advanced(by: message.entries.count)
            log.commit(through: min(message.commit, last))
            if message.context == Message.commitNoticeContext { return }
            send(Message(type: .appendResponse, to: message.from, index: last))
            reportIfDue(lastBefore: lastBefore)
            return
        }
        if message.index == log.commit { throw .contradictsCommitted(message.index) }

        var rejection = Message(type: .appendResponse, to: message.from, index: previous.index, reject: true)
        rejection.conflictHint = log.conflictHint(at: previous.index, term: previous.term)
        send(rejection)
    }

    /// Compares the terms of a leader's entries with those of the entries that are committed here. Every leader has all
    /// committed entries (the paper, section 5.4). A leader that lacks some is detected at the latest by the first
    /// entry of its own term.
    private func checkCommitted(_ message: Message) throws(RaftError) {
        var last = message.previousEntry
        if log.contradicts(last) { throw .contradictsCommitted(last.index) }

        for entry in message.entries where entry.index <= log.commit && entry.term != last.term {
            last = EntryID(term: entry.term, index: entry.index)
            if log.contradicts(last) { throw .contradictsCommitted(last.index) }
        }

        // Entries of one term match if the last of them does.
        guard let end = message.entries.last(where: { $0.index <= log.commit }) else { return }
        if log.contradicts(EntryID(term: end.term, index: end.index)) { throw .contradictsCommitted(end.index) }
    }

    mutating func handleHeartbeat(_ message: Message) throws(RaftError) {
        let commit = trustedCommit(message)
        if commit > log.lastIndex { throw .lostDurableEntries(commit: commit, last: log.lastIndex) }
        log.commit(through: commit)
        sendHeartbeatResponse(context: message.context)
    }

    /// Responds to the offer of a snapshot. The caller installs a snapshot by restarting the member, so if this member
    /// needs the snapshot, the offer only counts as a heartbeat. Otherwise the response tells the leader this member's
    /// commit index. Source: the paper, section 7.
    mutating func handleSnapshot(_ message: Message) throws(RaftError) {
        guard let snapshot = message.snapshot else { throw .malformed(.snapshot) }
        if snapshot.index > log.commit { return send(Message(type: .heartbeatResponse, to: message.from)) }
        if log.contradicts(snapshot.entryID) { throw .contradictsCommitted(snapshot.index) }

        send(Message(type: .appendResponse, to: message.from, index: log.commit))
    }
}
