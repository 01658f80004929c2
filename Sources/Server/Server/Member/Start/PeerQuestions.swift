import Logging
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix

/// Queries other members for the facts that `StartPlan` needs. It decides nothing, and changes no file. Any thread may
/// use it.
final class PeerQuestions: Sendable {
    /// The timeout for a member that must be running because this one joins it, and for queries that delay no start.
    static let joinTimeout = TimeAmount.seconds(5)
    /// The timeout for a member that may be down.
    static let probeTimeout = TimeAmount.seconds(1)
    /// How long to wait for callers. A member redials an absent peer within this time (`PeerLimits.backoffMax`).
    private static let listeningTime = TimeAmount.seconds(2)
    private static let pollMilliseconds: UInt64 = 20

    let configuration: ServerConfiguration
    let tls: PeerTLS
    let group: any EventLoopGroup
    let logger: Logger

    init(configuration: ServerConfiguration, tls: PeerTLS, group: any EventLoopGroup, logger: Logger) {
        self.configuration = configuration
        self.tls = tls
        self.group = group
        self.logger = logger
    }

    // MARK: StartQuestion.namedPeers

    /// Returns the cluster that the flags would bootstrap, and the clusters that its other members report.
    ///
    /// - Throws: `StartError`, `ConfigurationError`.
    func askNamedPeers() async throws -> (proposed: Membership, responses: StartFacts.Responses) {
        let complete: ServerConfiguration = try await Discovery.complete(configuration, group: group, logger: logger)
        try await NIOThreadPool.singleton.runIfActive { try complete.validateFirstStart() }
        let cluster = try InitialCluster(parsing: complete.effectiveInitialCluster)
        let proposed: Membership = try Self.proposal(complete, cluster)
        let others: [ServerURL] = cluster.urls(except: complete.name)

        var responses = StartFacts.Responses()
        if complete.initialClusterState == .existing {
            guard !others.isEmpty else {
                throw StartError("--initial-cluster-state existing: --initial-cluster names no other member to ask")
            }
            responses = await askInTurn(others)
        } else {
            // All members are asked, because some of them may have lost their data too.
            responses.clusters = await fetchAll(others.map { [$0] })
        }

        for (position, response) in responses.clusters.enumerated() {
            responses.clusters[position].memberID = try await ownID(in: response, as: proposed)
        }
        return (proposed, responses)
    }

    /// Returns this member's ID in a reported cluster, or `.none`. It can differ from the one that the flags give.
    func ownID(in response: Membership, as proposed: Membership) async throws -> MemberID {
        // A member keeps its ID when its URLs change.
        let isInitialMember: Bool =
            configuration.initialClusterState == .new && response.clusterID == proposed.clusterID
            && response.members.contains { $0.id == proposed.memberID }
        if isInitialMember { return proposed.memberID }

        // As in etcd, the URLs in --initial-cluster identify this member. The advertised URLs may be defaults.
        let urls: [ServerURL] = (proposed.own?.peerURLs ?? []).compactMap { try? ServerURL($0) }
        return try await NIOThreadPool.singleton.runIfActive {
            Self.member(at: urls, among: response.members)?.id ?? MemberID.none
        }
    }

    /// Queries one URL after the other, until a member with data responds. Its response is the first in the result.
    private func askInTurn(_ urls: [ServerURL]) async -> StartFacts.Responses {
        var clusters: [Membership] = []
        var failures: [String] = []
        for url in urls where clusters.first?.hasData != true {
            do { clusters.insert(try await fetch([url], timeout: Self.joinTimeout).cluster, at: 0) } catch {
                failures.append("\(error)")
            }
        }
        return StartFacts.Responses(clusters, trouble: failures.joined(separator: "; "))
    }

    /// Returns the cluster that the flags would bootstrap, with the IDs that all initial members derive alike.
    static func proposal(
        _ configuration: ServerConfiguration, _ cluster: InitialCluster
    ) throws(StartError) -> Membership {
        let isAlone = cluster.names.count == 1
        let members = cluster.names.map { name in
            let urls = (cluster.urls(of: name) ?? []).map(\.description)
            // Each initial member knows only its own client URLs, but all must create the same initial state. The URLs
            // are therefore published through the log later, and so are the names of members that were found in DNS.
            return ClusterMember(
                id: ClusterIdentity.memberID(
                    peerURLs: urls, token: configuration.initialClusterToken, sha1: Digest.sha1),
                name: isAlone || configuration.discovery.domain.isEmpty ? name : "", peerURLs: urls,
                clientURLs: isAlone ? configuration.advertiseClientURLs.map(\.description) : [])
        }

        guard let own = cluster.position(of: configuration.name).map({ members[$0] }) else {
            throw StartError("--initial-cluster does not name \(configuration.name)")
        }
        let clusterID = ClusterIdentity.clusterID(members: members.map(\.id), sha1: Digest.sha1)
        return Membership(clusterID: clusterID, memberID: own.id, members: members)
    }

    /// Finds the member with these peer URLs. If no URLs match literally, resolves the host names, which blocks.
    private static func member(at urls: [ServerURL], among members: [ClusterMember]) -> ClusterMember? {
        let known = members.map { member in (member, member.peerURLs.compactMap { try? ServerURL($0) }) }
        if let same = known.first(where: { Set($0.1) == Set(urls) }) { return same.0 }
        return known.first { ServerURL.areEqual($0.1, urls, timeout: joinTimeout) }?.0
    }

    // MARK: StartQuestion.callers

