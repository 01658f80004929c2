import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Synchronization

/// Makes the headers of responses. Any thread.
struct ResponseHeaders: Sendable {
    let identity: StateMachine.Identity
    let raft: RaftStatus
    let store: Store

    /// The header of a response at `revision`.
    func make(revision: Int64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.memberID.rawValue, revision: revision,
            raftTerm: raft.term.load(ordering: .relaxed))
    }

    /// The header of a response at the current revision.
    var current: ResponseHeader { make(revision: store.currentRevision) }
}
