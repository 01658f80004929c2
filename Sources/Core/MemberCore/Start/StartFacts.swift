package import MartletPrimitives
package import MartletStateMachine
package import MartletWriteAheadLog

/// A cluster's members and this member's ID, according to one source: the store, the repair note, the flags or a peer.
package struct Membership: Sendable, Equatable {
    package var clusterID: UInt64
    /// `.none` if the source does not know this member.
    package var memberID: MemberID
    /// See `StateMachine.bootstrap`; 0 if it is unknown.
    package var bootstrap: UInt64
    package var members: [ClusterMember]
    /// False if the source is a peer that is empty itself. It only repeats what its flags or others have told it.
    package var hasData = true
    /// True if the source is a peer that knows a leader.
    package var hasLeader = false

    package init(clusterID: UInt64, memberID: MemberID, bootstrap: UInt64 = 0, members: [ClusterMember]) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.bootstrap = bootstrap
        self.members = members
    }

    package var own: ClusterMember? { members.first { $0.id == memberID } }
    package var others: [ClusterMember] { members.filter { $0.id != memberID } }
    /// True if this member has served clients, and so may have voted and acknowledged entries.
    package var hasServed: Bool { hasData && own?.clientURLs.isEmpty == false }
    package var owner: WALMetadata { WALMetadata(clusterID: clusterID, memberID: memberID) }

    /// Returns no URLs for a member that is not listed.
    package func peerURLs(of id: MemberID) -> [String] { members.first { $0.id == id }?.peerURLs ?? [] }

    /// Returns whether the other cluster has this one's ID, and is not known to come from a separate bootstrap.
    package func sharesHistory(with other: Membership) -> Bool {
        other.clusterID == clusterID && !isOtherBootstrap(other.bootstrap)
    }

    /// Returns whether all other members have responded, and none of them has data that this member could copy.
    ///
    /// - Parameter successor: the ID of a cluster whose data does not count, because it is meant to replace this one.
    package func isWithoutData(_ responses: [Membership], successor: UInt64?) -> Bool {
        responses.count == others.count && responses.allSatisfy { !$0.hasData || $0.clusterID == successor }
    }

    func isOtherBootstrap(_ other: UInt64) -> Bool { other != bootstrap && other != 0 && bootstrap != 0 }
}

