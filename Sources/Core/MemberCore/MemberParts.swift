// One member without threads, sockets or a clock: the replica, the log writer, the state machine and the backend writer,
// opened from a data directory. Production drives each part by a thread of its own; tests and the simulator drive all
// of them step by step. Both run this code.
//
// `DataLayout` names the files of a data directory.
//
// The log records which member owns the directory. A founder's log begins after entry 1 of term 1, the position of the
// founders' common initial state. A joining member has a log that begins at 0 and an empty store, so it must first
// receive an image.
//
// Invariant: the backend never holds the effect of an entry that the log has not made durable, because only committed
// entries are applied and a member commits only what its own log holds.

package import Leasing
package import MVCC
package import Primitives
import RaftCore
package import StateMachine
package import WriteAheadLog

/// The state that a member has at its first start. Later starts use its data directory.
package enum Founding: Sendable {
    /// `members`, including this one, found a new cluster. Each creates the same initial state independently. That
    /// state has the position entry 1 of term 1, although no log contains such an entry.
    case new(clusterID: UInt64, members: [ClusterMember])
    /// This member was added to a running cluster and waits for a snapshot. `members` lists its peers until then, and
    /// is not stored.
    case joining(clusterID: UInt64, members: [ClusterMember])

    package var clusterID: UInt64 {
        switch self {
        case .new(let clusterID, _), .joining(let clusterID, _): clusterID
        }
    }

    package var members: [ClusterMember] {
        switch self {
        case .new(_, let members), .joining(_, let members): members
        }
    }

    package var isNew: Bool { if case .new = self { true } else { false } }

    /// The position at which the log of a founding member begins.
    package static let position = EntryID(term: Term(1), index: LogIndex(1))
}

/// The settings for opening a member.
package struct MemberOptions: Sendable {
    /// The member's own folder (`DataLayout.member`).
    package var dataDirectory: String
    /// Empty: `wal` inside that folder.
    package var walDirectory = ""
    /// Used at the first start only, as is `memberID`; later the identity in the log counts.
    package var founding: Founding
    package var memberID: MemberID
    package var electionTicks = 10
    package var heartbeatTicks = 1
    package var preVote = true
    /// `--initial-election-tick-advance`: shortens the wait for the first election by the election timeout minus one
    /// heartbeat interval.
    package var advancesFirstElection = true
    /// `--force-new-cluster`: the other members are removed, and this one continues with its own data.
    package var forceNewCluster = false
    /// True if a member with other voters replaces a log that is damaged or gone, and recovers. Else it does not start.
    package var recoversLog = false
    /// Tell who this member is if its log does not: its ID, or else its name in the store.
    package var knownMemberID: MemberID?
    package var name = ""
    /// The first campaign of a process that starts on an existing log raises the term by a random number from 1 to this
    /// value (`RaftConfiguration.firstTermStep`).
    package var firstTermStepMax = 1 << 16
    package var replica = ReplicaOptions()
    package var leases = LessorConfiguration()
    package var store = StoreOptions()
    package var log = WALOptions()
    /// The number of entries between two hashes of the state. All members need the same, because they compare hashes.
    package var hashStride = StateHashes.strideDefault

    package init(dataDirectory: String, memberID: MemberID, founding: Founding) {
        self.dataDirectory = dataDirectory
        self.memberID = memberID
        self.founding = founding
    }
}

/// Why a member cannot start: one line that names the file.
package struct StartError: Error, CustomStringConvertible, Sendable {
    package let description: String
    /// True if the store is damaged or gone, so that another member's could take its place.
    package var isLossOfStore = false
    /// True if the log lacks entries that it had synced.
    package var isLossOfLog = false

    package init(_ description: String) { self.description = description }

    /// - Parameter context: goes before the error's text.
    package init(_ error: any Error, context: String = "") {
        description = context + "\(error)"
        if case .corrupted = error as? StoreError { isLossOfStore = true }
        if let error = error as? WALError { isLossOfLog = RepairRules.isLoss(error) }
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
        package var isFirstStart: Bool
        /// The last entry that the store had persisted.
        package var storedIndex: LogIndex
        /// Entries of the log that are applied again.
        package var replayedEntries: Int
        /// Bytes of a torn tail that were cut off.
        package var tornBytes: Int
        /// The log was reset to begin after an image that another member had sent.
        package var hasInstalledImage: Bool
        /// Members that `forceNewCluster` removes with entries of the log.
        package var membersForcedOut: [MemberID]
        /// What was wrong with the log that this opening has replaced; nil if it was kept.
        package var lossOfLog: String?
    }
}
