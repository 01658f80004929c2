import Foundation
import MartletEtcdAPI
import MartletTransport
import SwiftProtobuf
import Synchronization

/// A mutation: a change of requests, responses, errors or streams.
struct Mutation: Sendable {
    typealias Read = @Sendable (Etcdserverpb_RangeRequest) async throws -> Etcdserverpb_RangeResponse
    /// Sends a request for the method with this path to the real server.
    typealias Forward = @Sendable (String, [UInt8]) async throws -> [UInt8]

    let name: String
    /// The areas in which a case must detect the mutation on etcd; empty if only `kubernetes` is tried.
    let areas: Set<String>
    var onRequest: @Sendable (String, [UInt8]) -> [UInt8]? = { _, _ in nil }
    var onReply: @Sendable (String, [UInt8], [UInt8]) -> [UInt8]? = { _, _, _ in nil }
    /// Changes the response of a Range with the help of further reads.
    var onRange: (@Sendable (Etcdserverpb_RangeRequest, inout Etcdserverpb_RangeResponse, Read) async throws -> Void)?
    var onInstead: @Sendable (String, [UInt8]) -> [UInt8]? = { _, _ in nil }
    var onStatus: @Sendable (RPCStatus) -> RPCStatus? = { _ in nil }
    /// Creates the state for one watch stream: a function that changes each response.
    var onWatch: (@Sendable () -> @Sendable (Etcdserverpb_WatchResponse) -> [Etcdserverpb_WatchResponse])?
    var onKeepAlive: (@Sendable (inout Etcdserverpb_LeaseKeepAliveResponse) -> Void)?
    var onListPart: (@Sendable (inout Etcdserverpb_RangeResponse) -> Void)?
    /// Handles a unary call with calls of its own. If it returns nil, the request is passed on.
    var onCall: @Sendable (String, [UInt8], Forward) async throws -> [UInt8]? = { _, _, _ in nil }
    var repeatedMethod: String?
    var unimplementedMethod: String?

    init(_ name: String, in areas: String..., change: (inout Mutation) -> Void) {
        self.name = name
        self.areas = Set(areas)
        change(&self)
    }

    func request(_ method: String, _ bytes: [UInt8]) -> [UInt8] { onRequest(method, bytes) ?? bytes }
    func reply(_ method: String, _ request: [UInt8], _ bytes: [UInt8]) -> [UInt8] {
        onReply(method, request, bytes) ?? bytes
    }
    func instead(_ method: String, _ request: [UInt8]) -> [UInt8]? { onInstead(method, request) }
    func status(_ status: RPCStatus) -> RPCStatus { onStatus(status) ?? status }
    func isRepeated(_ method: String) -> Bool { method == repeatedMethod }

    /// The reply after `onRange`; nil if that does not apply.
    func rangeReply(_ method: String, _ request: [UInt8], _ reply: [UInt8], read: Read) async throws -> [UInt8]? {
        guard method == Self.range, let onRange else { return nil }

        var response = try Etcdserverpb_RangeResponse(serializedBytes: reply)
        try await onRange(Etcdserverpb_RangeRequest(serializedBytes: request), &response, read)
        return try response.serializedBytes() as [UInt8]
    }

    func makeStream(_ method: String) -> StreamMutation {
        StreamMutation(method: method, watch: onWatch?(), keepAlive: onKeepAlive, listPart: onListPart)
    }

    // MARK: Typed forms

    mutating func ranges(
        _ change: @escaping @Sendable (Etcdserverpb_RangeRequest, inout Etcdserverpb_RangeResponse) -> Void
    ) {
        onReply = { method, request, reply in
            guard method == "/etcdserverpb.KV/Range" else { return nil }
            guard let asked = try? Etcdserverpb_RangeRequest(serializedBytes: request),
                var response = try? Etcdserverpb_RangeResponse(serializedBytes: reply)
            else { return nil }
            change(asked, &response)
            return try? response.serializedBytes()
        }
    }

    mutating func replies<Response: Message>(
        _ path: String, _: Response.Type, _ change: @escaping @Sendable (inout Response) -> Void
    ) {
        onReply = { method, _, reply in
            guard method == path, var response = try? Response(serializedBytes: reply) else { return nil }
            change(&response)
            return try? response.serializedBytes()
        }
    }

    mutating func requests<Request: Message>(
        _ path: String, _: Request.Type, _ change: @escaping @Sendable (inout Request) -> Void
    ) {
        onRequest = { method, bytes in
            guard method == path, var request = try? Request(serializedBytes: bytes) else { return nil }
            change(&request)
            return try? request.serializedBytes()
        }
    }

    /// Changes the watch responses with events, and passes on the others. `make` is called once for each stream.
    mutating func events(
        _ make: @escaping @Sendable () -> @Sendable (Etcdserverpb_WatchResponse) -> [Etcdserverpb_WatchResponse]
    ) {
        onWatch = {
            let change = make()
            return { response in response.events.isEmpty ? [response] : change(response) }
        }
    }
}

/// The state of a mutation on one stream. Owner: one task.
struct StreamMutation: Sendable {
    let method: String
    let watch: (@Sendable (Etcdserverpb_WatchResponse) -> [Etcdserverpb_WatchResponse])?
    let keepAlive: (@Sendable (inout Etcdserverpb_LeaseKeepAliveResponse) -> Void)?
    let listPart: (@Sendable (inout Etcdserverpb_RangeResponse) -> Void)?

    func responses(_ message: [UInt8]) -> [[UInt8]] {
        if method == "/etcdserverpb.Watch/Watch", let watch,
            let response = try? Etcdserverpb_WatchResponse(serializedBytes: message)
        {
            return watch(response).compactMap { try? $0.serializedBytes() }
        }

        if method == "/etcdserverpb.Lease/LeaseKeepAlive", let keepAlive,
            var response = try? Etcdserverpb_LeaseKeepAliveResponse(serializedBytes: message)
        {
            keepAlive(&response)
            return (try? response.serializedBytes()).map { [$0] } ?? []
        }

        if method == Mutation.rangeStream, let listPart,
            var response = try? Etcdserverpb_RangeStreamResponse(serializedBytes: message)
        {
            listPart(&response.rangeResponse)
            return (try? response.serializedBytes()).map { [$0] } ?? []
        }

        return [message]
    }
}

/// Counts calls, for mutations that only affect some of them.
final class Counter: Sendable {
    private let value = Mutex(0)

    /// Returns true for every `nth` call.
    func strikes(every nth: Int) -> Bool {
        value.withLock { value in
            value += 1
            return value % nth == 0
        }
    }
}

/// Remembers earlier values by key.
final class Memory<Element: Sendable>: Sendable {
    private let value = Mutex<[[UInt8]: Element]>([:])

    subscript(key: [UInt8]) -> Element? { value.withLock { $0[key] } }

    /// Stores `element` under `key` and returns the previous element.
    func exchange(_ key: [UInt8], _ element: Element) -> Element? {
        value.withLock { $0.updateValue(element, forKey: key) }
    }
}
