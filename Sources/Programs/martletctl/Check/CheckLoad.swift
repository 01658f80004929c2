import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import SwiftProtobuf

/// The clients of a check. Each has a connection of its own and one write in flight.
struct CheckLoad: Sendable {
    /// The minimum time limit of a call. Deleting millions of keys takes longer than other commands.
    private static let requestTimeoutMin = TimeAmount.seconds(30)

    let configuration: EtcdClient.Configuration
    private let clients: [EtcdClient]
    private let group: any EventLoopGroup
    private let keys: (key: Data, end: Data)
    /// A random path segment that follows the prefix in this run's keys. The clean-up deletes only those keys, because
    /// another client may begin to use the prefix during the run.
    private let runName = Data((String(UInt64.random(in: 0...UInt64.max), radix: 16) + "/").utf8)

    /// Runs `body` if the prefix has no keys. Deletes the run's keys afterwards, also after an error or a signal.
    static func run<Value: Sendable>(
        prefix: String, _ options: CheckOptions, _ global: GlobalOptions, _ body: (CheckLoad) async throws -> Value
    ) async throws -> Value {
        guard !prefix.isEmpty else { throw CommandError.badArguments("--prefix must not be empty") }
        return try await global.session { client in
            let load = try CheckLoad(like: client, count: options.size().clients, prefix: prefix, global.eventLoops)

            var request = Etcdserverpb_RangeRequest()
            request.key = load.keys.key
            request.rangeEnd = load.keys.end
            request.limit = 1
            let first = try await client.range(request)
            guard first.kvs.isEmpty else {
                throw CommandError.invalidInput(
                    "prefix \(GoText.quoted(prefix)) has keys. Delete with 'martletctl del --prefix \(prefix)' first")
            }

            // Connecting and authenticating must not count as the latency of a write.
            DescriptorLimit.raise()
            for client in load.clients { _ = try await client.range(.with { $0.key = load.keys.key }) }

            Interruption.catchSignals()
            let result: Result<Value, any Error>
            do { result = .success(try await body(load)) } catch { result = .failure(error) }
            try await load.cleanUp(options)
            return try result.get()
        }
    }

    static func print(_ lines: [String]) { Output.write(lines.flatMap { Array(($0 + "\n").utf8) }) }

    private init(like client: EtcdClient, count: Int, prefix: String, _ group: any EventLoopGroup) throws {
        var configuration = client.configuration
        configuration.requestTimeout = max(configuration.requestTimeout, Self.requestTimeoutMin)
        self.configuration = configuration
        self.group = group
        keys = try keyRange([prefix], command: "check", prefix: true, fromKey: false)

        clients = (0..<count).map { _ in
            // A client prefers its first endpoint. The rotation spreads the clients over the members.
            configuration.endpoints.append(configuration.endpoints.removeFirst())
            return EtcdClient(configuration, group: group)
        }
    }

    /// Puts `count` random keys.
    ///
    /// - Parameter span: the writes are spread evenly over this time, and none begins later. If nil, the writes run at
    ///   full speed, until the first error.
    func write(_ count: Int, keyBytes: Int, valueBytes: Int, over span: Duration?) async -> CheckResults {
        let results = NIOLockedValueBox(CheckResults())
        let start = ContinuousClock.now

        await withDiscardingTaskGroup { tasks in
            for (position, client) in clients.enumerated() {
                tasks.addTask {
                    var request = Etcdserverpb_PutRequest()
                    request.value = Data(count: valueBytes)
                    for number in stride(from: position, to: count, by: clients.count) {
                        if let span {
                            let elapsed = ContinuousClock.now - start
                            if elapsed > span { return }
                            try? await Task.pause(for: max(.zero, span * number / count - elapsed))
                        }
                        if Interruption.isRaised { return }

                        let name = runName + Data(String(UInt64.random(in: 0...UInt64.max), radix: 16).utf8)
                        request.key = keys.key + name + Data(count: keyBytes - name.count)

                        let began = ContinuousClock.now
                        do {
                            _ = try await client.put(request)
                            results.withLockedValue { $0.add(seconds: began.duration(to: .now) / .seconds(1)) }
                        } catch {
                            results.withLockedValue { $0.errors["\(error)", default: 0] += 1 }
                            if span == nil { return }
                        }
                    }
                }
            }
        }

        var total = results.withLockedValue { $0 }
        total.seconds = max(start.duration(to: .now), span ?? .zero) / .seconds(1)
        return total
    }

    private func cleanUp(_ options: CheckOptions) async throws {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = keys.key + runName
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(request.key)))
        let revision = try await clients[0].deleteRange(request).header.revision
        Interruption.endIfRaised()

        if options.autoCompact {
            Self.print(["Compacting with revision \(revision)"])
            var compaction = Etcdserverpb_CompactionRequest()
            compaction.revision = revision
            compaction.physical = true
            _ = try await clients[0].compact(compaction)
            Self.print(["Compacted with revision \(revision)"])
        }

        for client in clients { await client.close() }
        guard options.autoDefrag else { return }
        for endpoint in configuration.endpoints {
            var single = configuration
            single.endpoints = [endpoint]
            let client = EtcdClient(single, group: group)
            Self.print(["Defragmenting \"\(endpoint)\""])
            _ = try await client.defragment()
            Self.print(["Defragmented \"\(endpoint)\""])
            await client.close()
        }
    }
}
