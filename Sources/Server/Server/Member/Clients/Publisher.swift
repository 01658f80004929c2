import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletWire
import NIOCore
import Synchronization

/// Runs the steps of `Publication`, which records the member's attributes in the cluster before it serves clients.
/// Owner: the event loop.
struct Publisher {
    let publication: Publication
    let requests: LoopRequests
    /// Set if the cluster's bootstrap ID must be known before the member serves, because backup chains are named after
    /// it.
    let stateToBootstrap: StateMachine?
    /// The peer URLs that the member records for itself if it is alone; nil to keep the stored ones.
    var lonePeerURLs: [String]?
    let stateMachine: StateMachine
    /// Called once, when the member may serve clients.
    let onPublished: () -> Void

    func begin() { execute(publication.begin()) }

    private func execute(_ step: Publication.Step) {
        switch step {
        case .read: requests.linearize { execute(publication.afterRead(succeeded: $0 == nil)) }
        case .propose(let fieldNumber, let body):
            requests.propose(fieldNumber: fieldNumber, body: body) { result in
                execute(publication.afterProposal(succeeded: (try? result.get()) != nil))
            }
        case .retry:
            guard !requests.isStopping else { return }
            let pause = TimeAmount.nanoseconds(Int64(Publication.retryNanoseconds))
            requests.eventLoop.assumeIsolated().scheduleTask(in: pause) { begin() }
        case .serve: updateURLsAndServe()
        }
    }

    private func updateURLsAndServe() {
        let members = stateMachine.published.withLock { $0.members }
        guard let urls = lonePeerURLs, members.count == 1, members[0].peerURLs != urls else {
            return bootstrapAndServe()
        }
        requests.proposeChange(.update(members[0].id, peerURLs: urls)) { _ in execute(.retry) }
    }

    /// A cluster's first request determines its bootstrap ID. A single member has proposed no request yet, so it
    /// publishes its attributes again.
    private func bootstrapAndServe() {
        guard let state = stateToBootstrap, state.bootstrap.load(ordering: .acquiring) == 0 else {
            return onPublished()
        }
        let members = state.published.withLock { $0.members }
        guard let own = members.first(where: { $0.id == state.identity.memberID }) else { return onPublished() }

        requests.propose(
            fieldNumber: InternalRaftRequest.FieldNumber.clusterMemberAttrSet,
            body: MemberCodec.encodeAttributesRequest(own)
        ) { _ in
            if !requests.isStopping { onPublished() }
        }
    }
}
