import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore
import SwiftProtobuf

/// One API server's connection. It sends requests in that server's forms, and records them with their responses.
struct RecordingClient: Sendable {
    enum Reply {
        case page(History.Page)
        case compacted
        /// The store has responded with another error.
        case refused
        case outage

        var page: History.Page? { if case .page(let page) = self { page } else { nil } }
    }

    /// An API server recognises these errors by their text.
    static let compactedText = "etcdserver: mvcc: required revision has been compacted"
    private static let futureText = "etcdserver: mvcc: required revision is a future revision"
    static let noLeaseText = "etcdserver: requested lease not found"
    /// No store reaches this revision, even if it derives revisions from a clock.
    static let futureRevision = Int64.max / 2

    /// It also chooses the endpoint.
    let number: Int
    /// The client's number and endpoint, as a violation shows them.
    let title: String
    let recorder: Recorder
    let target: Target

    init(_ number: Int, _ recorder: Recorder, like other: Target) {
        self.number = number
        title = "client \(number) at \(other.endpoints[number % other.endpoints.count])"
        self.recorder = recorder
        target = Target(Target(endpoints: other.endpoints, tls: other.tls), guardedBy: other.requestGuard)
    }

    // MARK: Keys

    func key(_ name: String) -> Data { Data((recorder.prefix + name).utf8) }

    func end(of keys: History.Keys) -> Data { keys.prefix.map { Data(prefixEnd(recorder.prefix + $0)) } ?? Data() }

    func name(_ key: Data) -> String {
        let text = String(decoding: key, as: UTF8.self)
        guard text.hasPrefix(recorder.prefix) else { return Value.readable(Array(key)) }
        return String(decoding: key.dropFirst(recorder.prefix.utf8.count), as: UTF8.self)
    }

    private func row(_ pair: Mvccpb_KeyValue) -> History.Row {
        History.Row(key: name(pair.key), content: History.Content(pair.value), revision: pair.modRevision)
    }

    // MARK: Writes

    /// Creates or updates a key, or deletes it if `value` is nil.
    func write(_ name: String, _ value: Data?, ifAt expected: Int64, lease: History.Lease? = nil) async -> History.Write
    {
        var operation = Etcdserverpb_RequestOp.delete(key(name))
        if let value {
            operation.requestPut.key = key(name)
            operation.requestPut.value = value
            operation.requestPut.lease = lease?.id ?? 0
        }
        var write = History.Write(
            client: title, span: recorder.span(since: recorder.now), key: name, expected: expected,
            content: value.map(History.Content.init), lease: lease, outcome: .unknown)

        do throws(RPCStatus) {
            let response: Etcdserverpb_TxnResponse = try await target.call(
                Method(.txn), Etcdserverpb_TxnRequest(operation, key(name), ifAt: expected), endpoint: number)
            write.outcome = try outcome(of: response, expected: expected)
        } catch {
            if error.message == Self.noLeaseText {
                write.outcome = .leaseNotFound
            } else {
                await recorder.note(error, of: write.request, since: write.span.start)
            }
        }

        write.span.end = recorder.now
        recorder.add(write)
        return write
    }

    private func outcome(
        of response: Etcdserverpb_TxnResponse, expected: Int64
    ) throws(RPCStatus) -> History.Write.Outcome {
        if response.succeeded {
            guard 1..<Self.futureRevision ~= response.header.revision else {
                throw RPCStatus(.internal, "a write with revision \(response.header.revision)")
            }
            return .succeeded(revision: response.header.revision)
        }
        if expected == 0 { return .conflict(nil) }

        guard case .responseRange(let current)? = response.responses.first?.response else {
            throw RPCStatus(.internal, "a failure without the current value")
        }
        return .conflict(current.kvs.first.map(row))
    }

    /// A lease that all clients reuse for a quarter of its TTL; nil if the grant has failed.
    func sharedLease(ttl: Int64) async -> History.Lease? {
        let start = recorder.now
        if let known = recorder.with({ $0.leases[ttl] }), start - known.requested < .seconds(ttl) / 4 { return known }

        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = ttl
        do throws(RPCStatus) {
            let response: Etcdserverpb_LeaseGrantResponse = try await target.call(
                Method(.leaseGrant), request, endpoint: number)
            let lease = History.Lease(id: response.id, ttl: ttl, requested: start)
            recorder.with { $0.leases[ttl] = lease }
            return lease
        } catch {
            await recorder.note(error, of: "\(title): grant a lease of \(ttl) s", since: start)
            return nil
        }
    }

