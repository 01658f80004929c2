import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A cluster of processes on loopback. Members can be added and removed while it runs. Each member's directory and log
/// are kept until the cluster is discarded.
final class TestCluster: Sendable {
    /// The shortest heartbeat interval and election timeout that still give reliable elections on a busy machine.
    static let heartbeatMilliseconds = 50
    static let electionMilliseconds = 500
    static var electionTimeout: Duration { .milliseconds(electionMilliseconds) }
    /// With these arguments leadership only changes after a transfer or the end of the leader, even on a busy machine.
    static let rareElections = ["--election-timeout", "15000"]
    static let rareElection = Duration.seconds(15)

    /// The links between the members, which a test can cut; nil if the members are connected directly.
    let links: Links?
    private let token = "token-\(UUID().uuidString.prefix(8))"
    private let extra: [String]
    private let hasDisks: Bool
    private let hasSlowDisks: Bool
    private let environment: [String: String]
    private let scheme: String
    private let state = NIOLockedValueBox(State())

    private struct State {
        var members: [TestMember] = []
        /// All members that ever existed. Their logs are needed after a failure.
        var all: [TestMember] = []
        var nextName = 1
    }

    /// Prepares the initial members; `launchAll` starts them.
    ///
    /// - Parameters:
    ///   - extra: arguments for every member.
    ///   - peerScheme: `https` requires the flags for certificates in `extra`.
    ///   - hasLinks: true to cut links between the members.
    ///   - hasDisks: true to stall and fill the members' disks; needs root.
    ///   - hasSlowDisks: true to slow down the members' disks; needs a C compiler.
    ///   - environment: variables for every member.
    init(
        _ size: Int, _ extra: [String] = [], peerScheme: String = "http", hasLinks: Bool = false,
        hasDisks: Bool = false, hasSlowDisks: Bool = false, environment: [String: String] = [:]
    ) async throws {
        self.hasDisks = hasDisks
        self.hasSlowDisks = hasSlowDisks
        self.extra = extra
        self.environment = environment
        scheme = peerScheme
        links = hasLinks ? Links() : nil

        var places: [Place] = []
        for _ in 0..<size { places.append(try await place()) }
        let cluster = places.map { "\($0.name)=\($0.peerURL)" }.joined(separator: ",")
        for place in places { try admit(try await member(place, cluster: cluster, clusterState: "new")) }
    }

    /// Starts a cluster and waits until it serves.
    static func started(
        _ size: Int, _ extra: [String] = [], peerScheme: String = "http", hasLinks: Bool = false,
        hasDisks: Bool = false, hasSlowDisks: Bool = false, environment: [String: String] = [:]
    ) async throws -> TestCluster {
        let cluster = try await TestCluster(
            size, extra, peerScheme: peerScheme, hasLinks: hasLinks, hasDisks: hasDisks, hasSlowDisks: hasSlowDisks,
            environment: environment)

        do {
            try cluster.launchAll()
            try await cluster.waitUntilServing()
        } catch {
            let tails = cluster.logTails
            await cluster.discard()
            throw TestFailure("\(error)\n\(tails)")
        }
        return cluster
    }

    var members: [TestMember] { state.withLockedValue { $0.members } }
    subscript(place: Int) -> TestMember { members[place] }

    func launchAll() throws { for member in members where !member.isRunning { try member.server.launch() } }

    func waitUntilServing(within limit: Duration = .seconds(60)) async throws {
        for member in members { try await member.server.waitUntilServing(within: limit) }
    }

    // MARK: Members

    /// The name and the ports of a new member.
    private struct Place {
        var name: String
        var listenPort: Int
        var peerURL: String
    }

    private func place() async throws -> Place {
        let name = state.withLockedValue { state in
            defer { state.nextName += 1 }
            return "m\(state.nextName)"
        }

        let listenPort = try FreePorts.next()
        let advertised = try await links?.open(to: name, port: listenPort) ?? listenPort
        return Place(name: name, listenPort: listenPort, peerURL: "\(scheme)://127.0.0.1:\(advertised)")
    }

    private func member(
        _ place: Place, cluster: String, clusterState: String
    ) async throws -> TestMember {
        let folder = try TestDirectory("cluster-\(place.name)")
        let disk = hasDisks ? try await TestDisk(in: folder) : nil
        let slowDisk = hasSlowDisks ? try SlowDisk(in: folder) : nil

        let clientPort = try FreePorts.next()
        let client = "http://127.0.0.1:\(clientPort)"
        let arguments =
            ServerProcess.flags(
                name: place.name, client: client, peer: place.peerURL,
                listensAt: "\(scheme)://127.0.0.1:\(place.listenPort)", cluster: cluster) + [
                "--initial-cluster-state", clusterState, "--initial-cluster-token", token,
                "--heartbeat-interval", "\(Self.heartbeatMilliseconds)",
                "--election-timeout", "\(Self.electionMilliseconds)",
            ] + extra

        let server = try TestServer(
            .martlet, folder: folder, clientPort: clientPort, peerPort: place.listenPort,
            arguments: ["--data-dir", (disk?.directory ?? folder.root) + "/data"] + arguments,
            environment: environment.merging(try await slowDisk?.environment() ?? [:]) { own, _ in own })
        return try TestMember(
            name: place.name, server: server, peerURL: place.peerURL, arguments: arguments, disk: disk,
            slowDisk: slowDisk)
    }

