import MartletAuth
package import MartletStateMachine
package import MartletTransport

/// The gRPC status of each refusal. Codes and texts are equal to etcd's, because clients compare them. Source:
/// docs/internals/etcd-behaviour.md, section 2.
extension RPCStatus {
    package init(_ error: RequestError) {
        // The text of Go's gRPC library.
        if case .malformed = error {
            self.init(.internal, "grpc: error unmarshalling request: malformed message")
            return
        }

        // etcd assigns no gRPC code to this error.
        if case .auth(.passwordNotExpected) = error {
            self.init(.unknown, AuthError.passwordNotExpected.description)
            return
        }

        let (code, text) = Self.row(of: error)
        self.init(code, "etcdserver: " + text)
    }

    private static func row(of error: RequestError) -> (RPCCode, String) {
        switch error {
        case .emptyKey: (.invalidArgument, "key is not provided")
        case .keyNotFound: (.invalidArgument, "key not found")
        case .valueProvided: (.invalidArgument, "value is provided")
        case .leaseProvided: (.invalidArgument, "lease is provided")
        case .tooManyOperations: (.invalidArgument, "too many operations in txn request")
        case .duplicateKey: (.invalidArgument, "duplicate key given in txn request")
        case .invalidSortOption: (.invalidArgument, "invalid sort option")
        case .requestTooLarge: (.invalidArgument, "request is too large")
        case .malformed: (.internal, "malformed request")
        case .compacted: (.outOfRange, "mvcc: required revision has been compacted")
        case .futureRevision: (.outOfRange, "mvcc: required revision is a future revision")
        case .noSpace: (.resourceExhausted, "mvcc: database space exceeded")
        case .corrupt: (.dataLoss, "corrupt cluster")
        case .leaseNotFound: (.notFound, "requested lease not found")
        case .leaseExists: (.failedPrecondition, "lease already exists")
        case .leaseTTLTooLarge: (.outOfRange, "too large lease TTL")
        case .noLeader: (.unavailable, "no leader")
        case .notLeader: (.failedPrecondition, "not leader")
        case .leaderChanged: (.unavailable, "leader changed")
        case .leaderFailed: (.unavailable, "request timed out, possibly due to previous leader failure")
        case .connectionLost: (.unavailable, "request timed out, possibly due to connection lost")
        case .badLeaderTransferee: (.failedPrecondition, "bad leader transferee")
        case .notSupportedForLearner: (.failedPrecondition, "rpc not supported for learner")
        case .malformedDowngradeTarget: (.invalidArgument, "wrong downgrade target version format")
        case .invalidDowngradeTarget: (.invalidArgument, "invalid downgrade target version")
        case .downgradeInProgress: (.failedPrecondition, "cluster has a downgrade job in progress")
        case .unknownMethod: (.unknown, "unknown method")
        case .membership(let error): (code(of: error), error.description)
        case .auth(let error): (code(of: error), error.description)
        case .tooManyRequests: (.resourceExhausted, "too many requests")
        case .timeout: (.unavailable, "request timed out")
        case .stopped: (.unavailable, "server stopped")
        }
    }

    private static func code(of error: AuthError) -> RPCCode {
        switch error {
        case .userEmpty, .roleEmpty, .authenticationFailed, .permissionNotGiven, .invalidManagement, .oldRevision:
            .invalidArgument
        case .rootUserMissing, .rootRoleMissing, .userExists, .userNotFound, .roleExists, .roleNotFound,
            .roleNotGranted,
            .permissionNotGranted, .notEnabled:
            .failedPrecondition
        case .permissionDenied: .permissionDenied
        case .invalidToken: .unauthenticated
        case .passwordNotExpected: .unknown
        }
    }

    private static func code(of error: MembershipError) -> RPCCode {
        switch error {
        case .memberNotFound: .notFound
        case .badURLs: .invalidArgument
        case .unhealthy: .unavailable
        case .memberExists, .peerURLExists, .notLearner, .tooManyLearners, .notEnoughStarted, .learnerNotReady:
            .failedPrecondition
        }
    }
}
