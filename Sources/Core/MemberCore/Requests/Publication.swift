package import MartletPrimitives
package import MartletStateMachine
import MartletWire
import Synchronization

/// The steps of a member between its start and its first client. The member applies all entries from before its start,
/// and publishes its name and client URLs in the list of members. Both need a quorum, and are repeated until they
/// succeed. Source: etcd's `publishV3` and `ReadyNotify`.
///
/// Run by the first event loop, and by the simulator.
package struct Publication {
    package enum Step {
        /// Make a linearizable read, then call `afterRead`.
        case read
        /// Propose this request, then call `afterProposal`.
        case propose(fieldNumber: UInt32, body: Bytes)
        /// Wait for `retryNanoseconds`, then call `begin`.
        case retry
        case serve
    }

    package static let retryNanoseconds: UInt64 = 50_000_000

    private let stateMachine: StateMachine
    private let name: String
    private let clientURLs: [String]
    private let key: [UInt8]

    /// - Parameter key: The SHA-256 of the member's public key. It is empty unless the cluster has its own CA.
    package init(stateMachine: StateMachine, name: String, clientURLs: [String], key: [UInt8] = []) {
        self.stateMachine = stateMachine
        self.name = name
        self.clientURLs = clientURLs
        self.key = key
    }

    package func begin() -> Step { .read }

    package func afterRead(succeeded: Bool) -> Step {
        let members = stateMachine.published.withLock { $0.members }
        guard succeeded, let stored = members.first(where: { $0.id == stateMachine.identity.memberID }) else {
            return .retry
        }

        var own = stored
        own.name = name
        own.clientURLs = clientURLs
        own.key = key

        // Swift compares strings by Unicode equivalence, so a change of the name's bytes needs its own check.
        guard own != stored || !name.utf8.elementsEqual(stored.name.utf8) else { return .serve }
        return .propose(
            fieldNumber: InternalRaftRequest.FieldNumber.clusterMemberAttrSet,
            body: MemberCodec.encodeAttributesRequest(own))
    }

    package func afterProposal(succeeded: Bool) -> Step { succeeded ? .read : .retry }
}
