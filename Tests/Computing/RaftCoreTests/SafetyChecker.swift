import MartletPrimitives
import MartletRaftCore
import MartletStateSearch

/// Checks the properties of figure 3 of the paper, for all members and over the whole run.
struct SafetyChecker: Hashable {
    /// The last entry in the snapshot of the initial members.
    static let foundation = EntryID(term: Term(1), index: LogIndex(1))

    private struct Commit: Hashable {
        var entry: Entry
        /// The term of the first member that knew of the commit.
        var term: Term
    }

    private var leaders: [Term: MemberID] = [:]
    /// All entries that were ever committed.
    private var committed: [Commit] = []
    /// The last index that any member has applied. A client may know its result.
    var appliedMax: LogIndex = .zero

    var committedMax: LogIndex { committed.last?.entry.index ?? .zero }
    var leadersCount: Int { leaders.count }

    /// - Parameter foundation: the entry before the initial members' logs; `.zero` for members without a snapshot.
    init(foundation: EntryID = SafetyChecker.foundation) {
        if foundation != .zero {
            committed = [Commit(entry: Entry(term: foundation.term, index: foundation.index), term: foundation.term)]
        }
    }

    /// Checks a member after one call of its `Raft`, and stops the process at a violation.
    mutating func check(_ node: TestNode, among nodes: [TestNode], _ label: String) {
        guard node.isUp else { return }

        do {
            if leaders[node.raft.term] != node.id { try checkLeader(node) }
            try checkQuorumOfNewCommits(node, nodes)
            try recordCommits(node, nodes)
            try checkApplied(node)
            try checkOwnLog(node)
        } catch {
            invariantFailed("\(error): \(label)")
        }

        node.applied = []
        appliedMax = max(appliedMax, node.image.last.index)
    }

    /// Checks all members without changing them. It does not count a quorum's disks, because an acknowledgement stays
    /// valid if its sender loses its log afterwards.
    mutating func checkAll(_ nodes: [TestNode]) throws(Violation) {
        for node in nodes { try recordCommits(node, nodes) }

        for node in nodes {
            try checkLeader(node)
            try checkApplied(node)
            try checkOwnLog(node)
        }
    }

    /// Checks that each committed entry is still on some disk.
    func checkNothingIsLost(_ nodes: [TestNode]) throws(Violation) {
        for entry in committed.map(\.entry) {
            let isStored = nodes.contains {
                entry.index <= $0.disk.compacted.index || $0.disk.entry(at: entry.index) == entry
            }
            try require(isStored, "the committed entry \(entry.index) is lost")
        }
    }

    /// Checks election safety: each term has at most one leader. Also checks leader completeness: the leader has all
    /// entries that earlier terms have committed.
    private mutating func checkLeader(_ node: TestNode) throws(Violation) {
        guard node.raft.role == .leader else { return }

        let term = node.raft.term
        try require(leaders[term, default: node.id] == node.id, "two leaders in term \(term)")
        leaders[term] = node.id

        for commit in committed where commit.term < term && commit.entry.index >= node.raft.firstIndex {
            let entry = commit.entry
            try require(
                node.raft.logTerm(at: entry.index) == entry.term, "a leader lacks the committed entry \(entry.index)")
        }
    }

    /// Checks that a quorum had a committed entry on disk before any member considered it committed.
    private func checkQuorumOfNewCommits(_ node: TestNode, _ nodes: [TestNode]) throws(Violation) {
        var index = committedMax.advanced(by: 1)
        while index <= node.raft.commit {
            let term = node.raft.logTerm(at: index)
            let result = MemberConfiguration(node.raft.configurationState).voters.result { member in
                let disk = nodes[Int(member.rawValue) - 1].disk
                return index <= disk.compacted.index || disk.entry(at: index)?.term == term
            }
            try require(result == .won, "entry \(index) is committed without a quorum's disks")
            index = index.advanced(by: 1)
        }
    }

    private mutating func recordCommits(_ node: TestNode, _ nodes: [TestNode]) throws(Violation) {
        while committedMax < node.raft.commit {
            let index = committedMax.advanced(by: 1)
            let term = node.raft.logTerm(at: index)
            guard let entry = nodes.compactMap({ $0.disk.entry(at: index) }).first(where: { $0.term == term }) else {
                throw Violation(description: "entry \(index) is committed and nowhere durable")
            }
            committed.append(Commit(entry: entry, term: node.raft.term))
        }
    }

    /// Checks state machine safety: all members apply the same entry at each index, and only committed entries.
    private func checkApplied(_ node: TestNode) throws(Violation) {
        for entry in node.applied {
            try require(entry.index <= committedMax, "entry \(entry.index) is applied before it is committed")
            let known = committed[Int(entry.index.rawValue) - 1].entry
            try require(known == entry, "different entries are applied at index \(entry.index)")
        }
    }

    /// Checks that the log on the member's disk has the store's last entry, and each applied membership change.
    private func checkOwnLog(_ node: TestNode) throws(Violation) {
        func isSynced(_ index: LogIndex, _ term: Term) -> Bool {
            index <= node.disk.compacted.index || node.disk.entry(at: index)?.term == term
        }

        let stored = node.disk.image.last
        try require(isSynced(stored.index, stored.term), "a store has entry \(stored.index), which its log lacks")

        for entry in node.applied where entry.kind.changesConfiguration {
            try require(isSynced(entry.index, entry.term), "change \(entry.index) is applied before its sync")
        }
    }

    /// The payloads that a member must have applied up to `index`.
    func payloads(through index: LogIndex) -> [Bytes] {
        committed.prefix(Int(index.rawValue)).map(\.entry)
            .filter { !$0.kind.changesConfiguration && !$0.payload.isEmpty }.map(\.payload)
    }

    /// Checks log matching, and stops the process at a violation.
    static func checkLogMatching(_ nodes: [TestNode], _ label: String) {
        do {
            try checkLogMatching(nodes)
        } catch {
            invariantFailed("\(error): \(label)")
        }
    }

    /// Checks log matching: two logs with the same term at an index are equal up to that index.
    static func checkLogMatching(_ nodes: [TestNode]) throws(Violation) {
        for a in nodes {
            for b in nodes where a.id < b.id {
                var index = min(a.raft.lastIndex, b.raft.lastIndex)
                var mustMatch = false
                while index >= max(a.raft.firstIndex, b.raft.firstIndex) {
                    let same = a.raft.logTerm(at: index) == b.raft.logTerm(at: index)
                    try require(same || !mustMatch, "logs match at an index and differ before it")
                    mustMatch = mustMatch || same
                    index = index.advanced(by: -1)
                }

                for entry in a.disk.entries {
                    guard let other = b.disk.entry(at: entry.index), other.term == entry.term else { continue }
                    try require(
                        other == entry, "two different entries have term \(entry.term) and index \(entry.index)")
                }
            }
        }
    }
}

private func require(_ condition: Bool, _ description: @autoclosure () -> String) throws(Violation) {
    if !condition { throw Violation(description: description()) }
}
