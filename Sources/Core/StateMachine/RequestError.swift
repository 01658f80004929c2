package import MartletAuth

/// The reason why a request is refused. Every error that a client can see has a value here. A table in `Server` has the
/// texts and gRPC codes. Source: docs/internals/etcd-behaviour.md, section 2.
package enum RequestError: Error, Sendable, Hashable {
    // Errors of the request itself.
    case emptyKey
    case keyNotFound
    case valueProvided
    case leaseProvided
    case tooManyOperations
    case duplicateKey
    case invalidSortOption
    case requestTooLarge
    /// The request is not a valid protobuf message of its type.
    case malformed
    /// The request names an action that does not exist.
    case unknownMethod

    // Errors of the store.
    case compacted
    case futureRevision
    case noSpace
    case corrupt

    // Errors of leases.
    case leaseNotFound
    case leaseExists
    case leaseTTLTooLarge

    // Errors of the cluster.
    case noLeader
    case notLeader
    case leaderChanged
    /// The leader that received the request has lost the leadership. The outcome of the request is unknown.
    case leaderFailed
    /// The connection to the leader broke before it responded. The outcome of the request is unknown.
    case connectionLost
    case badLeaderTransferee
    case notSupportedForLearner
    case malformedDowngradeTarget
    case invalidDowngradeTarget
    case downgradeInProgress
    /// A change of the membership was refused, with the reason.
    case membership(MembershipError)
    /// Authentication, a permission check, or a change of users and roles has failed.
    case auth(AuthError)
    case tooManyRequests
    case timeout
    case stopped
}
