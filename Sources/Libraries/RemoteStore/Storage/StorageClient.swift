import FoundationEssentials
package import MartletClient
package import MartletEtcdAPI
import MartletTransport

/// The requests that the store sends. They have the same form as those of the Kubernetes API server. Source:
/// docs/internals/kubernetes-contract.md, section 2.
package struct StorageClient: Sendable {
    /// A stored record.
    package struct Record: Sendable {
        package let keyBytes: [UInt8]
        package let value: [UInt8]
        package let createRevision: Int64
        package let modRevision: Int64

        package var key: String { String(decoding: keyBytes, as: UTF8.self) }
    }

    /// The response to a range request.
    package struct Page: Sendable {
        package let records: [Record]
        /// Number of keys in the range, without regard to the limit.
        package let count: Int64
        /// The store's revision at the time of the response.
        package let revision: Int64
    }

    /// The result of a conditional write.
    package enum Outcome: Sendable {
        /// The write succeeded with this revision.
        case done(revision: Int64)
        /// The condition failed. The key has this record; nil if it does not exist.
        case differs(Record?, revision: Int64)
    }

    package let client: EtcdClient

    package init(_ client: EtcdClient) { self.client = client }

    /// The record at a key, and the store's revision.
    package func get(
        _ key: String, isSerializable: Bool = false, revision: Int64 = 0
    ) async throws(ObjectStoreError) -> (record: Record?, revision: Int64) {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.utf8)
        request.limit = 1
        request.serializable = isSerializable
        request.revision = revision

        let response = try await range(request, key: key)
        return (response.records.first, response.revision)
    }

    /// The records from `start` (or `prefix` itself) to the prefix's end, in order of keys.
    package func page(
        _ prefix: String, from start: [UInt8]? = nil, limit: Int = 0, revision: Int64 = 0, isSerializable: Bool = false,
        keysOnly: Bool = false
    ) async throws(ObjectStoreError) -> Page {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(start ?? Array(prefix.utf8))
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(prefix.utf8)))
        request.limit = Int64(limit)
        request.revision = revision
        request.serializable = isSerializable
        request.keysOnly = keysOnly
        return try await range(request, key: prefix)
    }

    /// Calls `body` for each record with a prefix, in order of keys. The pages may belong to different revisions.
    func forEach(_ prefix: String, keysOnly: Bool = false, _ body: (Record) -> Void) async throws(ObjectStoreError) {
        var start: [UInt8]?
        while true {
            let page = try await page(prefix, from: start, limit: keysOnly ? 5000 : 200, keysOnly: keysOnly)
            page.records.forEach(body)

            guard page.count > page.records.count, let last = page.records.last else { return }
            start = last.keyBytes + [0]
        }
    }

    /// The prefixes that have keys, found with one request.
    func occupied(_ prefixes: [String]) async throws(ObjectStoreError) -> [String] {
        var request = Etcdserverpb_TxnRequest()
        request.success = prefixes.map { prefix in
            var operation = Etcdserverpb_RequestOp()
            operation.requestRange.key = Data(prefix.utf8)
            operation.requestRange.rangeEnd = Data(KeyRange.prefixEnd(Array(prefix.utf8)))
            operation.requestRange.countOnly = true
            return operation
        }

        do throws(ClientError) {
            let responses = try await client.txn(request).responses
            return zip(prefixes, responses).filter { $0.1.responseRange.count > 0 }.map(\.0)
        } catch {
            throw ObjectStoreError(error)
        }
    }

    /// The number of keys with a prefix.
    package func count(_ prefix: String) async throws(ObjectStoreError) -> Int64 {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(prefix.utf8)
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(prefix.utf8)))
        request.countOnly = true
        return try await range(request, key: prefix).count
    }

    /// Writes a key if its mod revision is `expected`; 0 stands for a key that does not exist.
    package func put(
        _ key: String, _ value: [UInt8], expected: Int64, lease: Int64 = 0
    ) async throws(ObjectStoreError) -> Outcome {
        var operation = Etcdserverpb_RequestOp()
        operation.requestPut.key = Data(key.utf8)
        operation.requestPut.value = Data(value)
        operation.requestPut.lease = lease
        return try await write(operation, key, expected: expected)
    }

    /// Deletes a key if its mod revision is `expected`.
    package func delete(_ key: String, expected: Int64) async throws(ObjectStoreError) -> Outcome {
        var operation = Etcdserverpb_RequestOp()
        operation.requestDeleteRange.key = Data(key.utf8)
        return try await write(operation, key, expected: expected)
    }

    /// Grants a lease with this time to live.
    package func grantLease(seconds: Int64) async throws(ObjectStoreError) -> Int64 {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = seconds
        do throws(ClientError) { return try await client.leaseGrant(request).id } catch {
            throw ObjectStoreError(error)
        }
    }

    /// The transaction that runs `operation` if the key's mod revision is `expected`, and else reads the key.
    package static func request(
        _ operation: Etcdserverpb_RequestOp, _ key: String, expected: Int64
    ) -> Etcdserverpb_TxnRequest {
        var compare = Etcdserverpb_Compare()
        compare.key = Data(key.utf8)
        compare.target = .mod
        compare.result = .equal
        compare.modRevision = expected

        var request = Etcdserverpb_TxnRequest()
        request.compare = [compare]
        request.success = [operation]

        var read = Etcdserverpb_RequestOp()
        read.requestRange.key = Data(key.utf8)
        request.failure = [read]
        return request
    }

    private func write(
        _ operation: Etcdserverpb_RequestOp, _ key: String, expected: Int64
    ) async throws(ObjectStoreError) -> Outcome {
        let request = Self.request(operation, key, expected: expected)
        let response: Etcdserverpb_TxnResponse
        do throws(ClientError) { response = try await client.txn(request) } catch {
            throw ObjectStoreError(error, key: key)
        }

        if response.succeeded { return .done(revision: response.header.revision) }
        let record = response.responses.first?.responseRange.kvs.first.map { Record($0) }
        return .differs(record, revision: response.header.revision)
    }

    private func range(
        _ request: Etcdserverpb_RangeRequest, key: String
    ) async throws(ObjectStoreError) -> Page {
        do throws(ClientError) {
            let response = try await client.range(request)
            return Page(
                records: response.kvs.map { Record($0) }, count: response.count, revision: response.header.revision)
        } catch {
            throw ObjectStoreError(error, key: key)
        }
    }
}

extension StorageClient.Record {
    init(_ record: Mvccpb_KeyValue) {
        keyBytes = Array(record.key)
        value = Array(record.value)
        createRevision = record.createRevision
        modRevision = record.modRevision
    }
}
