import Foundation
import MartletEtcdAPI
import MartletTransport
import SwiftProtobuf

// Faults that show only under concurrency, with many keys, or after a compaction. The model check must catch them.
extension Mutation {
    static let ofHistories = races + afterCompactions + longLists

    static let rangeStream = "/etcdserverpb.KV/RangeStream"
    private static let compact = "/etcdserverpb.KV/Compact"

    var needsModelCheck: Bool { Self.ofHistories.contains { $0.name == name } }

    private static let races: [Mutation] = [
        Mutation("a creation is not atomic") { $0.comparesFirst { $0.failure.isEmpty } },
        Mutation("a deletion is not atomic") { $0.comparesFirst { !$0.success[0].requestDeleteRange.key.isEmpty } },
        Mutation("two writes have one revision") { mutation in
            let newest = Memory<Int64>()
            mutation.transactions { request, forward in
                let before = newest[[]]
                var response = try await Etcdserverpb_TxnResponse(
                    serializedBytes: forward(txn, request.serializedBytes()))
                guard response.succeeded else { return response }

                // Only a write that overlaps another one gets its revision.
                if let other = newest.exchange([], response.header.revision), other != before, other % 50 == 0 {
                    response.header.revision = other
                }
                return response
            }
        },
        Mutation("a write fails now and then") { mutation in
            let counter = Counter()
            mutation.transactions { _, _ in
                if counter.strikes(every: 300) { throw RPCStatus(.unknown, "database is locked") }
                return nil
            }
        },
        Mutation("progress has an unknown watch ID") {
            $0.onWatch = {
                { response in
                    var response = response
                    if response.watchID == -1 { response.watchID = -16 }
                    return [response]
                }
            }
        },
    ]

    private static let afterCompactions: [Mutation] = [
        Mutation("deleted keys return after a compaction") { mutation in
            let compacted = mutation.noteCompactions()
            let deletions = Memory<Mvccpb_Event>()
            mutation.events {
                { response in
                    for event in response.events where event.type == .delete && event.hasPrevKv {
                        // Gets find the deletion by its key, and lists by the prefix of its resource.
                        let parts = String(decoding: event.kv.key, as: UTF8.self).split(separator: "/")
                        let resource = "/" + parts.dropLast(2).joined(separator: "/") + "/"
                        for key in [Array(event.kv.key), Array(resource.utf8)] { _ = deletions.exchange(key, event) }
                    }
                    return [response]
                }
            }
            mutation.ranges { request, response in
                guard response.kvs.isEmpty, let event = deletions[Array(request.key)] else { return }
                if event.kv.modRevision <= compacted[[]] ?? 0 { response.kvs = [event.prevKv] }
            }
        },
        Mutation("watches go deaf after a compaction") { mutation in
            let compacted = mutation.noteCompactions()
            mutation.onWatch = {
                let atStart = compacted[[]]
                return { response in [response].filter { _ in compacted[[]] == atStart } }
            }
        },
    ]

    private static let longLists: [Mutation] = [
        Mutation("a later page ignores its start key") {
            $0.requests(range, Etcdserverpb_RangeRequest.self) { request in
                guard request.key.last == 0, request.revision > 0 else { return }
                request.key = request.rangeEnd.dropLast() + "/".utf8
            }
        },
        Mutation("lists end at 500 rows") {
            $0.ranges { _, response in
                guard response.kvs.count > 500 else { return }
                response.kvs.removeLast(response.kvs.count - 500)
                response.count = 500
                response.more = false
            }
        },
        Mutation("a streamed list never has more") { $0.onListPart = { $0.more = false } },
        Mutation("a streamed list ignores its revision") {
            $0.requests(rangeStream, Etcdserverpb_RangeRequest.self) { if $0.revision < 1 << 40 { $0.revision = 0 } }
        },
    ]

    /// Handles transactions in the proxy. Those for which `handle` returns nil are passed on.
    mutating func transactions(
        _ handle: @escaping @Sendable (Etcdserverpb_TxnRequest, Forward) async throws -> Etcdserverpb_TxnResponse?
    ) {
        onCall = { method, request, forward in
            guard method == Self.txn else { return nil }
            guard let response = try await handle(.init(serializedBytes: request), forward) else { return nil }
            return try response.serializedBytes() as [UInt8]
        }
    }

    /// Evaluates the comparison of some transactions by a read, and then writes without it.
    private mutating func comparesFirst(where applies: @escaping @Sendable (Etcdserverpb_TxnRequest) -> Bool) {
        transactions { request, forward in
            guard applies(request) else { return nil }

            var read = Etcdserverpb_RangeRequest()
            read.key = request.compare[0].key
            let found = try await Etcdserverpb_RangeResponse(
                serializedBytes: forward(Self.range, read.serializedBytes()))
            guard found.kvs.first?.modRevision ?? 0 == request.compare[0].modRevision else { return nil }

            var blind = request
            blind.compare = []
            return try await Etcdserverpb_TxnResponse(serializedBytes: forward(Self.txn, blind.serializedBytes()))
        }
    }

    /// Returns a memory that has the last compacted revision under the empty key.
    private mutating func noteCompactions() -> Memory<Int64> {
        let compacted = Memory<Int64>()
        requests(Self.compact, Etcdserverpb_CompactionRequest.self) { _ = compacted.exchange([], $0.revision) }
        return compacted
    }
}
