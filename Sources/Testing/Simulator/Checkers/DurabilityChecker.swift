package import MartletPrimitives
package import MartletRaftCore

/// Checks durability. An entry is on the disks of a quorum before any member applies it. Synced entries survive every
/// crash, and so do the terms and votes that a member has sent to others.
///
/// The checker learns from the disk itself what is durable, not from the member.
package struct DurabilityChecker {
    /// The durable state of one member.
    private struct Disk {
        /// The store has all entries up to this index.
        var base = LogIndex.zero
        /// Terms of the entries after `base`.
        var terms: [Term] = []
        /// The highest term that the member has sent to others.
        var promisedTerm = Term.zero
        var vote = MemberID.none
        var voteTerm = Term.zero
        /// The first index of an unfinished write. After a crash the disk may have the old or the new entries from here
        /// on.
        var attemptedFrom: LogIndex?

        var last: LogIndex { base.advanced(by: terms.count) }

        func holds(_ index: LogIndex, _ term: Term) -> Bool {
            if index <= base { return true }
            return index <= last && terms[Int(index.rawValue - base.rawValue) - 1] == term
        }
    }

    private var disks: [MemberID: Disk] = [:]
    /// The disks that members have lost. Their acknowledgements were true, and may still be counted.
    private var lostDisks: [MemberID: [Disk]] = [:]
    private var acknowledged = LogIndex.zero

    package init() {}

    /// The highest index whose response a client has received.
    package var lastAcknowledged: LogIndex { acknowledged }

    /// Called when a member's disk begins to write entries from `index` on.
    package mutating func attempted(_ member: MemberID, from index: LogIndex) {
        let known = disks[member]?.attemptedFrom ?? index
        disks[member, default: Disk()].attemptedFrom = min(known, index)
    }

    /// Called when a member's disk has synced entries, which may replace others.
    package mutating func synced(_ member: MemberID, _ entries: [Entry]) {
        guard let first = entries.first else { return }

        var disk = disks[member] ?? Disk()
        let continuesLog = first.index > disk.base && first.index <= disk.last.advanced(by: 1)
        if !continuesLog {
            disk.base = first.index.advanced(by: -1)
            disk.terms = []
        }

        disk.terms.removeSubrange(Int(first.index.rawValue - disk.base.rawValue - 1)...)
        disk.terms += entries.map(\.term)
        disk.attemptedFrom = nil
        disks[member] = disk
    }

    /// Called when a member has an empty log, because its store is new or was replaced by a snapshot.
    package mutating func installed(_ member: MemberID, through index: LogIndex) {
        disks[member, default: Disk()].terms = []
        disks[member, default: Disk()].base = index
        disks[member, default: Disk()].attemptedFrom = nil
    }

    /// Called when a member has lost its log, whether or not the member knows of the loss yet.
    mutating func forgot(_ member: MemberID) {
        if let disk = disks.removeValue(forKey: member) { lostDisks[member, default: []].append(disk) }
    }

    /// Called when a member sends a message. Votes and acknowledgements are promises that must survive a crash.
    package mutating func sent(_ message: Message) {
        switch message.type {
        case .preVote, .preVoteResponse, .propose, .readIndex, .transferLeader: return
        case .voteResponse where !message.reject:
            disks[message.from, default: Disk()].vote = message.to
            disks[message.from, default: Disk()].voteTerm = message.term
            disks[message.from, default: Disk()].promisedTerm = max(
                disks[message.from]?.promisedTerm ?? .zero, message.term)
        // Without an index the response acknowledges no entries. It only tells an old leader the new term.
        case .appendResponse where !message.reject && message.index > .zero:
            disks[message.from, default: Disk()].promisedTerm = max(
                disks[message.from]?.promisedTerm ?? .zero, message.term)
        default: return
        }
    }

    /// Called when an entry is applied for the first time. The disks of a quorum must have it.
    ///
    /// - Parameters:
    ///   - configurations: the configurations that may have been in force when the entry was committed.
    ///   - counts: false for a recovering member. In a cluster of two such a member still counts, because the other
    ///     member must have the entry too.
    package func committed(
        _ entry: Entry, _ configurations: [ConfigurationState], counts: (MemberID) -> Bool = { _ in true }
    ) throws(Violation) {
        for configuration in configurations {
            let halves = [configuration.voters, configuration.votersOutgoing].filter { !$0.isEmpty }
            let isDurable = halves.allSatisfy { voters in
                let holders = voters.filter { member in
                    let mayCount = counts(member) || voters.count == 2
                    if mayCount, disks[member]?.holds(entry.index, entry.term) == true { return true }

                    return lostDisks[member]?.contains { $0.holds(entry.index, entry.term) } == true
                }
                return holders.count > voters.count / 2
            }
            if isDurable { return }
        }

        throw violation(
            "entry \(entry.index.rawValue) of term \(entry.term.rawValue) is applied, but not on a quorum's disks")
    }

    /// Called when a member does something with an entry that its own disk must have.
    func requireSynced(_ entry: EntryID, at member: MemberID, before action: String) throws(Violation) {
        if disks[member]?.holds(entry.index, entry.term) == true { return }
        throw Violation(
            "ahead", "member \(member.rawValue) \(action) entry \(entry.index) of term \(entry.term) before its sync")
    }

    /// Called when a client receives the response to the request at `index`.
    package mutating func acknowledged(_ index: LogIndex) { acknowledged = max(acknowledged, index) }

    /// Checks the state that a member has read from its disk at its start.
    package mutating func restarted(
        _ member: MemberID, term: Term, vote: MemberID, firstIndex: LogIndex, lastIndex: LogIndex,
        logTerm: (LogIndex) -> Term?
    ) throws(Violation) {
        guard var disk = disks[member] else { return }

        if term < disk.promisedTerm {
            throw violation(
                "member \(member.rawValue) promised term \(disk.promisedTerm.rawValue) and starts with \(term.rawValue)"
            )
        }
        if term == disk.voteTerm, disk.vote != .none, vote != disk.vote {
            throw violation(
                "member \(member.rawValue) voted for \(disk.vote.rawValue) in term \(term.rawValue) and forgot it"
            )
        }

        // Every synced entry must still be in the log, unless an interrupted write was about to replace it.
        var index = max(disk.base.advanced(by: 1), firstIndex)
        while index <= disk.last {
            let synced = disk.terms[Int(index.rawValue - disk.base.rawValue) - 1]
            if let from = disk.attemptedFrom, index >= from, index > lastIndex || logTerm(index) != synced {
                disk.terms.removeSubrange(Int(index.rawValue - disk.base.rawValue) - 1..<disk.terms.count)
                break
            }
            guard index <= lastIndex, logTerm(index) == synced else {
                throw violation(
                    "member \(member.rawValue) lost entry \(index.rawValue) of term \(synced.rawValue), which it synced"
                )
            }
            index = index.advanced(by: 1)
        }

        disk.attemptedFrom = nil
        // Entries that were not synced may survive, too. They are durable from now on.
        while index <= lastIndex, let term = logTerm(index) {
            if index > disk.last { disk.terms.append(term) }
            index = index.advanced(by: 1)
        }

        disks[member] = disk
    }

    /// Called when a member has caught up after all faults. It must have every acknowledged write.
    package func finish(_ member: MemberID, applied: LogIndex) throws(Violation) {
        guard applied >= acknowledged else {
            throw violation(
                "member \(member.rawValue) ends at \(applied.rawValue), but \(acknowledged.rawValue) was acknowledged")
        }
    }

    private func violation(_ message: String) -> Violation { Violation("durability", message) }
}
