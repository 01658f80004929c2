import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletToolSupport
import NIOCore
import SwiftProtobuf

/// A call that changes many keys. The benchmark measures how long the call delays another client's writes.
enum BulkKeyOperation: String, CaseIterable {
    case delete, revoke, compact

    private static let lease: Int64 = 1
    private static let writesPerSecond = 1000.0

    var summary: String {
        switch self {
        case .delete: "puts beside a deletion of 500,000 keys"
        case .revoke: "puts beside the revocation of a lease with 60,000 keys"
        case .compact: "puts beside a compaction of 1,000,000 revisions"
        }
    }

    /// Prepares the store and runs the operation. Measures the other client's writes from the start of the call until
    /// one second after its response.
    func measure(
        _ server: ServerProcess, _ target: BenchTarget, scale: Double
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        let client = server.client(timeout: .minutes(10))
        let result: Result<[(CompareMetric, Double)], CommandError>
        do {
            try await prepare(client, target, scale: scale)
            result = .success(try await measure(client, beside: PacedWriter(server, perSecond: Self.writesPerSecond)))
        } catch { result = .failure(error as? CommandError ?? .failure("\(rawValue): \(error)")) }

        await client.close()
        return try result.get()
    }

    private func prepare(_ client: EtcdClient, _ target: BenchTarget, scale: Double) async throws {
        if self == .revoke {
            _ = try await client.leaseGrant(
                .with {
                    $0.id = Self.lease
                    $0.ttl = 3600
                })
        }

        let (keys, versions) =
            switch self {
            case .delete: (500_000.0, 1)
            case .revoke: (60_000.0, 1)
            case .compact: (100_000.0, 11)
            }

        try await SimpleWorkloads.withHarness(target) { (harness) throws(CommandError) in
            for _ in 0..<versions {
                try await SimpleWorkloads.fill(
                    harness, SimpleWorkloads.listPrefix, keys: max(1, Int(keys * scale)), valueBytes: 100,
                    lease: self == .revoke ? Self.lease : 0)
            }
        }
    }

    private func measure(_ client: EtcdClient, beside writer: PacedWriter) async throws -> [(CompareMetric, Double)] {
        // Gives the server time to write the keys to disk.
        try? await Task.sleep(for: .seconds(2))
        _ = writer.take()

        let start = NIODeadline.now()
        do { try await call(client) } catch {
            _ = await writer.stop()
            throw error
        }
        let milliseconds = Double((NIODeadline.now() - start).nanoseconds) / 1e6

        try? await Task.sleep(for: .seconds(1))
        let waits = writer.take()
        if let failure = await writer.stop().first { throw CommandError.failure("a write failed: \(failure)") }
        return [("the call", milliseconds), ("write p99 meanwhile", waits.p99), ("longest write", waits.longest)].map {
            (CompareMetric(name: $0, unit: "ms", isBetterLower: true), $1)
        }
    }

    private func call(_ client: EtcdClient) async throws {
        switch self {
        case .delete:
            let prefix = SimpleWorkloads.listPrefix
            _ = try await client.deleteRange(
                .with {
                    $0.key = Data(prefix)
                    $0.rangeEnd = Data(KeyRange.prefixEnd(prefix))
                })
        case .revoke: _ = try await client.leaseRevoke(.with { $0.id = Self.lease })
        case .compact:
            let revision = try await client.status().header.revision
            _ = try await client.compact(
                .with {
                    $0.revision = revision
                    $0.physical = true
                })
        }
    }
}
