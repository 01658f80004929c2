import DequeModule
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// The locks and elections for which clients of one event loop wait. Owner: the event loop.
final class WaitingLines {
    private var lines: [Bytes: WaitingLine] = [:]

    /// Returns the queue of the keys with `prefix`. It exists as long as a client waits in it.
    func line(for prefix: KeyPrefix, client: ServiceClient) -> WaitingLine {
        if let line = lines[prefix.start] { return line }

        // All users share the queue, so it reads as the server. `Contender` checks each user's permissions with
        // separate reads.
        let line = WaitingLine(prefix, client: client.acting(as: .server)) { [weak self] in
            self?.lines[prefix.start] = nil
        }
        lines[prefix.start] = line
        return line
    }
}

/// The keys of one lock or election in the order of their creation, and the clients of this event loop that wait for
/// their key to be the oldest. One read and one watch serve them all, so a waiter costs the same however many others
/// there are. Owner: the event loop.
final class WaitingLine {
    enum Outcome {
        /// No older key is left.
        case first
        /// The waiter's key was deleted.
        case lost
        case failed(RPCStatus)
    }

    /// A key, and the revision that created it.
    struct QueuedKey: Hashable {
        let key: Bytes
        let revision: Int64
    }

    private let prefix: KeyPrefix
    private let client: ServiceClient
    private let onEmpty: () -> Void
    /// The revision of `created` and `order`; 0 until the keys have been read.
    private var revision: Int64 = 0
    /// The creating revision of each key that exists.
    private var created: [Bytes: Int64] = [:]
    /// The keys, the oldest first. Deleted keys are removed lazily, but the first key always exists.
    private var order = Deque<QueuedKey>()
    /// The callbacks of the waiters, by key. A client may wait with the same key in several calls.
    private var waiters: [QueuedKey: [ObjectIdentifier: (Outcome) -> Void]] = [:]
    private var watch: LocalCall?
    private var isReading = false

    init(_ prefix: KeyPrefix, client: ServiceClient, onEmpty: @escaping () -> Void) {
        self.prefix = prefix
        self.client = client
        self.onEmpty = onEmpty
    }

    /// Calls `action` once, unless `waiter` leaves before. This member must have applied the revision of `queuedKey`.
    func wait(at queuedKey: QueuedKey, as waiter: AnyObject, then action: @escaping (Outcome) -> Void) {
        waiters[queuedKey, default: [:]][ObjectIdentifier(waiter)] = action
        if revision > 0 { releaseIfDecided(queuedKey) } else { read() }
    }

    func leave(_ queuedKey: QueuedKey, as waiter: AnyObject) {
        guard waiters[queuedKey]?.removeValue(forKey: ObjectIdentifier(waiter)) != nil else { return }
        if waiters[queuedKey]?.isEmpty == true { release(queuedKey, .lost) }
    }

    /// Releases the waiters for `queuedKey` if, at `revision`, their key is deleted or is the oldest.
    private func releaseIfDecided(_ queuedKey: QueuedKey) {
        guard queuedKey.revision <= revision else { return }

        if created[queuedKey.key] != queuedKey.revision {
            release(queuedKey, .lost)
        } else if order.first?.revision == queuedKey.revision {
            release(queuedKey, .first)
        }
    }

    private func release(_ queuedKey: QueuedKey, _ outcome: Outcome) {
        guard let actions = waiters.removeValue(forKey: queuedKey) else { return }

        if waiters.isEmpty {
            watch.take()?.cancel()
            onEmpty()
        }
        for action in actions.values { action(outcome) }
    }

    private func fail(_ status: RPCStatus) {
        for queuedKey in Array(waiters.keys) { release(queuedKey, .failed(status)) }
    }

    // MARK: Following the keys

    /// Reads all keys. A local read suffices, because this member has all keys that are older than a waiter's.
    private func read() {
        guard !isReading else { return }

        isReading = true
        revision = 0
        watch.take()?.cancel()

        prefix.withBytes { start, end in
            client.unary(.range, RangeRequestView(key: start, rangeEnd: end, serializable: true, keysOnly: true)) {
                [self] result in
                isReading = false
                switch result {
                case .failure(let status): fail(status)
                case .success(let response): if !waiters.isEmpty { response.withUnsafeBytes(follow) }
                }
            }
        }
    }

    /// Rebuilds the queue from the response to `read`, and watches for later changes while clients still wait.
    private func follow(_ response: UnsafeRawBufferPointer) {
        guard let range = try? RangeResponseView(decoding: response) else {
            invariantFailed("a malformed internal response")
        }

        let queuedKeys = range.keyValues.map { QueuedKey(key: Bytes(copying: $0.key), revision: $0.createRevision) }
        created = Dictionary(uniqueKeysWithValues: queuedKeys.map { ($0.key, $0.revision) })
        order = Deque(queuedKeys.sorted { $0.revision < $1.revision })
        revision = range.header.revision

        for queuedKey in Array(waiters.keys) { releaseIfDecided(queuedKey) }
        guard !waiters.isEmpty else { return }

        let request = prefix.withBytes { start, end in
            var request = WatchCreateRequestView()
            request.key = start
            request.rangeEnd = end
            request.startRevision = revision + 1
            return WatchRequestView.create(request).encoded()
        }
        watch = client.open(.watch, [request]) { [self] in readWatch() }
    }

    private func readWatch() {
        while let part = watch?.next() {
            switch part {
            case .end(let status): return fail(RPCStatus(.unknown, status.message))
            case .message(let bytes, _): bytes.withUnsafeReadableBytes(apply)
            }
        }
    }

    private func apply(_ bytes: UnsafeRawBufferPointer) {
        guard let response = try? WatchResponseView(decoding: bytes) else {
            invariantFailed("a malformed internal response")
        }

        // The history has been compacted.
        guard !response.canceled else { return read() }

        var changed: [QueuedKey] = []
        for event in response.events {
            guard let keyValue = event.keyValue else { continue }
            let key = Bytes(copying: keyValue.key)
            revision = keyValue.modRevision
            if event.isDelete {
                if let old = created.removeValue(forKey: key) { changed.append(QueuedKey(key: key, revision: old)) }
            } else if created.updateValue(keyValue.createRevision, forKey: key) == nil {
                order.append(QueuedKey(key: key, revision: keyValue.createRevision))
            }
        }

        // Removing all deleted keys only when they are the majority keeps the amortised cost constant.
        if order.count > 2 * created.count { order.removeAll { created[$0.key] != $0.revision } }
        while let first = order.first, created[first.key] != first.revision { order.removeFirst() }

        // One transaction can create several keys. None of them is older than another.
        changed += order.prefix { $0.revision == order.first?.revision }
        for queuedKey in changed { releaseIfDecided(queuedKey) }
    }
}
