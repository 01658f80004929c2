/// A planted bug, to prove that a checker finds it. Production's code knows none of them: the simulator changes what
/// goes into a member's turns and what comes out of them (`MemberDriver+Bugs.swift`), its requests, its network or its
/// backend.
package enum PlantedBug: String, CaseIterable, Sendable {
    /// The log reports a batch as durable as soon as it has received it, and writes it later.
    case skipSync = "skip-fsync"
    /// A vote is sent before it is on disk.
    case voteBeforeSync = "vote-before-fsync"
    /// A leader serves linearizable reads without asking a quorum.
    case readWithoutQuorum = "read-without-quorum"
    /// A linearizable read is served when its read index is known, but not yet applied.
    case readBeforeApply = "read-before-apply"
    /// A follower serves linearizable reads from its own state.
    case staleRead = "stale-follower-read"
    /// Watch events come without their previous values.
    case dropPrevious = "drop-prev-kv"
    /// A response with events is lost, but its stream continues.
    case loseEvents = "lose-watch-events"
    /// A response with events is sent twice.
    case repeatEvents = "repeat-watch-events"
    /// A progress response has the store's revision, even if events are still on their way to the watchers.
    case earlyProgress = "early-progress"
    /// The applied index is stored one commit too late.
    case lateAppliedIndex = "late-applied-index"
    /// Entries are applied when they are durable on this member, before a quorum has them.
    case applyUncommitted = "apply-uncommitted"
    /// A leader commits entries of earlier terms as soon as a quorum has them.
    case commitByCount = "commit-by-count"
    /// Members campaign without a pre-vote.
    case ignorePreVote = "ignore-pre-vote"
    /// A forwarded proposal may arrive twice, and the leader does not recognise the repetition.
    case doubleProposal = "double-proposal"
    /// A forwarded proposal that the network has lost is not sent again.
    case forgetForwarded = "forget-forwarded"
    /// A leader serves keep-alives from its own state, without proof that it still leads.
    case earlyRenewal = "early-renewal"
    /// A request that timed out gets an error which promises that it had no effect.
    case timeoutAsRefusal = "timeout-as-refusal"
    /// A linearizable read is served without a read index.
    case readWithoutIndex = "read-without-index"
    /// A membership change is sent again after the connection to the leader broke.
    case repeatChange = "repeat-change"
    /// A new leader counts the time of leases from before its election.
    case shortLease = "short-lease"
    /// A change of term or vote is not written.
    case forgetVote = "forget-vote"
    /// An incomplete snapshot is installed.
    case tornSnapshot = "torn-snapshot"
    /// A damaged record is treated as the end of the log.
    case cutDamage = "cut-damage"
    /// A log without its newest records is accepted, because the mark of the last sync is ignored.
    case forgetMark = "forget-synced-mark"
    /// The checksums of stored records are not verified.
    case trustRecords = "trust-records"
    /// The members do not compare their states.
    case ignoreDifferences = "ignore-differences"
    /// A member that an alarm CORRUPT names still serves clients.
    case serveCorrupt = "serve-corrupt"
    /// The alarm NOSPACE is not cleared when there is room again.
    case keepNoSpace = "keep-no-space"
    /// The replica learns of a membership change after it has learned that the change's entry is applied.
    case lateChange = "late-membership-change"
    /// Compactions are not hashed, so compacted history is never removed.
    case forgetHashes = "forget-hashes"
    /// The store's disk is considered full forever.
    case keepDiskFull = "keep-disk-full"
    /// A commit that failed because the disk was full is treated as done.
    case forgetFailedCommits = "forget-failed-commits"
    /// The first campaign after a restart raises the term by 1 instead of a random step, so a member whose disk was
    /// restored from a copy can use a term twice.
    case reuseTerms = "reuse-terms"
    /// Reads are checked without the newest change of users and roles.
    case stalePermissions = "stale-permissions"
    /// A client's write is proposed with the rights of the cluster itself.
    case writeAsCluster = "write-as-cluster"
    /// A member serves clients before it has applied the entries from before its start.
    case serveEarly = "serve-early"
    /// A proposal that was refused for lack of a leader is still given to the next leader.
    case keepRefused = "keep-refused"
    /// A leader stays in office when its disk stalls or its process stops.
    case keepLeadership = "keep-leadership"
    /// A leader with a slow disk gives up its leadership, although the other disks are no faster.
    case yieldToEqual = "yield-to-equal"
    /// A candidate campaigns again after an election timeout, while the votes are still being synced.
    case hastyElections = "hasty-elections"
    /// A member that has lost its log votes at once.
    case voteWhileRecovering = "vote-while-recovering"
    /// A restart ends a recovery.
    case forgetRecovery = "forget-recovery"
    /// The leader counts the acknowledgements of a member that recovers.
    case countRecovering = "count-recovering"
    /// A wiped member is not told that it has taken part before.
    case trustWiped = "trust-wiped"
    /// A disk from before a recovery is not told of the fence.
    case forgetFences = "forget-fences"
    /// A member that accepts a loss votes without asking the running members.
    case acceptBlindly = "accept-blindly"
    /// Every candidate claims to have all committed entries (`Raft.vouches`), so recovering members vote for it.
    case vouchAlways = "vouch-always"
    /// An empty member whose flags name only itself bootstraps a cluster without listening for its former peers.
    case foundUnasked = "found-unasked"
    /// A member that has bootstrapped a cluster by mistake keeps running when its real cluster connects.
    case keepBootstrap = "keep-founding"
    /// A member that has bootstrapped a cluster stops for any peer that knows its address, even one without a leader.
    case believeStranger = "believe-stranger"
    /// An empty member of two takes the data of a partner that has restarted.
    case trustStalePartner = "trust-stale-partner"
    /// A starting member does not check whether another process already runs at its address.
    case trustClone = "trust-clone"
    /// `--force-new-cluster` takes effect at every start.
    case forceAgain = "force-again"
    /// A store that was copied from another member counts as independent evidence that this member's state is right.
    case trustCopies = "trust-copies"
    /// The quorum check of a membership change counts a recovering member as healthy.
    case trustAbsent = "trust-absent"
    /// A disk from before a move is not told of the floor.
    case forgetFloor = "forget-floor"
    /// A move's own entry counts as its floor.
    case fenceMove = "fence-move"
    /// A restarted member uses only the addresses that it has applied.
    case ignoreLoggedMove = "ignore-logged-move"
    /// A start ignores that its peers record the member elsewhere.
    case trustOldDisk = "trust-old-disk"
    /// A running member ignores another process at its recorded address.
    case keepOldMachine = "keep-old-machine"
    /// A member forgets that its process has had a leader.
    case forgetLeader = "forget-leader"
    /// A member lends a connection before it has checked the peer's record.
    case lendUnasked = "lend-unasked"
    /// A member takes the calls of a proven old machine.
    case admitOldMachine = "admit-old-machine"
    /// The store commits entries that the member's log has not synced.
    case storeAhead = "store-ahead"
    /// The store's limit is the end of the log's file, although a new leader has replaced entries in it.
    case storeOverwritten = "store-overwritten"
    /// At a stop, the store commits entries that a full disk has kept out of the log.
    case storeAllAtStop = "store-all-at-stop"
    /// A leader takes the report of a received entry for an acknowledgement.
    case countReceived = "count-received"
    /// A leader ignores the reports of received entries.
    case dropReports = "drop-reports"
    /// A membership change is applied before the member's log has synced it.
    case changeAhead = "change-ahead"
    /// A member applies any number of unsynced entries.
    case unboundedAhead = "unbounded-ahead"

    /// The mishap in which the bug does harm.
    var mishap: Simulation.Mishap? {
        switch self {
        case .forgetFences: .missingMount
        case .acceptBlindly: .lostMajority
        case .foundUnasked, .keepBootstrap, .believeStranger: .wipedFirstMember
        case .trustStalePartner: .stalePartner
        case .trustClone: .copiedDisk
        case .trustCopies: .wrongDonor
        case .trustAbsent: .hastyRemoval
        case .forgetFloor, .ignoreLoggedMove, .trustOldDisk, .keepOldMachine, .lendUnasked, .admitOldMachine:
            .oldMachine
        case .fenceMove, .forgetLeader: .quietMove
        default: nil
        }
    }

    /// A description in one line.
    package var summary: String {
        switch self {
        case .skipSync: "reports entries durable before they are written"
        case .voteBeforeSync: "sends votes before they are on disk"
        case .readWithoutQuorum: "serves linearizable reads at the leader without asking a quorum"
        case .readBeforeApply: "serves linearizable reads before their index is applied"
        case .staleRead: "serves linearizable reads at a follower from its own state"
        case .dropPrevious: "sends watch events without previous values"
        case .loseEvents: "loses a watch response now and then"
        case .repeatEvents: "sends a watch response twice now and then"
        case .earlyProgress: "responds to progress requests at once with the newest revision"
        case .lateAppliedIndex: "stores the applied index one commit late"
        case .applyUncommitted: "applies entries that are durable on one member only"
        case .commitByCount: "commits entries of earlier terms by counting who has them"
        case .ignorePreVote: "campaigns without asking first"
        case .doubleProposal: "delivers forwarded proposals twice now and then"
        case .forgetForwarded: "does not repeat forwarded proposals that were lost"
        case .earlyRenewal: "responds to keep-alives at a leader without asking a quorum"
        case .timeoutAsRefusal: "denies requests that have timed out"
        case .readWithoutIndex: "serves linearizable reads without a read index"
        case .repeatChange: "repeats membership changes after the connection broke"
        case .shortLease: "lets a new leader count leases from before its election"
        case .forgetVote: "does not write changes of term and vote"
        case .tornSnapshot: "installs snapshots that were cut off"
        case .cutDamage: "takes a damaged record of the log for its end"
        case .forgetMark: "opens a log that has lost records that were synced"
        case .trustRecords: "serves stored records without looking at their checksums"
        case .ignoreDifferences: "does not compare the states of members"
        case .serveCorrupt: "keeps serving at a member that CORRUPT names"
        case .keepNoSpace: "does not clear NOSPACE when there is room again"
        case .lateChange: "tells the replica of membership changes after their entries"
        case .forgetHashes: "never removes compacted history, because its hash is never taken"
        case .keepDiskFull: "does not notice room on the store's disk once it was full"
        case .stalePermissions: "checks reads without the newest change of users and roles"
        case .writeAsCluster: "proposes the writes of clients with the rights of the cluster"
        case .serveEarly: "serves clients after a start without catching up"
        case .keepRefused: "submits proposals that were refused for lack of a leader"
        case .yieldToEqual: "hands over from a slow disk to an equally slow one"
        case .hastyElections: "campaigns again while votes wait for slow disks"
        case .voteWhileRecovering: "votes at once after the loss of the log"
        case .forgetRecovery: "forgets at a restart that the log was lost"
        case .countRecovering: "counts a recovering member for a quorum"
        case .trustWiped: "takes a wiped member for a new one"
        case .forgetFences: "does not recognise a disk from before a recovery"
        case .acceptBlindly: "accepts the loss of writes that a running member has"
        case .vouchAlways: "lets a recovering member vote in a cluster of any size"
        case .foundUnasked: "bootstraps a cluster without listening for the old one"
        case .keepBootstrap: "serves a new cluster beside the one that knows the member"
        case .believeStranger: "stops a new cluster for a member of an old one that has no leader"
        case .trustStalePartner: "recovers an empty member of two from a partner that was switched off"
        case .trustClone: "starts a copy beside the running member"
        case .forceAgain: "splits a running cluster, because --force-new-cluster was left on"
        case .trustCopies: "lets copies of a wrong store outvote the right one"
        case .trustAbsent: "removes a member that a recovery needs for its quorum"
        case .forgetFloor: "does not recognise a log from before a move"
        case .fenceMove: "sends a member into a recovery for lacking its own move"
        case .ignoreLoggedMove: "dials an old machine although its log has the move"
        case .trustOldDisk: "starts a disk from before a move without a recovery"
        case .keepOldMachine: "keeps an old machine running beside the new one"
        case .forgetLeader: "takes `member update` for a move that its disk has missed"
        case .lendUnasked: "lends an old disk to a peer that knows of the move"
        case .admitOldMachine: "does not shut out an old machine"
        case .storeAhead: "lets the store's file pass the log"
        case .storeOverwritten: "stores an entry while the log's file has another one at its index"
        case .storeAllAtStop: "stores all applied entries at a stop, although the log's disk is full"
        case .countReceived: "counts unsynced entries for a quorum"
        case .dropReports: "stops sending to a member whose disk stalls"
        case .changeAhead: "applies membership changes ahead of the log"
        case .unboundedAhead: "applies ahead of the log without a limit"
        case .keepLeadership: "does not hand over when the disk stalls or the process stops"
        case .reuseTerms: "uses a term again that a restored disk has forgotten"
        case .forgetFailedCommits: "treats commits that failed on a full disk as done"
        }
    }

    /// The checkers that can find the bug, directly or by its consequences.
    package var checkers: [String] {
        switch self {
        case .skipSync: ["durability", "faults"]
        case .voteBeforeSync, .forgetVote: ["durability", "election", "faults", "trap"]
        case .readWithoutQuorum, .staleRead: ["linearizability"]
        case .readBeforeApply: ["linearizability", "readiness"]
        case .dropPrevious, .loseEvents, .repeatEvents, .earlyProgress: ["watch"]
        case .lateAppliedIndex: ["revisions", "state machine", "state hash", "start", "trap"]
        case .applyUncommitted: ["durability", "commit", "state machine", "trap"]
        case .commitByCount: ["commit", "leader completeness", "state machine"]
        case .ignorePreVote: ["election"]
        case .doubleProposal: ["state machine"]
        case .forgetForwarded: ["answers"]
        case .earlyRenewal, .shortLease: ["leases"]
        case .serveEarly: ["readiness"]
        case .timeoutAsRefusal, .keepRefused: ["state machine"]
        case .readWithoutIndex: ["linearizability"]
        case .repeatChange: ["answers"]
        case .cutDamage: ["damage", "durability", "faults", "start", "trap"]
        case .forgetMark: ["damage", "durability", "faults", "start", "trap"]
        case .trustRecords: ["linearizability", "watch", "contents", "state machine", "damage"]
        case .ignoreDifferences, .serveCorrupt: ["consistency"]
        case .keepNoSpace, .forgetHashes, .keepDiskFull: ["liveness"]
        case .lateChange: ["trap"]
        case .voteWhileRecovering, .forgetRecovery, .trustWiped: ["recovery", "durability", "leader completeness"]
        case .countRecovering: ["durability"]
        case .vouchAlways: ["recovery"]
        case .forgetFences, .acceptBlindly, .foundUnasked, .keepBootstrap, .trustClone: ["mishap"]
        case .trustCopies, .trustAbsent, .believeStranger, .trustStalePartner: ["mishap"]
        case .forgetFloor, .ignoreLoggedMove, .trustOldDisk, .keepOldMachine, .lendUnasked, .admitOldMachine: ["mishap"]
        case .fenceMove, .forgetLeader: ["mishap"]
        case .forceAgain: ["durability", "state machine", "leader completeness"]
        case .storeAhead, .storeOverwritten, .storeAllAtStop, .changeAhead, .unboundedAhead: ["ahead"]
        case .countReceived: ["durability"]
        case .dropReports: ["stall"]
        case .keepLeadership: ["failover"]
        case .yieldToEqual, .hastyElections: ["progress"]
        case .reuseTerms: ["divergence"]
        case .stalePermissions, .writeAsCluster: ["authorization"]
        case .forgetFailedCommits: ["revisions", "state machine", "state hash", "contents", "start", "trap"]
        case .tornSnapshot: ["start", "snapshot", "state hash", "contents", "trap"]
        }
    }

    /// The tests require that one of the seeds from 1 to this number finds each bug. Most take one or two.
    package static let seedsMax: UInt64 = 150
}