/// All that `StartPlan` knows. The start adds to it step by step.
package struct StartFacts: Sendable, Equatable {
    package enum Layout: Sendable, CaseIterable {
        /// An interrupted conversion, or the paths of an earlier release, may be left.
        case unsettled
        case etcd
        case ours
    }

    /// The condition of the store. The texts name the file and the fault.
    package enum Store: Sendable, Equatable {
        /// The store has no applied entry, or does not exist, and no log shows that it had one.
        case empty
        case sound
        /// The store is damaged, cannot be read, or is gone.
        case lost(String)
        /// The store's format is not understood, or the system refuses it. Another member's store would not help.
        case unusable(String)
    }

    /// The condition of the log.
    package enum Log: Sendable, Equatable {
        /// There is no log, and no sound store shows that there was one.
        case missing
        /// The log belongs to a member that has joined and waits for its first snapshot.
        case waiting
        /// The log belongs to a member that has bootstrapped a cluster and has never had a leader.
        case untouched
        case sound
        /// The log is damaged or truncated, cannot be read, or is gone.
        case lost(String)
        /// The log is not understood, belongs to another store, or the system refuses it.
        case unusable(String)
    }

    /// The contents of the data directory.
    package struct Disk: Sendable, Equatable {
        package var store = Store.empty
        package var log = Log.missing
        package var markers: Set<StartMarker> = []
        /// The membership according to a sound store, including the changes in the log.
        package var stored: Membership?
        /// True if a membership change in the log may still need the votes of the previous members.
        package var hasUncommittedChange = false
        /// The log index up to which `stored` includes every change.
        package var storedIndex = LogIndex.zero
        /// The membership according to the repair note beside the log (`DataLayout.repairNoteName`).
        package var noted: Membership?
        /// The cluster ID and the member ID in the log's header.
        package var logOwner: WALMetadata?
        /// False if the member has been repaired too often (`RepairRules`).
        package var allowsRepair = true
        /// True if the note exists, but cannot be read.
        package var hasUnreadableNote = false
        package var hasRemovedMembers = false
        /// False if store and log show that no other member has started. It is checked only if the marker `forced`
        /// exists.
        package var mayOthersHaveStarted = true
        /// The peer URLs at which the member bootstrapped its cluster (`Origin`); empty if they are not recorded.
        package var bootstrappedAt: [String] = []

        package init() {}
    }

    package enum Force: Sendable, CaseIterable {
        case absent, given
        /// This process has executed `--force-new-cluster`, or has decided to ignore it.
        case settled
    }

    package struct Flags: Sendable, Equatable {
        package var name = ""
        /// `--initial-cluster-state existing`, or a join by token.
        package var joins = false
        /// `--force-new-cluster`.
        package var force = Force.absent
        /// `--auto-repair`.
        package var repairs = true
        /// `--bootstrap-needs-all`.
        package var needsAllPeers = false
        /// False if no other machine can dial the member, because its peer URL is the default.
        package var expectsCallers = false
        /// The bootstrap ID in the token of `--join`. It is 0 if the token has none, and nil without that flag.
        package var tokenBootstrap: UInt64?
        /// The digest of the member's key; nil unless the cluster has join tokens.
        package var key: [UInt8]?
        /// The ID of the cluster that the flags would create; nil if they join one, or if only a discovery can tell.
        package var clusterID: UInt64?

        package init() {}

        /// Returns the ID of the cluster that the flags would create, if it differs from that of `cluster`.
        package func successor(of cluster: Membership) -> UInt64? { clusterID == cluster.clusterID ? nil : clusterID }
    }

    /// The result of `StartQuestion.namedPeers` or `.callers`.
    package struct Responses: Sendable, Equatable {
        /// The membership according to each peer that has responded.
        package var clusters: [Membership]
        /// Why a named peer has not responded, or why a caller could not be asked; empty if there was no such peer.
        package var trouble: String
        /// True if all named peers have responded in one round. Only a member that waits for them counts them.
        package var isComplete = false

        /// True if the responses tell whether any named peer has data.
        package var isConclusive: Bool { isComplete || clusters.contains(where: \.hasData) }

        package init(_ clusters: [Membership] = [], trouble: String = "") {
            self.clusters = clusters
            self.trouble = trouble
        }
    }

    package enum Reply: Sendable, CaseIterable { case notAsked, silent, answered }

    /// The results of the cases of `StartQuestion`.
    package struct Peers: Sendable, Equatable {
        /// The cluster that the flags would create. It is known once the named peers were asked.
        package var proposed: Membership?
        package var named = Responses()
        package var callers: Responses?
        package var ownAddress = Reply.notAsked
        /// See `AddressSurvey.recordedURLs`; empty until `ownAddress` was asked.
        package var recordedURLs: [String] = []
        /// True if the cluster has moved this member elsewhere without this disk; see `AddressSurvey.predatesMove`.
        package var predatesMove = false

        package init() {}

        /// Records the result of `StartQuestion.ownAddress`.
        package mutating func note(_ survey: AddressSurvey, isLocal: (String) -> Bool) {
            ownAddress = if survey.isAddressTaken { .answered } else { .silent }
            recordedURLs = survey.recordedURLs
            predatesMove = survey.predatesMove(isLocal: isLocal)
        }
    }

    /// Why the member that ran before in this process has stopped.
    package enum PreviousRun: Sendable, Equatable {
        /// The process has just started.
        case none
        /// The reason has been dealt with.
        case handled
        case snapshotReceived
        case storeDiffers
        /// A peer has proved that the log lacks entries. The text says how.
        case logLost(String)
        /// A caller's cluster has claimed this member's address (`Meeting.Reason.displaced`).
        case met(Membership)
        /// Another member of this one's cluster serves a restore of its history.
        case superseded
        /// This member is alone, and a cluster that descends from its data expects a member at its address.
        case outgrown
        /// An `AddressSurvey` has found another process at the member's address, or a move that its disk has missed.
        case addressInDoubt(predatesMove: Bool)
        /// The member waits for data, and no other member has any (`Membership.isWithoutData`).
        case nobodyHasData
    }

    package var layout = Layout.unsettled
    /// Nil before the first inspection, and after each step that changes files.
    package var disk: Disk?
    package var flags = Flags()
    package var peers = Peers()
    package var previousRun = PreviousRun.none
    /// The cluster that this start has joined.
    package var joined: Membership?

    package init() {}

    /// The best knowledge of the cluster that needs no peer.
    package var known: Membership? { disk?.stored ?? joined ?? disk?.noted }

    /// The member's peer URLs according to a sound store and its log.
    package var storedAddress: AddressRecord? {
        guard let disk, let own = disk.stored?.own else { return nil }
        return AddressRecord(urls: own.peerURLs, index: disk.storedIndex)
    }

    /// True if the member would vote on the strength of its log, and another voter could lead its recovery.
    package var canBeginRecovery: Bool {
        guard let disk, let known, known.others.contains(where: { !$0.isLearner }) else { return false }
        return disk.log == .sound && disk.markers.isDisjoint(with: [.recovering, .lossAccepted])
    }

    /// True if another disk may have voted as this member.
    var isDuplicate: Bool { predatesMove || peers.ownAddress == .answered }

    /// True if this start or the run before it has found that the disk is from before a move.
    var predatesMove: Bool { peers.predatesMove || previousRun == .addressInDoubt(predatesMove: true) }

    /// Set if this member may have bootstrapped its cluster by mistake: it is still alone, or has never had a leader.
    /// Such a member gives way to a cluster that claims its address.
    package var origin: Origin? {
        guard let disk, let stored = disk.stored else { return nil }
        guard !disk.bootstrappedAt.isEmpty, !disk.hasRemovedMembers else { return nil }

        let isAloneOrUnused: Bool = stored.others.isEmpty || disk.log == .untouched
        guard isAloneOrUnused else { return nil }
        return Origin(peerURLs: disk.bootstrappedAt)
    }
}
