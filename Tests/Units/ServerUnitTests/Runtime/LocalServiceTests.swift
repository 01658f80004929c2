import Foundation
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SwiftProtobuf
import Testing

@testable import MartletServer

/// Tests services with a dispatcher that the test controls, for orders of events that a real cluster rarely has.
@Suite struct LocalServiceTests {
    private final class Dispatcher: RPCDispatcher {
        private let table = RPCMethodTable([
            ("/v3lockpb.Lock/Lock", .unary), ("/etcdserverpb.KV/Txn", .unary), ("/etcdserverpb.KV/Range", .unary),
        ])
        private let handle: (Dispatcher, RPCCall, UnsafeRawBufferPointer) -> Void

        init(_ handle: @escaping (Dispatcher, RPCCall, UnsafeRawBufferPointer) -> Void) { self.handle = handle }

        var methodCount: Int { table.count }
        func resolve(path: UnsafeRawBufferPointer) -> RPCMethod? { table.find(path) }
        func hasService(_ service: String) -> Bool { table.hasService(service) }
        func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) { handle(self, call, message) }
        func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? { nil }

        /// Calls the first method. `status` receives the outcome.
        func call(_ request: [UInt8], on loop: any EventLoop, status: NIOLockedValueBox<RPCStatus?>) -> LocalCall {
            var pending: LocalCall?
            let method = RPCMethod(index: 0, kind: .unary)
            let call = LocalCall(method, to: self, eventLoop: loop, metadata: [], connection: nil) {
                while let part = pending?.next() {
                    if case .end(let end) = part { status.withLockedValue { $0 = end } }
                }
            }

            pending = call
            call.begin { () throws(RPCStatus) -> Bytes? in Bytes(request) }
            return call
        }
    }

    /// The lock's key is created at revision 5. After a compaction at revision 9, no older key is left. By then the
    /// lock's key is missing (0), unchanged (5) or created again (8).
    @Test("A lock is granted only while its key is the one that entered", arguments: [0, 5, 8] as [Int64])
    func lockNeedsItsKey(createdAt revision: Int64) async throws {
        let lock: [UInt8] = try V3lockpb_LockRequest.with { $0.lease = 1 }.serializedBytes()

        var txn = Etcdserverpb_TxnResponse()
        txn.succeeded = true
        txn.header.revision = 5
        let entered: [UInt8] = try txn.serializedBytes()

        var range = Etcdserverpb_RangeResponse()
        range.header.revision = 9
        if revision > 0 {
            var row = Mvccpb_KeyValue()
            row.key = Data("/1".utf8)
            row.createRevision = revision
            range.kvs = [row]
            range.count = 1
        }
        let keys: [UInt8] = try range.serializedBytes()

        let status = NIOLockedValueBox<RPCStatus?>(nil)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        loop.execute {
            let dispatcher = Dispatcher { dispatcher, call, message in
                let contest = Contest(lines: WaitingLines(), user: nil)
                if call.method.index == 0 {
                    return LockService(dispatcher: dispatcher).lock(call, message, in: contest)
                }
                if call.method.index == 1 { return call.reply(entered) }
                guard let read = try? Etcdserverpb_RangeRequest(serializedBytes: [UInt8](message)), read.revision == 0
                else { return call.fail(RPCStatus(.outOfRange, "compacted")) }
                call.reply(keys)
            }
            _ = dispatcher.call(lock, on: loop, status: status)
        }

        try await eventually("the call ends") { status.withLockedValue { $0 != nil } }
        let expected = revision == 5 ? RPCStatus.ok : RPCStatus(.unknown, "mutex: session is expired")
        #expect(status.withLockedValue { $0 } == expected)
    }

    @Test("Cancelled calls take no place among the passwords that wait, and are not hashed")
    func cancelledPasswords() async throws {
        let status = NIOLockedValueBox<RPCStatus?>(nil)
        let hashes = NIOLockedValueBox(0)
        let loop = MultiThreadedEventLoopGroup.singleton.next()

        loop.execute {
            let queue = PasswordQueue()
            let dispatcher = Dispatcher { _, call, _ in
                queue.run(for: call, { hashes.withLockedValue { $0 += 1 } }, then: { _ in call.reply([UInt8]()) })
            }
            for _ in 0..<2000 { dispatcher.call([], on: loop, status: status).cancel() }
            _ = dispatcher.call([], on: loop, status: status)
        }

        try await eventually("the last call ends") { status.withLockedValue { $0 != nil } }
        #expect(status.withLockedValue { $0 } == RPCStatus.ok)
        #expect(hashes.withLockedValue { $0 } <= System.coreCount + 1)
    }
}
