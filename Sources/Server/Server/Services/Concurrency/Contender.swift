import NIOCore
import Primitives
import Transport
import Wire

/// A client's key in the queue for a lock or an election. All keys of a queue share a prefix. The oldest key holds the
/// lock or leads, and the others wait.
///
/// Each key watches only the key before it. Source: etcd's client/v3/concurrency. Owner: the event loop.
final class Contender {
    /// The result of `enter`.
    struct Entry {
        let header: ResponseHeader
        /// The key's value if the key already existed with this lease; nil for a new key.
        let existingValue: Bytes?
    }

    /// The IDs of the two watches.
    private static let olderWatch: Int64 = 1
    private static let ownWatch: Int64 = 2

    let key: Bytes
    let lease: Int64
    private(set) var createRevision: Int64 = 0
    private let prefix: KeyPrefix
    private let client: ServiceClient
    /// The error to report if the key is deleted before it becomes the oldest.
    private let lost: RPCStatus
    private var isNew = false
    private var isWithdrawn = false
    /// The revision at which `enter` created or found the key.
    private var entryRevision: Int64 = 0
    private var watch: LocalCall?
    private var action: ((Result<ResponseHeader?, RPCStatus>) -> Void)?

    init(name: Bytes, lease: Int64, lost: RPCStatus, client: ServiceClient) {
        prefix = KeyPrefix(name)
        key = Bytes(prefix.start.array + Array(String(lease, radix: 16).utf8))
        self.lease = lease
        self.lost = lost
        self.client = client
    }

    /// Joins the end of the queue by creating the key, unless the key exists.
    func enter(value: Bytes, then action: @escaping (Result<Entry, RPCStatus>) -> Void) {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                let request = TxnRequestView(
                    compare: [CompareView(target: 1, key: key, operand: .createRevision(0))],
                    success: [.put(PutRequestView(key: key, value: value, lease: lease))],
                    failure: [.range(RangeRequestView(key: key))])
                client.unary(.txn, request) { [self] result in
                    action(result.map { response in response.withUnsafeBytes { entered($0) } })
                    if isWithdrawn { removeKey() }
                }
            }
        }
    }

    private func entered(_ bytes: UnsafeRawBufferPointer) -> Entry {
        guard let response = try? TxnResponseView(decoding: bytes) else { invariantFailed("a malformed own answer") }
        createRevision = response.header.revision
        entryRevision = response.header.revision
        isNew = response.succeeded
        guard !isNew, case .range(let range)? = response.responses.first, let existing = range.keyValues.first else {
            return Entry(header: response.header, existingValue: nil)
        }
        createRevision = existing.createRevision
        return Entry(header: response.header, existingValue: Bytes(copying: existing.value))
    }

    /// Waits until no older key is left.
    ///
    /// - Parameter action: gets the header of a read at which the key was the oldest; nil if the key was the oldest
    ///   on entry. Not called after `withdraw`.
    func waitUntilFirst(then action: @escaping (Result<ResponseHeader?, RPCStatus>) -> Void) {
        self.action = action
        findOlder(atEntry: true)
    }

    /// Leaves the queue. The key is deleted if this contender has created it.
    func withdraw() {
        guard !isWithdrawn else { return }
        isWithdrawn = true
        action = nil
        stopWatching()
        removeKey()
    }

    private func removeKey() {
        guard isNew else { return }
        isNew = false
        client.change(key, createdAt: createRevision, to: nil, lease: 0) { _ in }
    }

    private func finish(_ result: Result<ResponseHeader?, RPCStatus>) {
        stopWatching()
        let last = action
        action = nil
        last?(result)
    }

    // MARK: Waiting

    /// Looks for the key before this one. A local read suffices, because this member has all older keys.
    ///
    /// - Parameter atEntry: reads at `entryRevision`, the only revision at which this key is known to exist.
    private func findOlder(atEntry: Bool = false) {
        prefix.withBytes { start, end in
            let request = RangeRequestView(
                key: start, rangeEnd: end, limit: 1, revision: atEntry ? entryRevision : 0, sortOrder: 2, sortTarget: 2,
                serializable: true, keysOnly: true, maxCreateRevision: createRevision - 1)
            client.unary(.range, request) { [self] result in
                guard action != nil else { return }
                switch result {
                // The revision may have been compacted.
                case .failure where atEntry: findOlder()
                case .failure(let status): finish(.failure(status))
                case .success(let response): response.withUnsafeBytes { wait(forOlderIn: $0, atEntry: atEntry) }
                }
            }
        }
    }

    private func wait(forOlderIn response: UnsafeRawBufferPointer, atEntry: Bool) {
        guard let range = try? RangeResponseView(decoding: response) else { invariantFailed("a malformed own answer") }
        guard let older = range.keyValues.first else {
            // Any later revision may have deleted this key together with the older ones.
            return atEntry ? finish(.success(nil)) : confirm()
        }
        watch(older.key, from: (atEntry ? entryRevision : range.header.revision) + 1)
    }

    /// Asks the cluster whether the key still exists. A key that was deleted and created again has lost its place.
    private func confirm() {
        key.withUnsafeBytes { key in
            client.unary(.range, RangeRequestView(key: key, keysOnly: true)) { [self] result in
                finish(
                    result.flatMap { response in
                        response.withUnsafeBytes { bytes in
                            guard let range = try? RangeResponseView(decoding: bytes),
                                range.keyValues.first?.createRevision == createRevision
                            else { return .failure(lost) }
                            return .success(range.header)
                        }
                    })
            }
        }
    }

    /// Watches the preceding key and this contender's own key for deletion.
    private func watch(_ older: UnsafeRawBufferPointer, from revision: Int64) {
        let requests = key.withUnsafeBytes { own in
            [(older, Self.olderWatch), (own, Self.ownWatch)].map { key, id in
                var request = WatchCreateRequestView()
                request.key = key
                request.startRevision = revision
                request.filtersPuts = true
                request.watchID = id
                return WatchRequestView.create(request).encoded()
            }
        }
        watch = client.open(.watch, requests) { [self] in readWatch() }
    }

    private func stopWatching() {
        watch?.cancel()
        watch = nil
    }

    private func readWatch() {
        while let part = watch?.next() {
            switch part {
            case .end(let status): return finish(.failure(RPCStatus(.unknown, status.message)))
            case .message(let bytes, _):
                let (isDeleted, isOwn, isCanceled) = bytes.withUnsafeReadableBytes { bytes in
                    let response = try? WatchResponseView(decoding: bytes)
                    return (
                        response?.events.isEmpty == false, response?.watchID == Self.ownWatch,
                        response?.canceled == true
                    )
                }
                if isDeleted, isOwn { return finish(.failure(lost)) }
                guard isDeleted || isCanceled else { continue }
                stopWatching()
                return findOlder()
            }
        }
    }
}

/// The keys of one lock or election: all that begin with its name and a slash.
struct KeyPrefix {
    let start: Bytes
    /// The exclusive end of the key range.
    let end: Bytes

    init(_ name: Bytes) {
        start = Bytes(name.array + [UInt8(ascii: "/")])
        end = Bytes(name.array + [UInt8(ascii: "/") + 1])
    }

    func withBytes<R>(_ body: (_ start: UnsafeRawBufferPointer, _ end: UnsafeRawBufferPointer) -> R) -> R {
        start.withUnsafeBytes { start in end.withUnsafeBytes { end in body(start, end) } }
    }
}
