import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import Synchronization

/// A member that is opened without a server. All entries that are known to be committed are applied and persisted.
///
/// The other entries stay in the log. A majority may have acknowledged them, or the next leader may replace them. So a
/// conversion must neither drop nor apply them.
struct StoppedMember {
    private static let commitBytes = 8 << 20

    let state: StateMachine
    let hardState: HardState
    let undecided: [Entry]

    /// - Parameter entries: The log after the store's applied index.
    init(
        store: Store, backend: any Backend, identity: StateMachine.Identity, hardState: HardState, entries: [Entry]
    ) throws {
        let state = try StateMachine(store: store, lessor: Lessor(configuration: .init()), identity: identity)
        func persist() throws {
            while let batch = store.nextBatch(maxBytes: Self.commitBytes) {
                try backend.commit(batch)
                store.persisted(batch)
            }
        }

        // The commit index on disk may lag. For a sole voter, every entry in the log is committed.
        func isOnlyVoter() -> Bool {
            state.published.withLock { MemberTable(members: $0.members).voters } == [identity.memberID]
        }

        var rest = entries[...]
        while let entry = rest.first, entry.index <= hardState.commit || isOnlyVoter() {
            if entry.kind == .normal {
                _ = try state.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0)
            } else {
                _ = try state.applyChange(
                    index: entry.index, term: entry.term, kind: entry.kind, payload: entry.payload, now: 0)
            }
            if store.isTailFull { try persist() }
            rest.removeFirst()
        }
        try persist()

        guard try StateMachine.members(in: store)[identity.memberID] != nil else {
            throw TransferError(
                "member \(identity.memberID) was removed from its cluster, or has not received the cluster's data yet: "
                    + "it has nothing to convert")
        }

        // A torn write can leave entries without the hard state of their term.
        let term = max(hardState.term, store.appliedTerm, rest.last?.term ?? .zero)
        self.state = state
        self.hardState = HardState(
            term: term, vote: term == hardState.term ? hardState.vote : .none, commit: store.appliedIndex)
        undecided = Array(rest)
    }
}

/// The result of converting a data directory.
package struct Conversion {
    package var revision: Int64 = 0
    package var memberCount = 0
    /// The number of log entries that the next leader commits or replaces.
    package var undecidedEntries = 0
    /// The directory with the old files.
    package var keptDirectory = ""

    mutating func describe(_ member: StoppedMember) {
        revision = member.state.store.currentRevision
        memberCount = member.state.published.withLock { $0.members.count }
        undecidedEntries = member.undecided.count
    }
}
