import FoundationEssentials
import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore

/// Read-only checks of a store between the cases. They use only requests that an API server sends.
enum StoreChecks {
    /// kine writes the first key when it starts. The others are the API server's compaction key, which a case leaves
    /// behind, and the name under which kine stores it.
    private static let ownKeys: Set = ["/registry/health", "compact_rev_key", "compact_rev_key_apiserver"]

    /// The key ranges to search for foreign keys. The last range covers all keys, but kine returns nothing for it, and
    /// other stores support only prefixes.
    private static let ranges: [(key: [UInt8], end: [UInt8])] = [
        (Array("/registry/".utf8), prefixEnd("/registry/")), (Array("/".utf8), prefixEnd("/")),
        ([1], Array("\u{10ffff}".utf8)),
        ([0], [0]),
    ]

    /// The free space that a store needs below its quota. No case writes more than half of it to a server that the
    /// suite has not started.
    private static let freeBytesMin: Int64 = 64 << 20
    static let nearlyFull = "the store is less than 64 MiB below its quota, so further cases could fill it"

    /// Returns whether a key is neither from the store itself, nor under a case's prefix, `conformance/RUN/NUMBER/`.
    static func isForeign(_ key: Data) -> Bool {
        let name = String(decoding: key, as: UTF8.self)
        return !ownKeys.contains(name) && name.prefixMatch(of: #//?conformance/[0-9a-z]{1,7}/[0-9]+//#) == nil
    }

    /// The reason why the store cannot count as private; nil if it has no foreign key.
    static func foreignKeys(in target: Target) async -> String? {
        do {
            // By mistake, the endpoints may belong to different stores.
            for endpoint in target.endpoints.indices {
                for range in ranges {
                    let key = try await firstForeignKey(from: range.key, to: range.end, target, endpoint: endpoint)
                    guard let key else { continue }
                    return "the store has keys that the suite has not written, such as \(Value.readable(Array(key)))"
                }
            }
            return nil
        } catch {
            return "the suite cannot check that the store has no foreign keys (\(error))"
        }
    }

    /// Returns whether the next case could fill the store, which would stop all its clients' writes. Servers report
    /// their quota since version 3.6.
    static func isNearlyFull(_ target: Target) async -> Bool {
        for endpoint in target.endpoints.indices {
            let status: Etcdserverpb_StatusResponse? = try? await target.call(
                Method(.status), Etcdserverpb_StatusRequest(), endpoint: endpoint)
            guard let status, status.dbSizeQuota > 0 else { continue }
            if status.dbSize > status.dbSizeQuota - freeBytesMin { return true }
        }
        return false
    }

    /// Waits until each endpoint responds to a read, even if with an error. Returns the problem if one does not.
    static func outage(of target: Target, unless hasCrashed: () -> Bool) async -> String? {
        let limit = max(Patience.minimumWait / 2, .seconds(2))
        let deadline = ContinuousClock.now + limit
        var request = Etcdserverpb_RangeRequest()
        request.key = Data("/registry/health".utf8)

        for (number, endpoint) in target.endpoints.enumerated() {
            while !Task.isCancelled, !hasCrashed() {
                do throws(RPCStatus) {
                    let _: Etcdserverpb_RangeResponse = try await target.call(
                        Method(.range), request, endpoint: number, timeout: TimeAmount(limit))
                    break
                } catch {
                    guard error.isOutage else { break }
                    if ContinuousClock.now >= deadline { return "\(endpoint) does not respond: \(error)" }
                }
                try? await Task.sleep(for: .milliseconds(100))
            }
        }
        return nil
    }

    private static func firstForeignKey(
        from start: [UInt8], to end: [UInt8], _ target: Target, endpoint: Int
    ) async throws -> Data? {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(start)
        request.rangeEnd = Data(end)
        request.limit = 20

        // Only an empty page is the end, because a broken store may get `more` and `count` wrong.
        while true {
            let page: Etcdserverpb_RangeResponse = try await target.call(Method(.range), request, endpoint: endpoint)
            let keys = page.kvs.map(\.key)
            if let foreign = keys.first(where: isForeign) { return foreign }

            guard let last = keys.last else { return nil }
            if last.lexicographicallyPrecedes(request.key) {
                // kine lists its copy of the compaction key under the shorter name, which precedes the page's start.
                guard keys.count < request.limit else { throw SuiteError("its pages do not advance") }
                return nil
            }
            request.key = last + [0]
        }
    }
}

extension RPCStatus {
    /// True if the server could not be reached, or did not respond in time. etcd reports some of its own
    /// timeouts with the code UNKNOWN.
    var isOutage: Bool { code == .unavailable || code == .deadlineExceeded || message == "context deadline exceeded" }
}
