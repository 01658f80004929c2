package import Foundation
package import MartletClient
package import MartletEtcdAPI
import MartletTransport

/// Requests in the form of Kubernetes' requests, and short forms for tests.
extension EtcdClient {
    @discardableResult
    package func put(_ key: String, _ value: Data, lease: Int64 = 0) async throws -> Int64 {
        var request = Etcdserverpb_PutRequest()
        request.key = Data(key.utf8)
        request.value = value
        request.lease = lease
        return try await put(request).header.revision
    }

    @discardableResult
    package func put(_ key: String, _ value: String) async throws -> Int64 { try await put(key, Data(value.utf8)) }

    @discardableResult
    package func delete(_ key: String) async throws -> Int64 {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = Data(key.utf8)
        return try await deleteRange(request).header.revision
    }

    package func get(_ key: String, revision: Int64 = 0) async throws -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.utf8)
        request.revision = revision
        return try await range(request)
    }

    /// Reads the keys from `start` (by default the prefix) to the end of the prefix.
    package func list(
        _ prefix: String, from start: Data? = nil, limit: Int64 = 0, revision: Int64 = 0, countOnly: Bool = false
    ) async throws -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = start ?? Data(prefix.utf8)
        request.rangeEnd = Self.prefixEnd(prefix)
        request.limit = limit
        request.revision = revision
        request.countOnly = countOnly
        return try await range(request)
    }

    package func compact(_ revision: Int64, isPhysical: Bool = false) async throws {
        var request = Etcdserverpb_CompactionRequest()
        request.revision = revision
        request.physical = isPhysical
        _ = try await compact(request)
    }

    /// Kubernetes' OptimisticPut: writes the key if its mod revision is `expected`; 0 stands for a missing key.
    package func optimisticPut(
        _ key: String, _ value: Data, expected: Int64, getOnFailure: Bool
    ) async throws -> Etcdserverpb_TxnResponse {
        var request = Etcdserverpb_TxnRequest()
        request.compare = [Self.modCompare(key, expected)]

        var put = Etcdserverpb_RequestOp()
        put.requestPut.key = Data(key.utf8)
        put.requestPut.value = value
        request.success = [put]
        if getOnFailure { request.failure = [Self.getOperation(key)] }

        return try await txn(request)
    }

    /// Kubernetes' OptimisticDelete: deletes the key if its mod revision is `expected`.
    package func optimisticDelete(_ key: String, expected: Int64) async throws -> Etcdserverpb_TxnResponse {
        var request = Etcdserverpb_TxnRequest()
        request.compare = [Self.modCompare(key, expected)]

        var delete = Etcdserverpb_RequestOp()
        delete.requestDeleteRange.key = Data(key.utf8)
        request.success = [delete]
        request.failure = [Self.getOperation(key)]

        return try await txn(request)
    }

    private static func modCompare(_ key: String, _ revision: Int64) -> Etcdserverpb_Compare {
        var compare = Etcdserverpb_Compare()
        compare.key = Data(key.utf8)
        compare.target = .mod
        compare.result = .equal
        compare.modRevision = revision
        return compare
    }

    private static func getOperation(_ key: String) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        operation.requestRange.key = Data(key.utf8)
        return operation
    }

    /// Writes many keys with the same value, up to 100 in each transaction. Returns the last revision.
    @discardableResult
    package func fill(_ prefix: String, count: Int, value: Data) async throws -> Int64 {
        var revision: Int64 = 0

        // The size keeps a transaction below the limits for operations and bytes.
        let batch = max(1, min(100, (1 << 20) / max(value.count, 1)))
        for start in stride(from: 0, to: count, by: batch) {
            var request = Etcdserverpb_TxnRequest()
            for number in start..<min(start + batch, count) {
                var put = Etcdserverpb_RequestOp()
                put.requestPut.key = Data((prefix + String(number + 1_000_000)).utf8)
                put.requestPut.value = value
                request.success.append(put)
            }
            revision = try await txn(request).header.revision
        }

        return revision
    }

    package static func prefixEnd(_ prefix: String) -> Data {
        var end = Data(prefix.utf8)
        end[end.count - 1] += 1
        return end
    }

    /// A watch of a prefix, in the form of Kubernetes' watches.
    package static func watchRequest(_ prefix: String, from revision: Int64, id: Int64 = 0)
        -> Etcdserverpb_WatchCreateRequest
    {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = Data(prefix.utf8)
        request.rangeEnd = prefixEnd(prefix)
        request.startRevision = revision
        request.prevKv = true
        request.progressNotify = true
        request.watchID = id
        return request
    }
}

/// The error that `body` throws; nil if it succeeds.
package func failure(isolation: isolated (any Actor)? = #isolation, of body: () async throws -> Void) async
    -> ClientError?
{
    do {
        try await body()
    } catch {
        return error as? ClientError ?? ClientError(.unknown, "\(error)")
    }
    return nil
}

/// Repeats `condition` until it holds. Throws after `limit`.
package func eventually(
    _ what: String, within limit: Duration = .seconds(60), isolation: isolated (any Actor)? = #isolation,
    _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + limit
    while !(try await condition()) {
        if ContinuousClock.now > deadline { throw TestFailure("not within \(limit): \(what)") }
        try await Task.sleep(for: .milliseconds(10))
    }
}
