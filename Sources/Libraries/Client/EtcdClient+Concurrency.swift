import FoundationEssentials
package import MartletEtcdAPI
import MartletTransport
import MartletWire
import SwiftProtobuf

/// Locks and elections. All throw `ClientError` with the server's code and text.
extension EtcdClient {
    package typealias ObserveStream = TypedStream<V3electionpb_LeaderRequest, V3electionpb_LeaderResponse>

    /// Streams the current leader of an election and its value, and then every change of either.
    package func observe(_ request: V3electionpb_LeaderRequest) async throws(ClientError) -> ObserveStream {
        let stream: ObserveStream = try await stream(.electionObserve)
        try await stream.send(request)
        stream.finish()
        return stream
    }

    /// Creates the lease's key under `name/`, and waits until that key is the oldest. The caller then holds the lock or
    /// leads the election. Temporary errors are retried until the task is cancelled.
    ///
    /// Like etcdctl, this avoids the calls Lock and Campaign. They cannot be repeated at another member: the first
    /// member deletes the key when it notices the broken call, even if the second has granted the lock by then.
    ///
    /// - Returns: the key's record at a revision at which it was the oldest; nil if the key was deleted before.
    package func acquire(_ name: String, value: String, lease: Int64) async throws -> Etcdserverpb_RangeResponse? {
        var own = Etcdserverpb_RangeRequest()
        own.key = Data("\(name)/\(String(lease, radix: 16))".utf8)

        var older = Etcdserverpb_RangeRequest()
        older.key = Data("\(name)/".utf8)
        older.rangeEnd = Data("\(name)0".utf8)
        older.sortTarget = .create
        older.sortOrder = .descend
        older.limit = 1

        let entry = try await retrying { try await create(own.key, value: value, lease: lease, reading: [own, older]) }
        let reads = entry.responses.suffix(2).map(\.responseRange)
        guard var first = reads.first, let created = first.kvs.first?.createRevision else { return nil }
        first.header = entry.header

        let isOnlyContender = reads.last?.count == 1
        if isOnlyContender { return first }

        // Each contender waits only for its direct predecessor, so a deletion wakes one waiter.
        older.maxCreateRevision = created - 1
        return try await retrying {
            while true {
                let predecessors = try await range(older)
                let record = try await range(own)
                guard record.kvs.first?.createRevision == created else { return nil }
                guard let previous = predecessors.kvs.first else { return record }
                try await waitForDeletion(of: previous.key, after: predecessors.header.revision)
            }
        }
    }

    /// Returns when the key that `acquire` has returned is gone, whoever deleted it.
    package func waitForLoss(of record: Mvccpb_KeyValue) async throws {
        var own = Etcdserverpb_RangeRequest()
        own.key = record.key
        try await retrying {
            while case let now = try await range(own), now.kvs.first?.createRevision == record.createRevision {
                try await waitForDeletion(of: record.key, after: now.header.revision)
            }
        }
    }

    /// Creates a key unless it exists, and then reads ranges in the same transaction.
    private func create(
        _ key: Data, value: String, lease: Int64, reading ranges: [Etcdserverpb_RangeRequest]
    ) async throws -> Etcdserverpb_TxnResponse {
        var isMissing = Etcdserverpb_Compare()
        isMissing.key = key
        isMissing.target = .create
        isMissing.createRevision = 0

        var put = Etcdserverpb_PutRequest()
        put.key = key
        put.value = Data(value.utf8)
        put.lease = lease

        var request = Etcdserverpb_TxnRequest()
        request.compare = [isMissing]
        request.failure = ranges.map { range in Etcdserverpb_RequestOp.with { $0.requestRange = range } }
        request.success = [Etcdserverpb_RequestOp.with { $0.requestPut = put }] + request.failure
        return try await txn(request)
    }

    /// Waits until `key` is deleted. Throws UNAVAILABLE if the watch ends first for any reason, so that the caller
    /// retries. If the error is permanent, the reads of the retry report it.
    private func waitForDeletion(of key: Data, after revision: Int64) async throws {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = key
        request.startRevision = revision + 1
        request.filters = [.noput]

        let stream = try await watch(request, requiresLeader: true)
        defer { stream.cancel() }

        var responses = stream.makeAsyncIterator()
        while let response = try? await responses.nextMessage(), !response.canceled {
            if !response.events.isEmpty { return }
        }
        throw ClientError(.unavailable, "the watch was closed")
    }

    private func retrying<Result>(_ body: () async throws -> Result) async throws -> Result {
        while true {
            do { return try await body() } catch let error as ClientError where error.isTemporary {
                try await Task.pause(for: .milliseconds(200))
            }
        }
    }
}
