// MemberCore: the decisions of one member, without threads, sockets or a clock.
//
// Purpose: `MemberStart` opens a data directory, whose files `DataLayout` names, and builds the member's parts: the
// replica, the log writer, the state machine and the backend writer. Each part is driven by a turn (`ReplicaTurn`,
// `LogTurn`, `ApplyTurn`, `StoreTurn`), which takes a batch of events and returns actions for its caller to execute.
//
// Owners: each turn owns its part, and its calls never overlap. The server runs the turns on its threads. Tests and the
// simulator run the same turns step by step.
//
// The log records which member owns the directory. A founder is a member that bootstraps the cluster. Its log begins
// after entry 1 of term 1, the position of the founders' common initial state. A joining member has an empty store and
// a log that begins at 0, so it must first receive an image: a snapshot of another member's store.
//
// Invariant: the backend never holds the effect of an entry that the log has not made durable. Entries may be applied
// earlier, so `ReplicaTurn` tells the store how far it may commit.

package import MartletLeasing
package import MartletMVCC
package import MartletPrimitives
import MartletRaftCore
package import MartletStateMachine
package import MartletWriteAheadLog

/// The founders of a cluster each create the same initial state. It has the position entry 1 of term 1, although no log
/// contains such an entry.
package enum Bootstrap {
    /// The position at which the log of a founding member begins.
    package static let position = EntryID(term: Term(1), index: LogIndex(1))
}

/// The settings for opening a member.
package struct MemberOptions: Sendable {
    /// The member's own directory (`DataLayout.member`).
    package var dataDirectory: String
    /// The log's directory. If it is empty, the log is in `wal` inside `dataDirectory`.
    package var walDirectory = ""
    package var electionTicks = 10
    package var heartbeatTicks = 1
    package var preVote = true
    /// `--initial-election-tick-advance`: shortens the wait for the first election by the election timeout minus one
    /// heartbeat interval.
    package var advancesFirstElection = true
    /// The first campaign of a process that starts on an existing log raises the term by a random number from 1 to this
    /// value (`RaftConfiguration.firstTermStep`).
    package var firstTermStepMax = 1 << 16
    package var replica = ReplicaOptions()
    package var leases = LessorConfiguration()
    package var store = StoreOptions()
    package var log = WALOptions()
    /// False for `--unsafe-no-fsync`: entries count as durable once they are written. Votes are still synced.
    package var syncsEntries = true
    /// See `StateMachine.enforcesNoSpace`.
    package var enforcesNoSpace = true
    /// The number of entries between two hashes of the state. All members need the same, because they compare hashes.
    package var hashStride = StateHashes.strideDefault

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    package var logDirectory: String { walDirectory.isEmpty ? dataDirectory + "/wal" : walDirectory }
}

/// Why a member cannot start: one line that names the file.
package struct StartError: Error, CustomStringConvertible, Sendable {
    package let description: String
    /// True if the store is damaged or missing, so that a copy of another member's store could replace it.
    package var isLossOfStore = false
    /// True if the member will not start before its operator acts.
    package private(set) var isFinal = false

    package init(_ refusal: StartRefusal, _ remedies: Remedies) {
        description = refusal.text(remedies)
        isFinal = refusal.isFinal
    }

    package init(_ description: String) { self.description = description }

    /// - Parameter context: goes before the error's text.
    package init(_ error: any Error, context: String = "") {
        description = context + "\(error)"
        if case .corrupted = error as? StoreError { isLossOfStore = true }
    }
}

/// The parts of one member; see the head of this file.
package struct MemberParts {
    package let replica: Replica
    package let logWriter: LogWriter
    package let stateMachine: StateMachine
    package let backendWriter: BackendWriter
    package let store: Store
    package let lessor: Lessor
    package let identity: StateMachine.Identity
    /// The findings of the recovery, which the server logs.
    package let recovery: Recovery

    package struct Recovery: Sendable {
        package var isFirstStart = false
        /// The last entry that the store had persisted.
        package var storedIndex = LogIndex.zero
        /// Entries of the log that are applied again.
        package var replayedEntries = 0
        /// Bytes of a torn tail that were cut off.
        package var tornBytes = 0
        /// The log was reset to begin after an image that another member had sent.
        package var hasInstalledImage = false
        /// Members that `--force-new-cluster` removes with entries of the log.
        package var membersForcedOut: [MemberID] = []
        /// What was wrong with the log that this opening has replaced; nil if it was kept.
        package var lossOfLog: String?
        /// The members that a joining member knows until its first snapshot.
        package var firstMembers: [ClusterMember] = []
        /// Set if this member may have bootstrapped its cluster by mistake; see `StartFacts.origin`.
        package var origin: Origin?
    }
}
