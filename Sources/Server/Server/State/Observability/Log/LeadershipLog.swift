import Logging
import MartletPrimitives
import MartletRaftCore

/// Logs changes of this member's role and of the leader, with etcd's messages, because alerts search for them.
///
/// Owner: the replica thread.
struct LeadershipLog {
    private let member: MemberID
    private var last = SoftState(leader: .none, role: .follower)

    init(member: MemberID) { self.member = member }

    mutating func note(_ state: SoftState, term: Term, to logger: Logger) {
        defer { last = state }
        if state.role != last.role { logger.info("\(member) became \(name(state.role)) at term \(term.rawValue)") }
        guard state.leader != last.leader else { return }

        let event =
            if last.leader == .none {
                "elected leader \(state.leader)"
            } else if state.leader == .none {
                "lost leader \(last.leader)"
            } else {
                "changed leader from \(last.leader) to \(state.leader)"
            }
        logger.info("raft.node: \(member) \(event) at term \(term.rawValue)")
    }

    private func name(_ role: Role) -> String {
        switch role {
        case .follower: "follower"
        case .preCandidate: "pre-candidate"
        case .candidate: "candidate"
        case .leader: "leader"
        }
    }
}