    /// Listens at the peer URLs and queries each caller, until one has data or `listeningTime` has passed.
    func askCallers(as proposed: Membership) async throws -> StartFacts.Responses {
        try await listening(as: proposed) { listener in
            let deadline: NIODeadline = .now() + Self.listeningTime
            var responses = StartFacts.Responses()
            while !responses.clusters.contains(where: \.hasData), .now() < deadline {
                try? await Task.pause(for: .milliseconds(Self.pollMilliseconds))
                for caller in listener.takeCallers() {
                    do { responses.clusters.append(try await ask(caller)) } catch { responses.trouble = "\(error)" }
                }
                // If this member has lost the cluster's CA with its directory, its peers fail at the TLS handshake.
                if configuration.pki != nil, let rejection = listener.rejection { responses.trouble = rejection }
            }
            return responses
        }
    }

    /// Returns what the cluster of a caller knows of the member that it has called.
    private func ask(_ caller: PeerCaller) async throws -> Membership {
        let who: String = "member \(caller.member) of cluster \(caller.clusterID.hex())"
        guard !caller.urls.isEmpty else { throw StartError("\(who) connects, and does not name its own address") }

        var cluster: Membership
        do { cluster = try await fetch(caller.urls, timeout: Self.probeTimeout).cluster } catch {
            throw StartError("\(who) connects, but cannot be queried: \(error)")
        }
        guard cluster.clusterID == caller.clusterID else {
            throw StartError("\(who) connects, but another member responds at its address")
        }

        cluster.memberID = caller.called
        return cluster
    }

    // MARK: Meetings

    /// Exchanges introductions with the member at a URL. Returns nil if no member responds.
    ///
    /// With join tokens, a member that was restored on a new disk has a new CA. If authentication fails, the exchange
    /// is therefore repeated without certificates.
    ///
    /// - Parameter isAnonymous: true to omit the certificates from the start. A failed handshake would keep an empty
    ///   member at that URL from bootstrapping a cluster.
    func meet(
        at text: String, as own: MemberIntroduction, expected: MemberID = .none, isAnonymous: Bool = false,
        timeout: TimeAmount = joinTimeout
    ) async -> (other: MemberIntroduction, contact: Meeting.Contact)? {
        guard let url = try? ServerURL(text) else { return nil }

        let isAnonymous: Bool = isAnonymous && tls.admitsByKey
        var unchecked = PeerTLS()
        unchecked.isAutomatic = true
        unchecked.minimumVersion = tls.minimumVersion
        unchecked.maximumVersion = tls.maximumVersion
        unchecked.cipherSuites = tls.cipherSuites

        do {
            let peer: MetPeer = try await PeerNetwork.meet(
                at: url, standing: own.encoded, tls: isAnonymous ? unchecked : tls,
                from: configuration.memberLocalAddress, timeout: timeout, group: group)
            guard let other = MemberIntroduction(peer.answer) else { return nil }

            // In a cluster that identifies members by their keys, a response without a key proves nothing.
            let lacksKey: Bool = tls.admitsByKey && peer.key.isEmpty
            if isAnonymous || lacksKey { return (other, .anonymous) }
            return (other, .dialled(text, key: tls.admitsByKey ? peer.key : [], expected: expected))
        } catch {
            guard tls.admitsByKey, !isAnonymous, (error as? RPCStatus)?.code == .unauthenticated else { return nil }
            return await meet(at: text, as: own, isAnonymous: true, timeout: timeout)
        }
    }

    // MARK: A member that waits for data

    /// Returns the cluster as each of the other members knows it. Members that do not respond are left out.
    func askOthers(of known: Membership) async -> [Membership] {
        await fetchAll(known.others.map { member in member.peerURLs.compactMap { try? ServerURL($0) } })
    }

    // MARK: The network

    func fetch(
        _ urls: [ServerURL], timeout: TimeAmount
    ) async throws -> (cluster: Membership, response: FetchedMembers) {
        let response = try await PeerNetwork.fetchMembers(from: urls, tls: tls, timeout: timeout, group: group)
        guard let members = MemberList.decode(response.members) else {
            throw StartError("the response of another member cannot be read")
        }

        var cluster = Membership(
            clusterID: response.clusterID, memberID: .none, bootstrap: response.bootstrap, members: members)
        cluster.hasData = !response.isEmpty
        cluster.hasLeader = response.hasLeader
        return (cluster, response)
    }

    /// Queries all peers concurrently, each at its URLs. Returns the responses in the order of the peers.
    private func fetchAll(_ peers: [[ServerURL]]) async -> [Membership] {
        await withTaskGroup(of: (Int, Membership?).self) { tasks in
            for (position, urls) in peers.enumerated() {
                tasks.addTask { (position, try? await self.fetch(urls, timeout: Self.probeTimeout).cluster) }
            }

            var responses = [Membership?](repeating: nil, count: peers.count)
            for await (position, response) in tasks { responses[position] = response }
            return responses.compactMap { $0 }
        }
    }

    func listening<Result>(
        as member: Membership, _ body: (StartListener) async -> Result
    ) async throws -> Result {
        let listener = StartListener(member)
        let network: PeerNetwork = try PeerSide.makeNetwork(
            configuration, StateMachine.Identity(clusterID: member.clusterID, memberID: member.memberID), tls: tls,
            group: group, seed: 0, delegate: listener, Logger(label: "start") { _ in SwiftLogNoOpLogHandler() })
        do { _ = try await PeerSide.start(network) } catch {
            await network.stop()
            throw error
        }

        let result: Result = await body(listener)
        await network.stop()
        return result
    }
}
