package import MartletRaftCore
package import MartletStateMachine

extension RequestError {
    /// The error that a client is told when its proposal is not in the log.
    package init(_ dropped: ProposalError) {
        self =
            switch dropped {
            // The proposal has waited in vain for a leader. etcd reports this as a plain timeout, too.
            case .noLeader, .notMember: .timeout
            case .leadershipTransferring: .leaderChanged
            case .notLeader: .notLeader
            case .superseded: .leaderFailed
            case .uncommittedBytesExceeded, .configurationChangePending, .configurationChangeInvalid: .tooManyRequests
            }
    }
}
