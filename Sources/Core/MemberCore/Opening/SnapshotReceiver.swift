package import MartletMVCC
package import MartletPrimitives
package import MartletRaftCore
package import MartletStateMachine
import Synchronization

/// Decides about a snapshot from another member in three steps: at its offer, at its header, and at its end. The member
/// keeps running meanwhile, so the caller makes a new value for each step. `SnapshotInstall` follows.
package struct SnapshotReceiver {
    package enum SnapshotRefusal: Error, Equatable, CustomStringConvertible {
        case notNews
        case notAsOffered
        case otherCluster
        /// The image lacks an entry that this member has committed. The caller gives the proof to the replica, which
        /// stops the member.
        case otherHistory(LogIndex, proof: Message)

        package var description: String {
            switch self {
            case .notNews: "this member has all entries of the snapshot"
            case .notAsOffered: "the snapshot ends at another entry than its offer"
            case .otherCluster: "the snapshot is of another cluster"
            case .otherHistory(let index, _):
                "the snapshot comes from another entry \(index.rawValue) than the one committed here"
            }
        }
    }

    var offer: Message
    var clusterID: UInt64
    /// The cluster's bootstrap ID (`MetaKeys.bootstrap`); 0 while it is unknown.
    var bootstrap: UInt64
    /// The last entry that this member knows to be committed. It has all entries through there.
    var committed: EntryID
    /// The offer lacks this process's nonce, which a known leader echoes.
    var mayBeForged: Bool
    /// See `Replica.isEmpty`. An image would hide from such a member that it was wiped.
    var isEmpty = false

    /// The last entry in the image.
    private var index: LogIndex { offer.snapshot?.index ?? .zero }

    /// False if the caller gives the offer to the replica instead, and reports success to the sender. The replica then
    /// reports the other bootstrap, asks for the nonce, or tells the leader how far the logs match.
    package var needsImage: Bool {
        let isOtherBootstrap = bootstrap != 0 && offer.bootstrap != 0 && bootstrap != offer.bootstrap
        let wasWiped = isEmpty && offer.knowsReceiver
        return !isOtherBootstrap && !mayBeForged && !wasWiped && index > committed.index
    }

    /// Checks the values in the image's header.
    package func refusal(clusterID: UInt64, appliedIndex: LogIndex) -> SnapshotRefusal? {
        if clusterID != self.clusterID { return .otherCluster }
        if appliedIndex != index { return .notAsOffered }
        return index > committed.index ? nil : .notNews
    }

    /// Compares the history in a complete image's meta entries with this member's, and marks the image as installed. An
    /// image of an earlier version has no history and is accepted.
    package func accept(_ meta: inout [MetaChange]) -> SnapshotRefusal? {
        let history = meta.first { $0.key == MetaKeys.terms }?.value.flatMap(TermHistory.init)
        if committed.index <= index, let term = history?.term(at: committed.index), term != committed.term {
            return .otherHistory(committed.index, proof: offer.offering(index: committed.index, term: term))
        }

        guard index > committed.index else { return .notNews }
        SnapshotInstall.markInstalled(&meta, index: index)
        return nil
    }
}

extension SnapshotReceiver {
    /// For a thread that has the replica's published values (`RaftView`).
    package init(
        of offer: Message, at stateMachine: StateMachine, nonce: UInt64, committed: EntryID, hasConfirmedLeader: Bool,
        isEmpty: Bool
    ) {
        self.init(
            offer: offer, clusterID: stateMachine.identity.clusterID,
            bootstrap: stateMachine.bootstrap.load(ordering: .acquiring), committed: committed,
            mayBeForged: hasConfirmedLeader && offer.echo != nonce, isEmpty: isEmpty)
    }

    /// For the thread that owns the replica.
    package init(of offer: Message, at core: MemberParts) {
        self.init(
            of: offer, at: core.stateMachine, nonce: core.replica.options.nonce, committed: core.replica.committed,
            hasConfirmedLeader: core.replica.hasConfirmedLeader, isEmpty: core.replica.isEmpty)
    }
}

extension Message {
    /// This `.snapshot` message for an image with the given last entry. An image can be newer than Raft asked for.
    package func offering(index: LogIndex, term: Term) -> Message {
        var message = self
        message.snapshot?.index = index
        message.snapshot?.term = term
        return message
    }
}
