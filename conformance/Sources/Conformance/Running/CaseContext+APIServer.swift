import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire

/// Writes in the forms of Kubernetes' API server, which never sends Put or DeleteRange. Each write is a transaction on
/// the mod revision of one key. Source: docs/internals/kubernetes-contract.md, section 2.
extension CaseContext {
    static let watchMetadata = [("hasleader", "true")]

    /// The limit of attempts for one write. No other client writes these keys, so only a broken store reaches it.
    private static let attemptsMax = 10
    private static let endlessConflict = RPCStatus(.aborted, "a write at the revision that was just read keeps failing")

    /// Reads the key, and creates or updates it. Returns the revision.
    func createOrUpdate(_ put: Etcdserverpb_PutRequest, endpoint: Int? = nil) async throws(RPCStatus) -> Int64 {
        var operation = Etcdserverpb_RequestOp()
        operation.requestPut = put

        for _ in 0..<Self.attemptsMax {
            let known = try await read(put.key, endpoint: endpoint).kvs.first?.modRevision ?? 0
            let response = try await write(operation, put.key, ifAt: known, endpoint: endpoint)
            if response.succeeded { return response.header.revision }
        }
        throw Self.endlessConflict
    }

    /// Reads the key, and deletes it if it exists. Returns the revision and the number of deleted keys.
    func deleteObject(_ key: Data, endpoint: Int? = nil) async throws(RPCStatus) -> (revision: Int64, deleted: Int64) {
        for _ in 0..<Self.attemptsMax {
            let found = try await read(key, endpoint: endpoint)
            guard let known = found.kvs.first?.modRevision else { return (found.header.revision, 0) }
            let response = try await write(.delete(key), key, ifAt: known, endpoint: endpoint)
            if response.succeeded { return (response.header.revision, 1) }
        }
        throw Self.endlessConflict
    }

    /// Deletes the keys of the case one by one. Stops at the first error.
    func deleteObjects() async {
        guard let rows = try? await list().kvs else { return }
        for row in rows where row.key.starts(with: prefix.utf8) {
            guard (try? await write(.delete(row.key), row.key, ifAt: row.modRevision)) != nil else { return }
        }
    }

    /// Runs `operation` if the key has this mod revision; 0 stands for a key that does not exist. After a conflict over
    /// an existing key, the response has its current state.
    func write(
        _ operation: Etcdserverpb_RequestOp, _ key: Data, ifAt revision: Int64, endpoint: Int? = nil
    ) async throws(RPCStatus) -> Etcdserverpb_TxnResponse {
        try await txn(Etcdserverpb_TxnRequest(operation, key, ifAt: revision), endpoint: endpoint)
    }

    /// Runs `writes` with a new lease. If a slow store lets the TTL pass before they are done, it is right to refuse
    /// them, so they run again with a longer lease.
    func withShortLease(ttl: Int64, _ writes: (Int64) async throws -> Int64) async throws -> Int64 {
        let start = ContinuousClock.now
        do {
            return try await writes(try await grant(ttl: ttl))
        } catch let status as RPCStatus where status.message == RecordingClient.noLeaseText {
            guard ContinuousClock.now - start >= .seconds(ttl) else { throw status }
            return try await withShortLease(ttl: ttl * 2, writes)
        }
    }

    private func read(_ key: Data, endpoint: Int?) async throws(RPCStatus) -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = key
        request.limit = 1
        return try await call(Method(.range), request, endpoint: endpoint)
    }
}

extension Etcdserverpb_TxnRequest {
    /// An API server's compare-and-swap.
    init(_ operation: Etcdserverpb_RequestOp, _ key: Data, ifAt revision: Int64) {
        self.init()
        compare = [.modRevision(key, equals: revision)]
        success = [operation]
        if revision != 0 { failure = [.range(key)] }
    }
}
