import Foundation
import Logging
import MartletClient
import MartletEtcdAPI
import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWire
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import MartletServer
@testable import MartletSnapshots

/// A member with its own directory and a client. A second listener serves only snapshots, with limits that the test
/// sets.
private final class Member {
    let directory: TemporaryDirectory
    let server: RunningMember
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let client: EtcdClient

    init() async throws {
        directory = try TemporaryDirectory()
        var configuration = MartletServer.ServerConfiguration()
        configuration.dataDirectory = directory.path + "/data"
        configuration.listenClientURLs = [try ServerURL("http://127.0.0.1:0")]
        configuration.listenPeerURLs = []
        configuration.unsafeNoFsync = true

        server = try await RunningMember.start(
            configuration, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            logQueue: LogQueue())

        let port = try #require(server.addresses.first?.port)
        client = Self.client(port: port, group)
    }

    static func client(port: Int, _ group: any EventLoopGroup) -> EtcdClient {
        EtcdClient(.init(endpoints: [Endpoint("http://127.0.0.1:\(port)")!]), group: group)
    }

    func put(_ key: String, bytes: Int, random: inout PRNG) async throws {
        var request = Etcdserverpb_PutRequest()
        request.key.append(contentsOf: key.utf8)
        request.value = Self.noise(bytes: bytes, &random)
        _ = try await client.put(request)
    }

    /// Puts the same random value under `count` keys. The values are larger than the window of the compression.
    func fill(_ count: Int, bytes: Int, seed: UInt64) async throws {
        var random = PRNG(seed: seed)
        var request = Etcdserverpb_PutRequest()
        request.value = Self.noise(bytes: bytes, &random)

        for number in 0..<count {
            request.key = Data("/r/\(number)".utf8)
            _ = try await client.put(request)
        }
    }

    private static func noise(bytes: Int, _ random: inout PRNG) -> Data {
        let words = (0..<(bytes + 7) / 8).map { _ in random.next() }
        return words.withUnsafeBytes { Data($0.prefix(bytes)) }
    }

    /// Starts a second listener that serves only snapshots.
    func listen(limits: SnapshotCall.Limits) async throws -> SnapshotListener {
        let stateMachine = server.stateMachine
        let inboxes = server.inboxes
        let service = Mutex<NIOLoopBound<SnapshotService>?>(nil)

        let second = try await GRPCServer.make(
            group: group,
            dispatcher: { eventLoop in
                let made = SnapshotService(
                    store: stateMachine.store, identity: stateMachine.identity, inboxes: inboxes,
                    durations: Histogram(first: 0.01, count: 17), version: ClusterVersion(stateMachine: stateMachine),
                    logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() }, limits: limits)
                service.withLock { $0 = NIOLoopBound(made, eventLoop: eventLoop) }
                return SnapshotDispatcher(made)
            })

        let address = try await second.bind(
            GRPCServer.Listener(address: .tcp(host: "127.0.0.1", port: 0), name: "test", security: nil))
        return SnapshotListener(
            server: second, port: try #require(address.port), service: try #require(service.withLock { $0 }),
            eventLoop: group.next())
    }

    func stop() async throws {
        await client.close()
        await server.stop()
        try await group.shutdownGracefully()
    }
}

/// A listener with one event loop.
private struct SnapshotListener {
    let server: GRPCServer
    let port: Int
    let service: NIOLoopBound<SnapshotService>
    let eventLoop: any EventLoop

