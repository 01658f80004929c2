import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletToolSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore

/// Measures the time without successful writes. Any task may use it.
struct GapProbe: Sendable {
    /// The time between writes to an endpoint, which is the resolution of the measurement.
    private static let interval = Duration.milliseconds(5)
    /// Time limit for a write. A follower may have forwarded it to a leader that is gone.
    private static let writeTimeout = TimeAmount.seconds(15)

    private let clients: [EtcdClient]

    init(_ servers: [ServerProcess]) { clients = servers.map { $0.client(timeout: Self.writeTimeout) } }

    /// Opens the connection to every endpoint by sending one write.
    func warmUp() async throws(CommandError) {
        for client in clients {
            do throws(ClientError) { _ = try await client.put(Self.request) } catch {
                throw .failure("cannot write: \(error.message)")
            }
        }
    }

    /// Sends new writes and returns the time until the first response, in seconds.
    func firstWrite(within limitSeconds: Int64) async throws(CommandError) -> Double {
        let begin = NIODeadline.now()
        let limit = begin + .seconds(limitSeconds)
        let first = NIOLockedValueBox<NIODeadline?>(nil)

        await withTaskGroup(of: Void.self) { group in
            while first.withLockedValue({ $0 }) == nil, NIODeadline.now() < limit {
                for client in clients {
                    group.addTask {
                        guard (try? await client.put(Self.request)) != nil else { return }
                        first.withLockedValue { $0 = $0 ?? .now() }
                    }
                }
                try? await Task.sleep(for: Self.interval)
            }
            group.cancelAll()
        }

        guard let end = first.withLockedValue({ $0 }) else {
            throw .failure("no write got a response within \(limitSeconds) seconds")
        }
        return Double((end - begin).nanoseconds) / 1e9
    }

    /// Writes for `seconds` and returns the longest time between two responses, in seconds. Unlike `firstWrite`, this
    /// method allows some writes to succeed before the gap begins.
    func longestGap(seconds: Int64) async -> Double {
        struct Responses {
            var last = NIODeadline.now()
            var longest = TimeAmount.zero
        }

        let responses = NIOLockedValueBox(Responses())
        let end = NIODeadline.now() + .seconds(seconds)
        await withDiscardingTaskGroup { group in
            while NIODeadline.now() < end {
                for client in clients {
                    group.addTask {
                        guard (try? await client.put(Self.request)) != nil else { return }
                        responses.withLockedValue { responses in
                            let now = NIODeadline.now()
                            responses.longest = max(responses.longest, now - responses.last)
                            responses.last = now
                        }
                    }
                }
                try? await Task.sleep(for: Self.interval)
            }
            // Some writes may never get a response.
            group.cancelAll()
        }

        let longest = responses.withLockedValue { max($0.longest, end - $0.last) }
        return Double(longest.nanoseconds) / 1e9
    }

    func close() async { for client in clients { await client.close() } }

    private static var request: Etcdserverpb_PutRequest {
        var request = Etcdserverpb_PutRequest()
        request.key = Data("/martlet-bench/gap".utf8)
        request.value = Data(repeating: 0x67, count: 64)
        return request
    }
}

/// Writes at a constant rate and measures the time from the planned start of each write. Any task may use it.
final class PacedWriter: Sendable {
    private struct State {
        var histogram = Histogram()
        var failures: [String] = []
    }

    private let state = NIOLockedValueBox(State())
    private let client: EtcdClient
    private let task: Task<Void, Never>

    init(_ server: ServerProcess, perSecond: Double) {
        let client = server.client(timeout: .seconds(30))
        let state = state
        self.client = client

        task = Task {
            let interval = TimeAmount.nanoseconds(Int64(1e9 / perSecond))
            var due = NIODeadline.now()
            var number = 0
            await withDiscardingTaskGroup { group in
                while !Task.isCancelled {
                    let wait = (due - .now()).nanoseconds
                    if wait > 0 { try? await Task.sleep(nanoseconds: UInt64(wait)) }
                    let start = due
                    let key = number % 10_000
                    group.addTask { await Self.write(client, key: key, due: start, state) }
                    due = due + interval
                    number += 1
                }
            }
        }
    }

    private static func write(
        _ client: EtcdClient, key: Int, due: NIODeadline, _ state: NIOLockedValueBox<State>
    ) async {
        var request = Etcdserverpb_PutRequest()
        request.key = Data("/martlet-bench/paced/\(key)".utf8)
        request.value = Data(repeating: 0x70, count: 256)

        do throws(ClientError) {
            _ = try await client.put(request)
            let took = UInt64(max(0, (NIODeadline.now() - due).nanoseconds))
            state.withLockedValue { $0.histogram.add(took) }
        } catch {
            // Writes that are cancelled at the end of the measurement do not count as failures.
            if error.code != .cancelled { state.withLockedValue { $0.failures.append(error.message) } }
        }
    }

    /// Returns the 99th percentile and the maximum of the latencies, in milliseconds, and clears the histogram.
    func take() -> (p99: Double, longest: Double) {
        state.withLockedValue { state in
            defer { state.histogram = Histogram() }
            return (Double(state.histogram.percentile(0.99)) / 1e6, Double(state.histogram.maximum) / 1e6)
        }
    }

    /// Stops writing. Returns the errors of failed writes.
    func stop() async -> [String] {
        let failures = state.withLockedValue { $0.failures }
        task.cancel()
        await task.value
        await client.close()
        return failures
    }
}