    /// Compacts, unless that revision has been compacted before.
    func compact(_ revision: Int64) async {
        guard revision > recorder.with({ $0.history.compactions.last?.revision ?? 0 }) else { return }
        let start = recorder.now
        recorder.with { $0.history.compactions.append((revision, start)) }

        var request = Etcdserverpb_CompactionRequest()
        request.revision = revision
        do throws(RPCStatus) {
            let _: Etcdserverpb_CompactionResponse = try await target.call(Method(.compact), request, endpoint: number)
        } catch {
            // An API server compacts a revision of five minutes ago, so a store may find this one too new.
            if error.message == Self.futureText { return }
            await recorder.note(error, of: "\(title): compact at revision \(revision)", since: start)
        }
    }

    // MARK: Reads

    @discardableResult
    func read(_ query: History.Query) async -> Reply {
        let start = recorder.now
        let isFuture = query.revision == Self.futureRevision
        var page: History.Page?
        do throws(RPCStatus) {
            page = try await send(query)
        } catch {
            if query.form == .stream, error.code == .unimplemented { return .refused }
            if isFuture, error.message == Self.futureText { return .refused }
            if error.message != Self.compactedText {
                if await recorder.note(error, of: "\(title): \(query)", since: start) { return .outage }
                return .refused
            }
        }

        let read = History.Read(client: title, span: recorder.span(since: start), query: query, page: page)
        if isFuture {
            recorder.report(Violation(.freshReads, "a future revision was not refused as such", [read]))
            return .refused
        }
        recorder.with { $0.history.reads.append(read) }
        return page.map(Reply.page) ?? .compacted
    }

    /// Repeats a read during an outage.
    @discardableResult
    func readPatiently(_ query: History.Query) async throws -> Reply {
        let start = recorder.now
        while true {
            let reply = await read(query)
            guard case .outage = reply else { return reply }
            try recorder.checkProgress(of: query.description, since: start)
        }
    }

    /// Reads a list page by page, all at the revision of the first.
    func readPages(_ first: History.Query, atMost count: Int) async throws {
        var query = first
        for _ in 0..<count {
            guard let page = try await readPatiently(query).page, page.hasMore, let last = page.rows.last else {
                return
            }
            // The model reports a row outside the range. The next page must not start there.
            guard query.keys.contains(last.key) else { return }

            query.keys.first = last.key + "\0"
            if query.revision == 0 { query.revision = page.revision }
        }
    }

    private func send(_ query: History.Query) async throws(RPCStatus) -> History.Page {
        var request = Etcdserverpb_RangeRequest()
        request.key = key(query.keys.first)
        request.rangeEnd = end(of: query.keys)
        request.limit = Int64(query.limit)
        request.revision = query.revision
        request.countOnly = query.form == .count
        request.keysOnly = query.form == .keys
        if query.form == .get { request.limit = 1 }

        let response: Etcdserverpb_RangeResponse
        if query.form == .stream {
            response = try await stream(request)
        } else {
            response = try await target.call(Method(.range), request, endpoint: number)
        }
        return History.Page(
            revision: response.header.revision, rows: response.kvs.map(row), count: response.count,
            hasMore: response.more)
    }

    /// Joins the parts of a RangeStream as an API server does: the first header counts, and the last part's totals.
    private func stream(_ request: Etcdserverpb_RangeRequest) async throws(RPCStatus) -> Etcdserverpb_RangeResponse {
        let stream = try await target.channel(number).stream(Method(.rangeStream))
        defer { stream.cancel() }
        // If the call has ended already, its status is read below.
        try? await stream.send(request.serializedBytes())
        stream.finish()

        var whole = Etcdserverpb_RangeResponse()
        while true {
            switch await stream.next(within: Recorder.waitMax) {
            case nil: throw RPCStatus(.deadlineExceeded, "the stream has stalled")
            case .end(let status):
                guard status.isOK else { throw status }
                return whole
            case .message(let bytes):
                guard let part = try? Etcdserverpb_RangeStreamResponse(serializedBytes: bytes).rangeResponse else {
                    throw RPCStatus(.internal, "the response cannot be decoded")
                }
                if part.hasHeader, !whole.hasHeader { whole.header = part.header }
                whole.kvs += part.kvs
                whole.count = part.count
                whole.more = part.more
            }
        }
    }
}
