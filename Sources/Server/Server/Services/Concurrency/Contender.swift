import MartletPrimitives
import MartletTransport
import MartletWire

/// A client's key in the queue for a lock or an election. All keys of a queue share a prefix. The oldest key holds the
/// lock or leads, and the others wait.
///
/// The wait may outlast the client's token. Source: etcd's client/v3/concurrency. Owner: the event loop.
final class Contender {
    /// The result of `enter`.
    struct Entry {
        let header: ResponseHeader
        /// The key's value if the key already existed with this lease; nil for a new key.
        let existingValue: Bytes?
    }

    let key: Bytes
    let lease: Int64
    private(set) var createRevision: Int64 = 0
    private let prefix: KeyPrefix
    private let client: ServiceClient
    private let contest: Contest
    /// The error to report if the key is deleted before it becomes the oldest.
    private let lost: RPCStatus
    /// True if `enter` has created the key, so that `withdraw` must delete it.
    private var isNew = false
    private var isWithdrawn = false
    /// The revision at which `enter` created or found the key.
    private var entryRevision: Int64 = 0
    private var line: WaitingLine?
    private var action: ((Result<ResponseHeader?, RPCStatus>) -> Void)?

    init(name: Bytes, lease: Int64, lost: RPCStatus, client: ServiceClient, contest: Contest) {
        prefix = KeyPrefix(name)
        key = Bytes(prefix.start.array + Array(String(lease, radix: 16).utf8))
        self.lease = lease
        self.lost = lost
        self.client = client
        self.contest = contest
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
        guard let response = try? TxnResponseView(decoding: bytes) else {
            invariantFailed("a malformed internal response")
        }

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
    /// - Parameter action: gets the header of a read at which the key was the oldest; nil if the key was alone
    ///   on entry. Not called after `withdraw`.
    func waitUntilFirst(then action: @escaping (Result<ResponseHeader?, RPCStatus>) -> Void) {
        self.action = action
        countKeys()
    }

    /// Leaves the queue. The key is deleted if this contender has created it.
    func withdraw() {
        guard !isWithdrawn else { return }

        isWithdrawn = true
        action = nil
        line.take()?.leave(queuedKey, as: self)
        removeKey()
    }

    private func removeKey() {
        guard isNew else { return }
        isNew = false
        // A key that stayed would block all others, so the server deletes it, even if its user has lost the permission
        // meanwhile.
        client.acting(as: .server).change(key, createdAt: createRevision, to: nil, lease: 0) { _ in }
    }

    private func finish(_ result: Result<ResponseHeader?, RPCStatus>) {
        let completion = action
        action = nil
        completion?(result)
    }

    // MARK: Waiting

    private var queuedKey: WaitingLine.QueuedKey { WaitingLine.QueuedKey(key: key, revision: createRevision) }

    /// Checks whether the key is the only one in the queue. The read also proves that the user may see the other keys.
    ///
    /// - Parameter atEntry: reads at `entryRevision`, the only revision at which this key is known to exist.
    private func countKeys(atEntry: Bool = true) {
        prefix.withBytes { start, end in
            let request = RangeRequestView(
                key: start, rangeEnd: end, revision: atEntry ? entryRevision : 0, serializable: true, countOnly: true)
            client.acting(as: contest.user).unary(.range, request) { [self] result in
                guard action != nil else { return }

                switch result {
                // The revision may have been compacted.
                case .failure where atEntry: countKeys(atEntry: false)
                case .failure(let status): finish(.failure(status))
                case .success(let response):
                    let count = response.withUnsafeBytes { (try? RangeResponseView(decoding: $0))?.count }
                    if atEntry, count == 1 { finish(.success(nil)) } else { waitInLine() }
                }
            }
        }
    }

    private func waitInLine() {
        let line = contest.lines.line(for: prefix, client: client)
        self.line = line
        line.wait(at: queuedKey, as: self) { [self] outcome in
            self.line = nil
            switch outcome {
            case .first: confirm()
            case .lost: finish(.failure(lost))
            case .failed(let status): finish(.failure(status))
            }
        }
    }

    /// Asks the cluster whether the key still exists. A key that was deleted and created again has lost its position in
    /// the queue.
    private func confirm() {
        key.withUnsafeBytes { key in
            client.acting(as: contest.user).unary(.range, RangeRequestView(key: key, keysOnly: true)) { [self] result in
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
}

/// The context of a call that waits for a lock or an election.
struct Contest {
    let lines: WaitingLines
    /// The call's user, as it was identified when the call began; nil without one.
    let user: Principal?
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
