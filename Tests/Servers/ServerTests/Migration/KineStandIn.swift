import Foundation
import MartletEtcdAPI
import MartletTransport
import NIOCore
import NIOPosix
import SwiftProtobuf
import Synchronization

/// Responds to ranges as the releases of kine do, which differ from etcd and from each other.
final class KineStandIn: Sendable {
    enum Release: CaseIterable {
        /// Up to 0.11.4: lists below a prefix in revision order, and continues after the start key's revision.
        case byRevision
        /// Up to 0.13: lists below a prefix, and leaves out the start key.
        case afterKey
        /// From 0.16.3, on MySQL: lists any range of ASCII names.
        case anyRange
        /// From 0.16.3, on a PostgreSQL database with the locale en_US: compares the letters and digits of names first.
        case byLocale
    }

    let release: Release
    let rows: [Mvccpb_KeyValue]
    let revision: Atomic<Int64>

    init(_ release: Release, rows: [Mvccpb_KeyValue], revision: Int64) {
        self.release = release
        self.rows = rows
        self.revision = Atomic(revision)
    }

    /// Serves on loopback while `body` runs, which gets the endpoint.
    func serving(_ body: (String) async throws -> Void) async throws {
        let server = try await GRPCServer.make(
            group: MultiThreadedEventLoopGroup.singleton, configuration: MartletTransport.ServerConfiguration(),
            dispatcher: { _ in Dispatcher(self) })
        let address = try await server.bind(.init(address: .tcp(host: "127.0.0.1", port: 0)))

        var failure: (any Error)?
        do {
            try await body("http://127.0.0.1:\(address.port ?? 0)")
        } catch {
            failure = error
        }

        await server.shutdown(gracePeriod: .milliseconds(0))
        if let failure { throw failure }
    }

    private func matches(_ request: Etcdserverpb_RangeRequest) -> [Mvccpb_KeyValue]? {
        let start = request.key
        let end = request.rangeEnd
        guard let last = end.last else { return rows.filter { $0.key == start } }

        let ordered = rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        var prefix = Array(end.dropLast()) + [last - 1]
        if prefix.last != UInt8(ascii: "/") { prefix.append(UInt8(ascii: "/")) }

        switch release {
        case .byRevision:
            let after = rows.first { $0.key == start }?.modRevision ?? 0
            return rows.filter { $0.key.starts(with: prefix) && $0.modRevision > after }
                .sorted { $0.modRevision < $1.modRevision }
        case .afterKey: return ordered.filter { $0.key.starts(with: prefix) && start.lexicographicallyPrecedes($0.key) }
        case .anyRange:
            guard end.allSatisfy({ $0 < 128 }) else { return nil }
            return ordered.filter { !$0.key.lexicographicallyPrecedes(start) && $0.key.lexicographicallyPrecedes(end) }
        case .byLocale:
            func rank(_ name: Data) -> String {
                let text = String(decoding: name, as: UTF8.self)
                return text.filter { $0.isASCII && ($0.isLetter || $0.isNumber) } + " " + text
            }
            return rows.filter { rank($0.key) >= rank(start) && rank($0.key) < rank(end) }
                .sorted { rank($0.key) < rank($1.key) }
        }
    }

    private func respond(_ request: Etcdserverpb_RangeRequest) -> Etcdserverpb_RangeResponse? {
        guard let found = matches(request) else { return nil }

        var response = Etcdserverpb_RangeResponse()
        response.header.revision = revision.load(ordering: .relaxed)
        response.count = Int64(found.count)
        if request.countOnly { return response }

        response.kvs = Array(found.prefix(request.limit > 0 ? Int(request.limit) : found.count))
        response.more = response.kvs.count < found.count

        for place in response.kvs.indices
        where [.anyRange, .byLocale].contains(release)
            && response.kvs[place].key == Data("compact_rev_key_apiserver".utf8)
        {
            let parts = String(decoding: response.kvs[place].value, as: UTF8.self).split(separator: "|")
            response.kvs[place].key = Data("compact_rev_key".utf8)
            response.kvs[place].version = Int64(parts[0]) ?? 0
            response.kvs[place].value = Data(parts[1].utf8)
        }
        return response
    }

    private final class Dispatcher: RPCDispatcher {
        private static let table = RPCMethodTable([(path: "/etcdserverpb.KV/Range", kind: RPCKind.unary)])
        private let kine: KineStandIn

        init(_ kine: KineStandIn) { self.kine = kine }

        var methodCount: Int { Self.table.count }
        func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? { Self.table.find(path) }
        func hasService(_ service: String) -> Bool { Self.table.hasService(service) }
        func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? { nil }

        func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {
            guard let request = try? Etcdserverpb_RangeRequest(serializedBytes: [UInt8](message)),
                let bytes: [UInt8] = try? kine.respond(request)?.serializedBytes()
            else { return call.fail(RPCStatus(.unknown, "Illegal mix of collations")) }
            call.reply(bytes)
        }
    }
}