    private func admit(_ member: TestMember) throws {
        state.withLockedValue {
            $0.members.append(member)
            $0.all.append(member)
        }
        links?.adopt(member.name) { member.server.pid }
    }

    /// Prepares a new member. Its peer URL must be added to the cluster before the process is launched.
    func newcomer() async throws -> TestMember {
        let place = try await place()
        let cluster = (members.map { "\($0.name)=\($0.peerURL)" } + ["\(place.name)=\(place.peerURL)"])
            .joined(separator: ",")

        let member = try await member(place, cluster: cluster, clusterState: "existing")
        try admit(member)
        return member
    }

    /// Forgets a member that was removed from the cluster and kills its process.
    func forget(_ member: TestMember) async {
        state.withLockedValue { state in state.members.removeAll { $0 === member } }
        await member.server.killHard()
        await member.disk?.unmount()
    }

    // MARK: State

    /// Waits until a member says that it is the leader.
    func leader(among candidates: [TestMember]? = nil, within limit: Duration = .seconds(60)) async throws -> TestMember
    {
        let deadline = ContinuousClock.now + limit
        while ContinuousClock.now < deadline {
            for member in candidates ?? members where member.isRunning {
                if let status = await member.status(), status.leader == status.header.memberID { return member }
            }
            try await Task.sleep(for: .milliseconds(20))
        }

        throw TestFailure("no member leads within \(limit)")
    }

    /// The leader, and the others.
    func roles() async throws -> (leader: TestMember, followers: [TestMember]) {
        let leader = try await leader()
        return (leader, members.filter { $0 !== leader })
    }

    /// A client for several members, by default for all.
    func client(_ chosen: [TestMember]? = nil, timeoutSeconds: Int64 = 30) -> EtcdClient {
        let endpoints = (chosen ?? members).compactMap { Endpoint($0.server.endpoint) }
        var configuration = EtcdClient.Configuration(endpoints: endpoints)
        configuration.requestTimeout = .seconds(timeoutSeconds)
        configuration.dialTimeout = .seconds(1)
        return EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
    }

    /// Waits until all members have the same history. Throws if they still differ after `limit`.
    func waitUntilEqual(within limit: Duration = .seconds(60)) async throws {
        let leader = try await leader()
        let revision = try await leader.client.get("any").header.revision

        for member in members where member !== leader {
            try await eventually("\(member.name) has revision \(revision)", within: limit) {
                (await member.status())?.header.revision ?? 0 >= revision
            }

            // A compaction changes the hash, and members run it at different times.
            try await eventually("\(member.name) has compacted as far as \(leader.name)", within: limit) {
                guard let one = try? await leader.client.hashKV(revision: revision),
                    let other = try? await member.client.hashKV(revision: revision),
                    one.compactRevision == other.compactRevision
                else { return false }

                guard one.hash == other.hash else {
                    throw TestFailure(
                        "at revision \(revision) \(member.name) has hash \(other.hash), \(leader.name) \(one.hash)")
                }
                return true
            }
        }
    }

    var logTails: String {
        state.withLockedValue { $0.all }.map { "\($0.name): \($0.server.logTail)" }.joined(separator: "\n")
    }

    /// Kills all processes and removes their files.
    func discard() async {
        await stop()
        for member in state.withLockedValue({ $0.all }) { member.server.folder.remove() }
    }

    /// Kills all processes; the files stay.
    func stop() async {
        for member in state.withLockedValue({ $0.all }) {
            await member.close()
            try? await member.disk?.thaw()
            await member.server.killHard()
            await member.disk?.unmount()
        }
        await links?.close()
    }
}

/// Runs `body` with a cluster that serves, and kills all processes afterwards. If `body` fails, the files stay, and
/// their paths are printed.
func withCluster<T: Sendable>(
    _ size: Int, _ extra: [String] = [], peerScheme: String = "http", hasLinks: Bool = false, hasDisks: Bool = false,
    hasSlowDisks: Bool = false, environment: [String: String] = [:], isolation: isolated (any Actor)? = #isolation,
    _ body: (TestCluster) async throws -> T
) async throws -> T {
    let cluster = try await TestCluster.started(
        size, extra, peerScheme: peerScheme, hasLinks: hasLinks, hasDisks: hasDisks, hasSlowDisks: hasSlowDisks,
        environment: environment)

    do {
        let result = try await TestCluster.current.withValue(cluster) { try await body(cluster) }
        await cluster.discard()
        return result
    } catch {
        let tails = cluster.logTails
        await cluster.stop()
        throw TestFailure("\(error)\n\(tails)")
    }
}
