import MartletBackups
import MartletDataTransfer
import MartletLMDBStore
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport

/// The settings in the terms of MemberCore.
extension ServerConfiguration {
    /// Returns the options for one run of the member. Each call draws a new nonce.
    func makeMemberOptions() -> MemberOptions {
        var options = MemberOptions(dataDirectory: layout.member)
        options.walDirectory = directory.log
        options.electionTicks = max(2, electionMilliseconds / heartbeatMilliseconds)
        options.preVote = preVote
        options.advancesFirstElection = initialElectionTickAdvance
        options.log = logOptions
        options.syncsEntries = !unsafeNoFsync
        options.enforcesNoSpace = volatile.durableURL == nil

        options.store.hashesCompactions = true
        if FileAccessCheck.isStrict {
            options.store.tailBytesKept = 0
            options.store.cacheBytesMax = 0
        }
        options.store.verifiedAtOpeningBytesMax = 32 << 20

        options.replica.firstContext = WallClock.nanoseconds()
        options.replica.nonce = .random(in: 1...UInt64.max)
        // The replica holds a request for as long as a client's request takes to time out.
        options.replica.heldTicksMax = (5000 + 2 * electionMilliseconds) / heartbeatMilliseconds
        // The move of a member that is down must still fit into the five seconds that etcdctl waits.
        options.replica.floorTicksMax = max(1, 2000 / heartbeatMilliseconds)

        // The shortest lease must last longer than an election.
        options.leases.ttlSecondsMin = Int64((electionMilliseconds * 3 / 2 + 999) / 1000)
        // Only leases of at least 15 seconds are deferred. Shorter ones serve locks and sessions, which need exact
        // times.
        options.leases.deferredSecondsMin = 15
        options.leases.deferralNanoseconds = 4_000_000_000
        return options
    }

    var startFlags: StartFacts.Flags {
        var flags = StartFacts.Flags()
        flags.name = name
        flags.joins = initialClusterState == .existing
        flags.force = forceNewCluster ? .given : .absent
        flags.repairs = repairsStore
        flags.needsAllPeers = bootstrapNeedsAll
        flags.expectsCallers = !listenPeerURLs.isEmpty && initialAdvertisePeerURLs.contains { !$0.isDefaultPeerURL }
        // The token with which this member has joined says nothing about data that was restored since.
        flags.tokenBootstrap = joinToken.map { $0.member == pki?.joinedAs ? 0 : $0.bootstrap }
        flags.key = pki?.keyDigest
        flags.clusterID = proposedClusterID
        return flags
    }

    /// See `StartFacts.Flags.clusterID`.
    private var proposedClusterID: UInt64? {
        guard initialClusterState == .new, pki == nil, discovery.token.isEmpty, discovery.domain.isEmpty,
            let cluster = try? InitialCluster(parsing: effectiveInitialCluster)
        else { return nil }
        return try? PeerQuestions.proposal(self, cluster).clusterID
    }

    var remedies: Remedies {
        var remedies = Remedies(dataDirectory: effectiveDataDirectory)
        remedies.name = name
        remedies.logDirectory = directory.log == layout.defaultLog ? "" : directory.log
        remedies.hasOwnAuthority = pki != nil
        remedies.isSetUp = Self.isOfSetUpHost(effectiveDataDirectory)
        remedies.isStoreOnly = storeOnly != nil
        remedies.repairs = repairsStore
        remedies.namespace = statefulSetNamespace
        remedies.backupLocation = backup.location.address
        remedies.encryptsBackups = !backup.recipients.isEmpty
        remedies.peerScheme = listenPeerURLs.contains(where: \.isSecure) ? "https" : "http"
        return remedies
    }
}

extension ServerURL {
    /// Ignores the scheme, because a cluster with join tokens uses the default address with https.
    var isDefaultPeerURL: Bool { address == ServerURL.localhost(port: 2380).address }
}
