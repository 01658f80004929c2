import Foundation
import MartletEtcdAPI
import MartletTransport
import SwiftProtobuf

@testable import MartletConformance

// Faults of stores that put an API server's requests on top of a database. Most were bugs of kine or k8s-dqlite.
extension Mutation {
    static let ofDatabases = storedValues + keyMatching + history

    /// The mutations that an API server does not notice, by the reason. The area `kubernetes` must catch all others.
    static let unnoticed: [String: [String]] = [
        "never sends this request": [
            "sort ignored", "revision bounds ignored", "put done twice", "put acknowledged and not done, now and then",
            "prev_kv left out of puts", "prev_kv in puts unasked", "lease of a put ignored", "deleted one too many",
            "prev_kvs left out of deletes", "one compare of several ignored", "transaction done in parts",
            "filters ignored", "chosen watch ids ignored", "TTL one too long", "unknown lease alive",
            "keep-alive returns TTL 0", "revoke acknowledged and not done", "hash differs from call to call",
            "health always unknown", "member list empty",
        ],
        "does not read this field": [
            "version always 1", "create revision is mod revision", "lease left out of rows", "keys_only with values",
            "no leader in status",
        ],
        "recognises errors by their text": ["wrong error code", "every error UNKNOWN"],
        "handles events one by one": ["a revision split over two responses"],
        "accepts any semantic version": ["version with a suffix"],
    ]

    /// The reason why an API server does not notice this mutation; nil if it does.
    var whyUnnoticed: String? { Self.unnoticed.first { $0.value.contains(name) }?.key }

    private static let storedValues: [Mutation] = [
        Mutation("values pass through a text column") { $0.puts { $0.value = Data(text($0.value).utf8) } },
        Mutation("values are cut at 64 KB") { $0.puts { $0.value = $0.value.prefix(65_535) } },
        Mutation("keys are cut at 255 bytes") { $0.puts { $0.key = $0.key.prefix(255) } },
        Mutation("an updated key keeps its old lease") { mutation in
            let leases = Memory<Int64>()
            mutation.puts { put in
                put.lease = leases[Array(put.key)] ?? put.lease
                _ = leases.exchange(Array(put.key), put.lease)
            }
        },
        Mutation("keys with a lease never expire") { $0.puts { $0.lease = 0 } },
        Mutation("the compaction key loses its value") {
            $0.puts { if text($0.key) == "compact_rev_key" { $0.value = Data() } }
        },
    ]

    private static let keyMatching: [Mutation] = [
        Mutation("keys are sorted by a locale") {
            $0.ranges { _, response in response.kvs.sort { collated($0.key) < collated($1.key) } }
        },
        Mutation("an underscore in a key is a wildcard") { $0.getsByPattern { $0.replacing("_", with: ".") } },
        Mutation("a percent sign in a key is a wildcard") { $0.getsByPattern { $0.replacing("%", with: ".*") } },
        Mutation("a get ignores the case of letters") { $0.getsByPattern { "(?i)" + $0 } },
        Mutation("a get of a missing key returns a longer key") { $0.getsByPattern { $0 + ".*" } },
        Mutation("a list ignores the slash after its prefix") {
            $0.requests(range, Etcdserverpb_RangeRequest.self) { request in
                if !request.rangeEnd.isEmpty, text(request.key).hasSuffix("/") { request.key.removeLast() }
            }
        },
        Mutation("a watch of one key acts on its prefix") {
            $0.requests("/etcdserverpb.Watch/Watch", Etcdserverpb_WatchRequest.self) { request in
                guard case .createRequest(let create)? = request.requestUnion, create.rangeEnd.isEmpty else { return }
                request.createRequest.rangeEnd = Data(prefixEnd(text(create.key)))
            }
        },
    ]

    private static let history: [Mutation] = [
        Mutation("a later page has today's count") {
            $0.onRange = { request, response, read in
                guard request.revision > 0 else { return }
                var current = request
                current.revision = 0
                response.count = try await read(current).count
            }
        },
        Mutation("an empty list of the past has today's keys") {
            $0.onRange = { request, response, read in
                guard request.revision > 0, response.kvs.isEmpty else { return }
                var current = request
                current.revision = 0
                response = try await read(current)
            }
        },
        Mutation("an empty list has no revision") {
            $0.ranges { request, response in
                if !request.rangeEnd.isEmpty, response.count == 0 { response.header.revision = 0 }
            }
        },
        Mutation("a deletion at the compacted revision is dropped") { mutation in
            let compacted = Memory<Int64>()
            mutation.requests("/etcdserverpb.KV/Compact", Etcdserverpb_CompactionRequest.self) {
                _ = compacted.exchange([], $0.revision)
            }
            mutation.events {
                { response in
                    var response = response
                    response.events.removeAll { $0.type == .delete && $0.kv.modRevision == compacted[[]] }
                    return response.events.isEmpty ? [] : [response]
                }
            }
        },
        Mutation("progress has revision 0") {
            $0.onWatch = {
                { response in
                    var response = response
                    if response.watchID == -1 { response.header.revision = 0 }
                    return [response]
                }
            }
        },
    ]

    private static func text(_ bytes: Data) -> String { String(decoding: bytes, as: UTF8.self) }

    /// Most locales ignore punctuation and case in the first pass of a comparison.
    private static func collated(_ key: Data) -> String { text(key).lowercased().filter { $0.isLetter || $0.isNumber } }

    /// Changes the put of an API server's transaction.
    private mutating func puts(_ change: @escaping @Sendable (inout Etcdserverpb_PutRequest) -> Void) {
        requests(Self.txn, Etcdserverpb_TxnRequest.self) { txn in
            if case .requestPut? = txn.success.first?.request { change(&txn.success[0].requestPut) }
        }
    }

    /// Lets a get of a missing key return a neighbour that matches a regular expression, which is made from the key.
    private mutating func getsByPattern(_ pattern: @escaping @Sendable (String) -> String) {
        onRange = { request, response, read in
            guard request.rangeEnd.isEmpty, response.kvs.isEmpty else { return }
            guard let slash = request.key.lastIndex(of: UInt8(ascii: "/")) else { return }

            var neighbours = Etcdserverpb_RangeRequest()
            neighbours.key = request.key[...slash]
            neighbours.rangeEnd = Data(prefixEnd(Self.text(neighbours.key)))
            let rows = try await read(neighbours).kvs

            let regex = try Regex(pattern(NSRegularExpression.escapedPattern(for: Self.text(request.key))))
            response.kvs = Array(rows.filter { Self.text($0.key).wholeMatch(of: regex) != nil }.prefix(1))
        }
    }
}
