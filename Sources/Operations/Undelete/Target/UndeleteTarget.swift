import FoundationEssentials
import MartletBackups
package import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport

/// The running store, which may be Martlet or etcd.
package struct UndeleteTarget {
    enum Outcome {
        case written(revision: Int64)
        /// Nothing was written. These are the current values of those keys that exist.
        case refused([StoredObject])
    }

    private static let pageKeys: Int64 = 5000
    /// Each read of single keys has this many values, and the first page of a range a quarter of that.
    private static let pageValues: Int64 = 64

    let client: EtcdClient
    let registry: Registry
    let limits: TransactionLimits
    let progress: UndeleteProgress

    package init(client: EtcdClient, registry: Registry, limits: TransactionLimits, progress: UndeleteProgress) {
        self.client = client
        self.registry = registry
        self.limits = limits
        self.progress = progress
    }

    /// The create revisions of the keys with a prefix, and the revision at which they were read.
    func keys(withPrefix prefix: Bytes) async throws -> (created: [Bytes: Int64], revision: Int64) {
        var created: [Bytes: Int64] = [:]
        let revision = try await forEachKey(withPrefix: prefix, at: 0, keysOnly: true) { record in
            created[record.key] = record.createRevision
            progress.update("listing the store", done: created.count, unit: "keys")
            return true
        }
        return (created, revision)
    }

    /// Passes on the keys with a prefix until `body` returns false. Returns the revision of that state.
    ///
    /// - Parameter revision: 0 for the current one.
    @discardableResult
    func forEachKey(
        withPrefix prefix: Bytes, at revision: Int64, keysOnly: Bool = false, _ body: (KeyRecord) -> Bool
    ) async throws -> Int64 {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(prefix.array)
        request.rangeEnd = Data(KeyRange.prefixEnd(prefix.array))
        request.revision = revision
        request.keysOnly = keysOnly
        request.limit = keysOnly ? Self.pageKeys : Self.pageValues / 4

        while true {
            let page = try await client.range(request)
            if request.revision == 0 { request.revision = page.header.revision }
            guard page.kvs.allSatisfy({ body(KeyRecord($0)) }), page.more, let last = page.kvs.last else {
                return request.revision
            }

            request.key = last.key + [0]
            // etcd counts the rest of the range for each page, so small pages of small values would take quadratic
            // time.
            let bytes = page.kvs.reduce(0) { $0 + $1.value.count }
            if !keysOnly, bytes < 2 << 20 { request.limit = min(2 * request.limit, Self.pageKeys / 5) }
            if bytes > 8 << 20 { request.limit = Self.pageValues / 4 }
        }
    }

    /// The objects with a prefix that were written after a revision, and the revision at which they were read.
    func objects(withPrefix prefix: Bytes, changedAfter revision: Int64) async throws(ClientError) -> (
        objects: [StoredObject], revision: Int64
    ) {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(prefix.array)
        request.rangeEnd = Data(KeyRange.prefixEnd(prefix.array))
        request.minModRevision = revision + 1

        let response = try await client.range(request)
        return (response.kvs.map { StoredObject(KeyRecord($0), in: registry) }, response.header.revision)
    }

    /// The target's addresses that could conflict with the addresses of these objects.
    func addresses(besides objects: [StoredObject]) async throws -> AddressBook {
        var book = AddressBook()
        for prefix in AddressBook.prefixes(for: objects, in: registry) {
            try await forEachKey(withPrefix: prefix, at: 0) { record in
                book.add(StoredObject(record, in: registry))
                return true
            }
        }
        return book
    }

    /// The current values of those keys that exist.
    func read(_ keys: [Bytes]) async throws -> [Bytes: StoredObject] {
        var found: [Bytes: StoredObject] = [:]
        let count = min(limits.operationsMax, Int(Self.pageValues))
        for start in stride(from: 0, to: keys.count, by: count) {
            progress.update("reading the store", done: start, total: keys.count, unit: "keys")
            var request = Etcdserverpb_TxnRequest()
            request.success = keys[start...].prefix(count).map(Self.reading)

            do {
                for object in objects(in: try await client.txn(request)) { found[object.key] = object }
            } catch {
                guard let advice = Self.limitAdvice(for: error) else { throw error }
                throw UndeleteError.failure("\(error). \(advice)")
            }
        }
        return found
    }

    /// Writes all objects in one transaction, if each key still has this mod revision; 0 stands for a missing key.
    func write(_ written: [StoredObject], ifRevision expected: Int64) async throws(ClientError) -> Outcome {
        var request = Etcdserverpb_TxnRequest()
        for object in written {
            var compare = Etcdserverpb_Compare()
            compare.key = Data(object.key.array)
            compare.target = .mod
            compare.result = .equal
            compare.modRevision = expected
            request.compare.append(compare)

            var put = Etcdserverpb_RequestOp()
            put.requestPut.key = compare.key
            guard let value = object.value else { preconditionFailure("\(object.key) was planned without its value") }
            put.requestPut.value = Data(value.array)
            request.success.append(put)
            request.failure.append(Self.reading(object.key))
        }

        let response = try await client.txn(request)
        return response.succeeded ? .written(revision: response.header.revision) : .refused(objects(in: response))
    }

    /// Reads enough of the target's objects to judge whether its API server can read the formats of the given objects.
    func readability(of objects: [StoredObject]) async throws -> Readability {
        var readability = Readability(of: objects, in: registry)
        progress.update("checking the formats")
        for path in readability.paths where readability.wantsMore(of: path) {
            try await forEachKey(withPrefix: Bytes(utf8: registry.root + path + "/"), at: 0) { record in
                readability.add(StoredObject(record, in: registry))
                return readability.wantsMore(of: path)
            }
        }
        return readability
    }

    /// The advice for a request that exceeds a limit of the server; nil for other errors.
    static func limitAdvice(for error: ClientError) -> String? {
        if error.hasTooManyOperations { return "Name the server's limit with --max-txn-ops" }
        return error.isTooLarge ? "Name the server's limit with --max-request-bytes" : nil
    }

    func waitForControllers(_ time: GoDuration) async throws {
        progress.update("waiting for the controllers")
        try await Task.pause(for: .nanoseconds(max(0, time.nanoseconds)))
    }

    // MARK: History

    /// The oldest revision whose state can be read. The server reports it only when it refuses a watch of an older one.
    func oldestRevision(of key: Bytes) async throws -> Int64 {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.array)
        request.revision = 1

        do {
            _ = try await client.range(request)
            return 1
        } catch {
            guard error.code == .outOfRange else { throw error }
        }

        var oldest: Int64 = 1
        try await watch(from: 1) { response in
            oldest = response.compactRevision
            return oldest == 0
        }
        return oldest
    }

    /// Passes on the keys with some prefixes as they were at the first revision, and then their changes in order.
    func forEachRecord(prefixes: [Bytes], in revisions: ClosedRange<Int64>, _ body: (KeyRecord) -> Void) async throws {
        for prefix in prefixes {
            try await forEachKey(withPrefix: prefix, at: revisions.lowerBound) { record in
                body(record)
                return true
            }
        }

        guard revisions.count > 1 else { return }
        var reached = revisions.lowerBound
        try await watch(from: reached + 1) { response in
            guard response.compactRevision == 0 else {
                throw UndeleteError.failure(
                    "the store's history was compacted while it was read: try again, or use --from")
            }

            for event in response.events {
                reached = event.kv.modRevision
                guard reached <= revisions.upperBound else { return false }
                guard prefixes.contains(where: { event.kv.key.starts(with: $0.array) }) else { continue }

                var record = KeyRecord(event.kv)
                record.isChange = true
                if event.type == .delete { record.value = nil }
                body(record)
            }

            let done = Int(reached - revisions.lowerBound)
            progress.update("reading the history", done: done, total: revisions.count - 1, unit: "revisions")
            return reached < revisions.upperBound || response.fragment
        }
    }

    /// Watches all keys until `body` returns false. Every revision then has an event, which shows how far the watch is.
    /// The progress reports of older versions of etcd can overtake the events, so they cannot serve for that.
    private func watch(from revision: Int64, _ body: (Etcdserverpb_WatchResponse) throws -> Bool) async throws {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = Data([0])
        request.rangeEnd = Data([0])
        request.startRevision = revision
        request.fragment = true

        let stream = try await client.watch(request, requiresLeader: true)
        defer { stream.cancel() }

        for try await response in stream {
            if response.canceled, response.compactRevision == 0 {
                throw UndeleteError.failure(
                    "the store's history cannot be read (\(response.cancelReason)): without --from, the user must be "
                        + "allowed to read all keys")
            }
            guard try body(response) else { return }
        }
        throw UndeleteError.failure("the store closed the watch of its history")
    }

    private static func reading(_ key: Bytes) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        operation.requestRange.key = Data(key.array)
        return operation
    }

    private func objects(in response: Etcdserverpb_TxnResponse) -> [StoredObject] {
        response.responses.flatMap(\.responseRange.kvs).map { StoredObject(KeyRecord($0), in: registry) }
    }
}

extension KeyRecord {
    fileprivate init(_ record: Mvccpb_KeyValue) {
        self.init(
            key: Bytes(Array(record.key)), value: Bytes(Array(record.value)), revision: record.modRevision,
            createRevision: record.createRevision, hasLease: record.lease != 0)
    }
}
