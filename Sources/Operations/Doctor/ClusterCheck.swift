import FoundationEssentials
import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
package import MartletHost
import MartletHostPlans
import MartletPrimitives
package import MartletReports
package import MartletToolSupport
import MartletTransport
import RemoteStore

/// Examines a running cluster: through a member's console, or else through etcd's API and metrics.
package struct ClusterCheck {
    /// A cluster report and the client that fetched it.
    private struct FetchedReport {
        var cluster: ClusterReport
        var client: EtcdClient
        var isEtcd = false
        var isFromConsole = false
        var notChecked: [String] = []
    }

    let global: any ClientOptions
    /// The host on which the doctor runs; nil unless the endpoints lead to this host's service.
    let host: OwnHost?
    /// Nil unless the endpoint leads to the member in whose container the doctor runs.
    let container: OwnContainer?
    /// The pod in which the doctor runs, if any.
    let pod: OwnPod?
    /// False to leave out the reading of all objects.
    let scansObjects: Bool

    package init(
        global: any ClientOptions, host: OwnHost?, container: OwnContainer? = nil, pod: OwnPod? = nil,
        scansObjects: Bool
    ) {
        self.global = global
        self.host = host
        self.container = container
        self.pod = pod
        self.scansObjects = scansObjects
    }

    /// Nil unless the examined member is on this machine, and its cluster has join tokens.
    private var ownDataDirectory: String? {
        host?.record == nil ? container?.dataDirectory : HostPath.data
    }

    package func run() async throws -> Verdict {
        let global = self.global
        async let endpoints = EndpointCheck.findings(global)
        async let comparison = EndpointCheck.comparison(global)
        var verdict = try await examine()
        let unreached = try await endpoints
        let split = try await comparison

        let critical = verdict.findings.prefix { $0.severity == .critical }.count
        // If this host's member is reported as not serving, its endpoint needs no second finding.
        let isOwn = host != nil || container != nil || pod != nil
        let isExplained = verdict.findings.contains { $0.isOf(.unreachable) || $0.isOf(.catchingUp) }
        if !isOwn || !isExplained {
            verdict.findings.insert(contentsOf: unreached, at: critical)
        }

        // A split comes first, because all other findings are about only one of the clusters.
        if let split { verdict.findings.insert(split, at: 0) }
        return verdict
    }

    private func examine() async throws -> Verdict {
        let configuration = try global.clientConfiguration()
        let fallbacks = pod?.metricsEndpoints(beside: configuration.endpoints) ?? []
        let clients = (configuration.endpoints + fallbacks).map { endpoint in
            var single = configuration
            single.endpoints = [endpoint]
            return EtcdClient(single, group: global.eventLoops)
        }

        var repairs: [Finding] = []
        if let fetched = await askConsoles(clients, &repairs) {
            let verdict = await judge(fetched)
            for client in clients { await client.close() }
            return verdict
        }
        for client in clients { await client.close() }
        if !repairs.isEmpty { return Verdict(subject: "No member that serves gives a report.", findings: repairs) }

        if let directory = ownDataDirectory,
            let verdict = await CatchUpCheck(global: global, dataDirectory: directory).verdict()
        {
            return verdict
        }

        // No console has responded, so use etcd's API and metrics.
        let sampler = try ClusterSampler(global, responseTimeout: configuration.requestTimeout)
        let verdict: Verdict
        do { verdict = await judge(try await askMembers(sampler)) } catch { verdict = unreachable(error) }
        await sampler.close()
        return verdict
    }

    private func judge(_ fetched: FetchedReport) async -> Verdict {
        let certificate = OwnCertificate(global)
        var cluster = certificate?.left(outOf: fetched.cluster) ?? fetched.cluster
        var managers = FieldManagers(client: fetched.client)
        for index in cluster.members.indices { await managers.add(to: &cluster.members[index].report) }

        // A container often cannot connect to its own published ports, although the servers can.
        var dialled = cluster
        if container != nil { dialled.members.removeAll(where: \.isContainer) }
        let addresses = await MemberURLCheck(dialled, global)
        let servers = await respondingServers(ofSilentMembersIn: cluster)

        func findings(_ usage: UsageReport?) -> [Finding] {
            var examination = Examination(cluster, usage: usage, isEtcd: fetched.isEtcd)
            examination.isSetUp = host?.record != nil
            examination.silentBesideK3s = servers
            examination.checkCluster()
            examination.checkRecordedURLs(failures: addresses.failures, reached: addresses.reached)
            certificate?.check(&examination)
            return examination.findings
        }

        var verdict = Verdict(
            subject: "Cluster \(cluster.id): \(cluster.responding) of \(cluster.members.count) members answer.",
            findings: findings(nil), notChecked: fetched.notChecked)

        // Reading all keys is worth its cost only to explain a full store.
        if verdict.findings.contains(where: { $0.isOf(.quota) }) {
            do { verdict.findings = findings(try await global.usage(through: fetched.client)) } catch {
                verdict.notChecked.append("the contents of the store (\(error))")
            }
        }

        // Without a leader, reads would only wait for their timeout.
        verdict.coverage.hasLeader = !verdict.findings.contains { $0.isOf(.quorumLost) || $0.isOf(.noLeader) }
        verdict.coverage.silentNames = cluster.members.filter { !$0.responds }.map(\.title)
        if verdict.coverage.hasLeader {
            do { try await checkKubernetes(fetched, &verdict) } catch {
                let rules = [ObjectCheck.rule] + VolatileCheck.rules + HostChecks.rules
                verdict.skip(rules, "whether an API server can decode its objects (\(error))")
            }
        }

        for member in cluster.members where member.responds && member.report == nil {
            verdict.notChecked.append("\(member.name), which has no console")
        }
        return verdict
    }

    /// Returns the IDs of the unresponsive members whose host accepts connections at k3s' port, but not at the peer
    /// port.
    private func respondingServers(ofSilentMembersIn cluster: ClusterReport) async -> [String] {
        let silent = cluster.members.filter { !$0.responds && !$0.isStoreOnly }
        guard !silent.isEmpty, host?.record != nil, let k3s = host?.k3s else { return [] }

        let port = k3s.setting("https-listen-port").flatMap { Int($0.value) } ?? 6443
        var found: [String] = []
        for member in silent {
            guard let peerURL = member.peerURLs.first, let address = MemberURL.host(of: peerURL),
                await MemberURLCheck.connects(to: MemberURL.make(address, port: port), global),
                await !MemberURLCheck.connects(to: peerURL, global)
            else { continue }
            found.append(member.id)
        }
        return found
    }

    /// Applies the rules that need the store's keys.
    private func checkKubernetes(_ fetched: FetchedReport, _ verdict: inout Verdict) async throws {
        var server: HostFacts?
        if let host, host.record?.isStoreOnly == false { server = try? HostInspector.files(root: host.root) }
        let k3s: K3sFacts? = if let server, server.k3s.program != nil { server.k3s } else { host?.k3s }
        if let host, let k3s, let finding = EvictionCheck(host: host, k3s: k3s).finding { verdict.add([finding]) }

        // On a metrics URL the console refuses at once, while a read would wait for its timeout.
        let recorded = host?.record.flatMap { Endpoint($0.endpoint) }
        let isClientURL = fetched.client.configuration.endpoints.allSatisfy { $0.address == recorded?.address }
        if fetched.isFromConsole, !isClientURL {
            let _: KeyListing? = try await fetched.client.consoleReport("keys?prefix=/registry/ranges/")
        }

        let store = ObjectStore(client: fetched.client, prefix: "/registry")
        try await VolatileCheck(store: store, global: global, host: host, k3s: k3s).run(&verdict)

        let hasAPIServer = try await store.hasAPIServer()
        var servesKubernetes = hasAPIServer || host?.record != nil || k3s != nil
        if !servesKubernetes { servesKubernetes = ((try? await store.storage.count(store.root + "secrets/")) ?? 0) > 0 }
        if servesKubernetes { verdict.add(HostChecks(cluster: fetched.cluster, host: host, k3s: k3s).findings) }

        if let server {
            var servers = ServerCheck(host: server)
            try await servers.read(through: fetched.client)
            verdict.add(servers.findings)
            verdict.add(ElectionCheck(host: server, records: servers.records).findings)
        }

        guard scansObjects else { return verdict.skip([ObjectCheck.rule], "whether the objects can be decoded") }
        guard hasAPIServer else { return }
        var objects = ObjectCheck(store)
        try await objects.run(&verdict)
    }

    /// Returns the report of the member that reaches the most others; nil if no console responds.
    ///
    /// - Parameter repairs: Receives a finding for each member that has no report because it is repairing its store,
    ///   or waits for its peers.
    private func askConsoles(_ clients: [EtcdClient], _ repairs: inout [Finding]) async -> FetchedReport? {
        var best: FetchedReport?
        for client in clients {
            var report: ClusterReport?
            do { report = try await client.consoleReport("cluster") } catch {
                if error.message.hasPrefix(PeerRepair.answer) { repairs.append(repairing(error.message)) }
                if error.message.hasPrefix(StartReport.waitingPrefix) { repairs.append(waiting(error.message)) }
            }

            guard let cluster = report else { continue }
            if cluster.responding > (best?.cluster.responding ?? 0) {
                best = FetchedReport(cluster: cluster, client: client, isFromConsole: true)
            }
            if cluster.responding > cluster.members.count / 2 { break }
        }
        return best
    }

    private func repairing(_ progress: String) -> Finding {
        Finding(
            .critical, .repairing, progress, why: "It neither votes nor serves until it has another member's store.",
            remedy: "Start the other members if they are stopped. Its log shows the response of each member:",
            command: container == nil ? "journalctl -u martlet -n 20" : "docker logs --tail 20 martlet")
    }

    private func waiting(_ reason: String) -> Finding {
        Finding(
            .critical, .unreachable, "The cluster has not started: \(reason).",
            why: "With --bootstrap-needs-all, empty members create a cluster only after all members have responded.",
            remedy: "Start the other members. The log says why they do not respond:",
            command: "journalctl -u martlet -n 20")
    }

    private func askMembers(_ sampler: ClusterSampler) async throws(CommandError) -> FetchedReport {
        let asked = Date().timeIntervalSince1970
        let samples = try await sampler.sample().members
        let responded = Date().timeIntervalSince1970
        guard let status = samples.compactMap(\.status).first else {
            throw .failure("no member responds on its advertised client URL: \(samples.first?.error ?? "")")
        }

        var fetched = FetchedReport(
            cluster: ClusterReport(), client: sampler.seed, isEtcd: !samples.contains(where: \.isMartlet))
        fetched.cluster.id = status.header.clusterID.hex()
        fetched.notChecked = ["members' certificates, free disk space, backups, elections and most flags (no console)"]

        let leases = try? await sampler.seed.leaseLeases().leases.count
        if leases == nil { fetched.notChecked.append("leases (no response)") }
        let listed: [StoreFacts.Member] = (try? await sampler.seed.memberList(isLinearizable: false).facts) ?? []

        for sample in samples {
            let name = sample.member.name
            var member = ObservedMember(id: sample.member.id.hex(), name: name, isLearner: sample.member.isLearner)
            member.peerURLs = sample.member.peerUrls
            member.clientURLs = sample.member.clientUrls
            if let role = listed.first(where: { $0.id == sample.member.id }) {
                member.isStoreOnly = role.isStoreOnly
                member.isContainer = role.isContainer
            }
            member.responds = sample.report != nil
            member.report = sample.report

            if sample.syncs != nil {
                member.report?.store.leases = leases ?? 0
            } else if member.responds {
                fetched.notChecked.append("disk, watches, leases and compactions of \(name) (no /metrics)")
            }

            if let time = sample.report?.time, time > 0 {
                // An HTTP date is rounded down to a second.
                member.compareClock(time, asked: asked - 1, responded: responded)
            } else if member.responds {
                fetched.notChecked.append("the clock of \(name)")
            }

            fetched.cluster.members.append(member)
        }
        return fetched
    }

    package func unreachable(_ error: CommandError) -> Verdict {
        global.explainFailures(before: error)
        var examination = Examination(ClusterReport())
        OwnCertificate(global)?.check(&examination)

        if container != nil {
            examination.add(
                .critical, .unreachable, "The member in this container does not respond: \(error).",
                why: "It has not joined yet, was removed, or waits for a majority of its cluster.",
                remedy: "Start the servers if they are stopped. Its log names the cause:",
                command: "docker logs --tail 30 martlet")
            return Verdict(subject: "No endpoint gives a report.", findings: examination.findings)
        }

        if let host, host.isUnused {
            let finding = SetupCheck.withoutStore(host.state.holder, hasRunK3s: host.k3s?.hasRun == true)
            return Verdict(subject: "No endpoint gives a report.", findings: examination.findings + [finding])
        }

        if let host {
            let invite: String = "martletctl invite" + (host.record?.isStoreOnly == true ? " --store-only" : "")
            examination.add(
                .critical, .unreachable, "The member of this host does not respond: \(error).",
                why: "It is stopped, has lost its files, or waits for a majority of its cluster.",
                remedy: "If it is stopped, run systemctl start martlet. Start the other members too. After a restore "
                    + "on another host, run \(invite) there instead. Its log names the cause:",
                command: "journalctl -u martlet -n 30")
            return Verdict(subject: "No endpoint gives a report.", findings: examination.findings)
        }

        examination.add(
            .critical, .unreachable, "The cluster cannot be examined: \(error).",
            why: "Either the endpoints or credentials are wrong, or the members do not serve clients.",
            remedy: "Read the member's log with journalctl -u martlet. A member with --listen-metrics-urls responds "
                + "there even without a quorum, so try that URL on its host:",
            command: "martletctl doctor --endpoints http://127.0.0.1:2381")
        return Verdict(subject: "No endpoint gives a report.", findings: examination.findings)
    }
}

extension ClusterReport {
    fileprivate var responding: Int { members.count(where: \.responds) }
}
