import MemberCore

/// The planted bugs that are switches in the types that production uses, too.
extension PlantedBug {
    var replicaFault: ReplicaTurn.Fault? {
        switch self {
        case .voteBeforeSync: .votesBeforeSync
        case .readWithoutQuorum: .readsWithoutQuorum
        case .staleRead: .readsAtFollower
        case .shortLease: .shortensLeases
        case .applyUncommitted: .appliesUncommitted
        case .keepRefused: .keepsRefused
        case .stayQuiescent: .staysQuiescent
        case .keepLeadership: .keepsLeadership
        default: nil
        }
    }

    var logFault: LogTurn.Fault? {
        switch self {
        case .skipSync: .reportsUnwritten
        case .forgetVote: .forgetsVotes
        default: nil
        }
    }
}
