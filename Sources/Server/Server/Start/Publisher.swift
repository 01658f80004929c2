import MemberCore
import NIOCore
import Primitives
import StateMachine

/// Carries out the steps of `Publication`. Owner: the event loop.
struct Publisher {
    let publication: Publication
    let requests: LoopRequests
    /// Called once, when the member may serve clients.
    let onPublished: () -> Void

    func begin() { carryOut(publication.begin()) }

    private func carryOut(_ step: Publication.Step) {
        switch step {
        case .read: requests.linearize { carryOut(publication.afterRead(succeeded: $0 == nil)) }
        case .propose(let fieldNumber, let body):
            requests.propose(fieldNumber: fieldNumber, body: body) { result in
                carryOut(publication.afterProposal(succeeded: (try? result.get()) != nil))
            }
        case .retry:
            guard !requests.isStopping else { return }
            let pause = TimeAmount.nanoseconds(Int64(Publication.retryNanoseconds))
            requests.eventLoop.assumeIsolated().scheduleTask(in: pause) { begin() }
        case .serve: onPublished()
        }
    }
}