    /// Waits until `count` calls have begun and the service has finished all of them.
    func waitUntilOver(_ count: UInt64) async throws {
        while await server.counters().started[0] < count { try await Task.sleep(for: .milliseconds(10)) }
        while try await eventLoop.submit({ service.value.callCount }).get() > 0 {
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}

/// Dispatches only the snapshot method.
private final class SnapshotDispatcher: RPCDispatcher {
    private static let table = RPCMethodTable([("/etcdserverpb.Maintenance/Snapshot", .serverStreaming)])
    private let service: SnapshotService

    init(_ service: SnapshotService) { self.service = service }

    var methodCount: Int { Self.table.count }
    func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? { Self.table.find(path) }
    func hasService(_ service: String) -> Bool { Self.table.hasService(service) }
    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) { call.fail(RPCStatus(.unimplemented)) }
    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? { service.open(call) }
}

/// Tests the Snapshot call against a member in this process.
@Suite(.serialized) struct SnapshotCallTests {
    @Test func givesEverythingAcknowledged() async throws {
        let member = try await Member()
        var random = PRNG(seed: 1)

        for round in 0..<5 {
            for number in 0..<20 {
                try await member.put("/r/\(round)/\(number)", bytes: random.next(in: 0..<30_000), random: &random)
            }

            let revision = member.server.stateMachine.store.currentRevision
            var bytes: [UInt8] = []
            var remaining: [UInt64] = []
            for try await part in try await member.client.snapshot(isCompressed: true) {
                #expect(part.blob.count <= 256 << 10)
                #expect(part.version == "3.7.0")
                bytes += part.blob
                remaining.append(part.remainingBytes)
            }

            #expect(remaining.last == 0)
            #expect(!remaining.dropLast().contains(0))
            #expect(bytes.count % 512 == 32)

            let target = MemoryBackend()
            let restore = try SnapshotRestore(into: target)
            try restore.append(Bytes(bytes))
            let status = try restore.finish()
            #expect(status.digest != nil)
            #expect(status.revision == revision)
            #expect(status.header.memberID == member.server.stateMachine.identity.memberID)

            let store = try Store.open(backend: target)
            #expect(store.currentRevision == revision)
            let restored = try store.makeReader().hashKV(revision: revision)
            #expect(try restored == member.server.stateMachine.store.makeReader().hashKV(revision: revision))
        }

        try await member.stop()
    }

    @Test func aClientThatDoesNotReadLosesTheImage() async throws {
        let member = try await Member()
        try await member.fill(40, bytes: 1_000_000, seed: 2)

        var limits = SnapshotCall.Limits()
        limits.stallTimeout = .milliseconds(300)
        let second = try await member.listen(limits: limits)
        let client = Member.client(port: second.port, member.group)

        // The stream reads ahead only a limited number of messages. Then it stops extending the window.
        let stalled = try await client.snapshot()
        try await second.waitUntilOver(1)

        var count = 0
        await #expect(throws: ClientError.self) {
            for try await part in stalled { count += part.blob.count }
        }
        #expect(count > 1_000_000)
        #expect(count < 40_000_000)

        // A client that reads gets the whole snapshot.
        count = 0
        for try await part in try await member.client.snapshot() { count += part.blob.count }
        #expect(count > 40_000_000)

        await client.close()
        await second.server.shutdown(gracePeriod: .seconds(1))
        try await member.stop()
    }

    @Test func callsAtTheSameTimeAreBoundedAndEachIsWhole() async throws {
        let member = try await Member()
        try await member.fill(8, bytes: 500_000, seed: 3)
        let second = try await member.listen(limits: SnapshotCall.Limits())
        let client = Member.client(port: second.port, member.group)

        let results = await withTaskGroup(of: Int?.self) { tasks in
            for _ in 0..<7 {
                tasks.addTask {
                    do {
                        var bytes = 0
                        for try await part in try await client.snapshot() { bytes += part.blob.count }
                        return bytes
                    } catch {
                        return nil
                    }
                }
            }
            return await tasks.reduce(into: [Int?]()) { $0.append($1) }
        }

        let whole = results.compactMap(\.self)
        #expect(whole.count >= 4)
        #expect(Set(whole).count == 1)

        // A cancelled call no longer counts against the limit of concurrent calls.
        for _ in 0..<6 {
            let stream = try await client.snapshot()
            for try await part in stream where !part.blob.isEmpty { break }
            stream.cancel()
            try await second.waitUntilOver(1)
        }

        var bytes = 0
        for try await part in try await client.snapshot() { bytes += part.blob.count }
        #expect(bytes == whole.first)

        await client.close()
        await second.server.shutdown(gracePeriod: .seconds(1))
        try await member.stop()
    }
}
