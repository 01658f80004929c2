import MartletPrimitives
import MartletRaftCore

/// Checks the properties of figure 3 of the paper, for all members and over the whole run.
struct SafetyChecker {
    /// The last entry in the snapshot of the founding members.
    static let foundation = EntryID(term: Term(1), index: LogIndex(1))

    private var leaders: [Term: MemberID] = [:]
    /// All entries that were ever committed, each with the term of the first member that knew of the commit.
    private var committed: [(entry: Entry, term: Term)]
    private var committedMax: LogIndex
    var leadersCount: Int { leaders.count }
    /// The last index that any member has applied. A client may know its result.
    var appliedMax: LogIndex = .zero

    /// - Parameter foundation: the entry before the founding members' logs; `.zero` for members without a snapshot.
    init(foundation: EntryID = SafetyChecker.foundation) {
        committed =
            foundation == .zero
            ? [] : [(Entry(term: foundation.term, index: foundation.index), foundation.term)]
        committedMax = foundation.index
    }

    mutating func check(_ node: TestNode, among nodes: [TestNode], _ label: String) {
        guard node.isUp else { return }
        checkLeader(node, label)
        checkCommit(node, nodes, label)
        checkApplied(node, label)
    }

    /// Checks election safety: each term has at most one leader. Also checks leader completeness: the leader has all
    /// entries that earlier terms have committed.
    private mutating func checkLeader(_ node: TestNode, _ label: String) {
        guard node.raft.role == .leader else { return }
        let term = node.raft.term
        if let known = leaders[term] {
            invariant(known == node.id, "two leaders in term \(term): \(label)")
            return
        }
        leaders[term] = node.id
        for (entry, commitTerm) in committed where commitTerm < term && entry.index >= node.raft.firstIndex {
            invariant(
                node.raft.logTerm(at: entry.index) == entry.term, "leader lacks \(entry.index): \(label)")
        }
    }

    /// Checks that a quorum had a committed entry on disk before any member considered it committed.
    private mutating func checkCommit(_ node: TestNode, _ nodes: [TestNode], _ label: String) {
        let commit = node.raft.commit
        if commit <= committedMax { return }
        let voters = JointQuorum(
            incoming: MajorityQuorum(node.raft.configurationState.voters),
            outgoing: MajorityQuorum(node.raft.configurationState.votersOutgoing))
        var index = committedMax.advanced(by: 1)
        while index <= commit {
            let term = node.raft.logTerm(at: index)
            let result = voters.result { member in
                let disk = nodes[Int(member.rawValue) - 1].disk
                return index <= disk.compacted.index || disk.entry(at: index)?.term == term
            }
            invariant(result == .won, "\(index) committed without a quorum's disks: \(label)")
            let holder = nodes.first { $0.disk.entry(at: index)?.term == term }
            guard let entry = holder?.disk.entry(at: index) else {
                invariantFailed("\(index) is committed and nowhere durable: \(label)")
            }
            committed.append((entry, node.raft.term))
            index = index.advanced(by: 1)
        }
        committedMax = commit
    }

    /// Checks state machine safety: all members apply the same entry at each index, and only committed entries.
    private mutating func checkApplied(_ node: TestNode, _ label: String) {
        for entry in node.applied {
            invariant(entry.index <= committedMax, "applied before it was committed: \(label)")
            let known = committed[Int(entry.index.rawValue) - 1].entry
            invariant(known == entry, "different entries applied at \(entry.index): \(label)")
        }
        node.applied = []
        appliedMax = max(appliedMax, node.image.last.index)
    }

    /// The payloads that a member must have applied up to `index`.
    func payloads(through index: LogIndex) -> [Bytes] {
        committed.prefix(Int(index.rawValue)).map(\.entry)
            .filter { !$0.kind.changesConfiguration && !$0.payload.isEmpty }.map(\.payload)
    }

    /// Checks log matching: two logs with the same term at an index are equal up to that index.
    static func checkLogMatching(_ nodes: [TestNode], _ label: String) {
        for a in nodes {
            for b in nodes where a.id < b.id {
                var index = min(a.raft.lastIndex, b.raft.lastIndex)
                var mustMatch = false
                while index >= max(a.raft.firstIndex, b.raft.firstIndex) {
                    let same = a.raft.logTerm(at: index) == b.raft.logTerm(at: index)
                    invariant(same || !mustMatch, "logs match at an index and differ before it: \(label)")
                    mustMatch = mustMatch || same
                    index = index.advanced(by: -1)
                }
            }
        }
    }
}
