import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletMemberCore
import MartletPrimitives
import MartletToolSupport
import NIOCore

struct EndpointCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "endpoint", abstract: "Inspect endpoints",
        subcommands: [EndpointHealthCommand.self, EndpointStatusCommand.self, EndpointHashKVCommand.self])
}

/// Runs `body` for all endpoints concurrently, with one client each. Returns the results in endpoint order, or in
/// completion order if `asTheyCome` is set.
func forEachEndpoint<Result: Sendable>(
    _ global: GlobalOptions, _ endpoints: [String], asTheyCome: Bool = false,
    _ body: @escaping @Sendable (EtcdClient) async throws(ClientError) -> Result
) async throws -> [(endpoint: String, result: Swift.Result<Result, ClientError>)] {
    let configurations = try endpoints.map { (endpoint) throws(CommandError) in
        try global.clientConfiguration(endpoints: [endpoint])
    }

    return await withTaskGroup(of: (Int, Swift.Result<Result, ClientError>).self) { group in
        for (index, configuration) in configurations.enumerated() {
            group.addTask {
                let client = EtcdClient(configuration, group: global.eventLoops)
                let result: Swift.Result<Result, ClientError>
                do throws(ClientError) { result = .success(try await body(client)) } catch {
                    result = .failure(error)
                }
                await client.close()
                return (index, result)
            }
        }

        var results: [(Int, Swift.Result<Result, ClientError>)] = []
        for await result in group { results.append(result) }
        ConnectionFailures.printNew()
        if !asTheyCome { results.sort { $0.0 < $1.0 } }
        return results.map { (endpoints[$0.0], $0.1) }
    }
}

/// The endpoints of a command: the given ones, or with `--cluster` the client URLs of all members.
func selectedEndpoints(_ global: GlobalOptions, isCluster: Bool) async throws -> [String] {
    isCluster ? try await global.clusterEndpoints() : try global.endpointList()
}

extension GlobalOptions {
    /// Returns the first endpoint that responds to a linearizable read, which proves that its data is current, and
    /// whose disk works. A single endpoint is returned unchecked, so that a member without a quorum can be used.
    func healthyEndpoint() async throws -> String {
        let endpoints = try endpointList()
        if endpoints.count == 1 { return endpoints[0] }

        let clients = try endpoints.map { EtcdClient(try clientConfiguration(endpoints: [$0]), group: eventLoops) }
        return try await withThrowingTaskGroup(of: (endpoint: String, error: String).self) { group in
            for (endpoint, client) in zip(endpoints, clients) {
                group.addTask {
                    let error = await client.quorumError()
                    guard error.isEmpty else { return (endpoint, error) }
                    return (endpoint, await client.stalls().first(where: \.isOfDisk)?.text ?? "")
                }
            }

            var reasons: [String] = []
            var healthy: String?
            while healthy == nil, let (endpoint, error) = try await group.next() {
                if error.isEmpty { healthy = endpoint } else { reasons.append("\(endpoint): \(error)") }
            }

            group.cancelAll()
            for client in clients { await client.close() }
            if let healthy { return healthy }
            throw CommandError.failure(
                "no endpoint is healthy; name a single one to use it anyway: " + reasons.joined(separator: "; "))
        }
    }
}

extension EtcdClient {
    /// Reads a key, which needs a quorum. Returns the error's text, or an empty string if the endpoint is healthy. An
    /// endpoint that denies the permission counts as healthy.
    fileprivate func quorumError() async -> String {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data("health".utf8)
        do throws(ClientError) { _ = try await range(request) } catch {
            if error.message != "etcdserver: permission denied" { return error.description }
        }
        return ""
    }

    /// Returns the endpoint's stalls, which a read does not show. An endpoint that refuses to tell its status has none.
    fileprivate func stalls() async -> [Stall] { Stall.among((try? await status())?.errors ?? []) }
}

struct EndpointHealthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "health", abstract: "Check that endpoints serve a linearizable read and have no alarm")

    @Argument(help: .hidden)
    var words: [String] = []

    @Flag(help: "Use the endpoints of all members.")
    var cluster = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let printer = try global.printer()
        let endpoints = try await selectedEndpoints(global, isCluster: cluster)
        let checks = try await forEachEndpoint(global, endpoints, asTheyCome: true) { (client) throws(ClientError) in
            await Self.check(client)
        }

        var results: [EndpointHealth] = []
        for (endpoint, result) in checks {
            guard case .success(let (took, error)) = result else { continue }
            results.append(EndpointHealth(endpoint: endpoint, isHealthy: error.isEmpty, took: took, error: error))
        }

        for line in printer.unhealthyLines(results) { Output.error(line) }
        Output.write(try printer.endpointHealth(results))
        if results.contains(where: { !$0.error.isEmpty }) { throw CommandError.failure("unhealthy cluster") }
    }

    /// Checks the quorum, then the stalls, then the alarms.
    private static func check(_ client: EtcdClient) async -> (took: GoDuration, error: String) {
        let start = NIODeadline.now()
        var problem = await client.quorumError()
        let took = GoDuration(nanoseconds: (NIODeadline.now() - start).nanoseconds)
        if problem.isEmpty { problem = await client.stalls().first?.text ?? "" }
        if !problem.isEmpty { return (took, problem) }

        do throws(ClientError) {
            let alarms = try await client.alarm(Etcdserverpb_AlarmRequest()).alarms
            if !alarms.isEmpty {
                problem = "Active Alarm(s): " + alarms.map { Printer.name($0.alarm) + " " }.joined()
            }
        } catch {
            problem = "Unable to fetch the alarm list"
        }
        return (took, problem)
    }
}

struct EndpointStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Print the status of endpoints")

    @Argument(help: .hidden)
    var words: [String] = []

    @Flag(help: "Use the endpoints of all members.")
    var cluster = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let printer = try global.printer()
        let endpoints = try await selectedEndpoints(global, isCluster: cluster)
        let outcomes = try await forEachEndpoint(global, endpoints) { (client) throws(ClientError) in
            try await client.status()
        }

        var results: [(endpoint: String, status: Etcdserverpb_StatusResponse)] = []
        var hasFailed = false
        for (endpoint, outcome) in outcomes {
            switch outcome {
            case .success(let status): results.append((endpoint, status))
            case .failure(let error):
                hasFailed = true
                Output.error("Failed to get the status of endpoint \(endpoint) (\(error))")
            }
        }

        Output.write(try printer.endpointStatus(results))
        if hasFailed { throw CommandError.failure("") }
    }
}

struct EndpointHashKVCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hashkv", abstract: "Print the hash of the key-value history of endpoints")

    @Argument(help: .hidden)
    var words: [String] = []

    @Flag(help: "Use the endpoints of all members.")
    var cluster = false

    @Option(help: "The last revision to hash; 0 for all.")
    var rev: Int64 = 0

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let printer = try global.printer()
        let endpoints = try await selectedEndpoints(global, isCluster: cluster)
        let revision = rev
        let outcomes = try await forEachEndpoint(global, endpoints) { (client) throws(ClientError) in
            try await client.hashKV(revision: revision)
        }

        var results: [(endpoint: String, hash: Etcdserverpb_HashKVResponse)] = []
        var lastError: ClientError?
        for (endpoint, outcome) in outcomes {
            switch outcome {
            case .success(let hash): results.append((endpoint, hash))
            case .failure(let error):
                lastError = error
                Output.error("Failed to get the hash of endpoint \(endpoint) (\(error))")
            }
        }

        Output.write(try printer.endpointHashKV(results))
        if let lastError { throw CommandError.failure(lastError.description) }
    }
}
