import MartletPrimitives
import MartletStateMachine

/// A client with one request at a time. It waits for the response or for a timeout, pauses, and sends the next request.
struct Client {
    let index: Int
    var random: PRNG
    /// The number of the current request. Events for earlier requests are ignored.
    var request = 0
    /// The identity of the request that the client waits for.
    var pending: UInt64?
    /// The member to which the client is connected.
    var member = 0
    /// The last known mod revision of each key; 0 if the key does not exist.
    var known: [Int: Int64] = [:]
    var leases: [Int64] = []
    /// A paged list, which continues at the revision of its first page.
    var pinned: (range: KeyRange, revision: Int64)?
    var latestRevision: Int64 = 1
    /// A lease whose revocation was just acknowledged. The client then tries to renew it, which must fail.
    var revoked: Int64?
    /// The user of the current request.
    var user = Bytes()
}

/// A request that waits for its response.
struct Waiting {
    enum Kind {
        case write(Request, key: Int?)
        case read(KeyRange, at: Int64, key: Int?)
        case keepAlive(Int64)
        case timeToLive(Int64)
        /// The client looks for this lease in the list of all leases.
        case leaseList(Int64)
    }

    var client: Int
    var kind: Kind
    var member: Int
    var sentAt: UInt64
    /// The value of `LeaseChecker.jumpedNanoseconds` when the request was sent.
    var jumped: UInt64
    /// The last entry that was acknowledged when the request was sent.
    var floor: LogIndex
}

/// The next request of a client.
enum Plan {
    case write(Request, key: Int?)
    case read(KeyRange, at: Int64, key: Int?)
    case serializable(KeyRange, at: Int64)
    case keepAlive(Int64)
}

extension Client {
    static let prefix = "/registry/pods/default/"
    static let eventPrefix = "/registry/events/"
    static let pods = KeyRange(prefix: Bytes(utf8: prefix))
    static let events = KeyRange(prefix: Bytes(utf8: eventPrefix))

    static func key(_ number: Int) -> Bytes { Bytes(utf8: prefix + "\(number)") }

    private mutating func value(_ bytesMax: Int) -> Bytes {
        let count = random.next(in: 1..<bytesMax + 1)
        return Bytes((0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) })
    }

    /// Draws the next request. `nextID` is its identity, and also the ID of a new lease.
    mutating func plan(_ options: SimulationOptions, nextID: UInt64) -> Plan {
        if let lease = revoked {
            revoked = nil
            return .keepAlive(lease)
        }

        let number = random.next(in: 0..<options.keyCount)
        let key = Self.key(number)
        let seen = known[number]
        switch random.next(in: 0..<100) {
        case 0..<36: return write(key, number, seen, options)
        case 36..<42:
            let delete = KeyOperation.delete(KeyRange(key: key), wantsPrevious: random.chance(oneIn: 2))
            return .write(guarded(key, seen ?? 0, delete), key: number)
        case 42..<47: return multiKeyTransaction(number, options)
        case 47..<50:
            return .write(.single(.delete(Self.events, wantsPrevious: random.chance(oneIn: 2))), key: nil)
        case 50..<64: return .read(KeyRange(key: key), at: 0, key: number)
        case 64..<72: return .read(Self.pods, at: 0, key: nil)
        case 72..<78:
            guard let pinned else { return .read(Self.pods, at: 0, key: nil) }
            return .read(pinned.range, at: pinned.revision, key: nil)
        case 78..<84: return .serializable(random.chance(oneIn: 2) ? Self.pods : KeyRange(key: key), at: 0)
        case 84..<87: return .serializable(Self.pods, at: pinned?.revision ?? 0)
        case 87..<90:
            guard options.compacts else { return .read(KeyRange(key: key), at: 0, key: number) }
            return .write(.compact(max(1, latestRevision - Int64(random.next(in: 0..<30)))), key: nil)
        default: return lease(options, nextID)
        }
    }

    /// Creates the key if it is not known to exist. Otherwise updates the version that the client has seen.
    private mutating func write(_ key: Bytes, _ number: Int, _ seen: Int64?, _ options: SimulationOptions) -> Plan {
        let put = KeyOperation.put(
            key: key, value: value(options.valueBytesMax), lease: 0, wantsPrevious: random.chance(oneIn: 3))
        if random.chance(oneIn: 8) { return .write(.single(put), key: number) }
        return .write(guarded(key, seen ?? 0, put), key: number)
    }

    /// A transaction like those of kube-apiserver: executes the operation if the key has this revision, else reads the
    /// key.
    private func guarded(_ key: Bytes, _ revision: Int64, _ operation: KeyOperation) -> Request {
        .txn(
            compares: [Comparison(key: key, target: .modRevision, number: revision)], success: [operation],
            failure: [.range(KeyRange(key: key))])
    }

    /// A transaction over several keys that reads between its writes.
    private mutating func multiKeyTransaction(_ number: Int, _ options: SimulationOptions) -> Plan {
        let other = Self.key(random.next(in: 0..<options.keyCount))
        let key = Self.key(number)
        var success: [KeyOperation] = [
            .put(key: key, value: value(20), lease: 0, wantsPrevious: true), .range(Self.pods),
        ]
        if other != key {
            success.append(.put(key: other, value: value(20), lease: 0, wantsPrevious: false))
        }
        success.append(.delete(Self.events, wantsPrevious: false))

        let compare = Comparison(key: key, target: .version, number: Int64(random.next(in: 0..<3)))
        return .write(.txn(compares: [compare], success: success, failure: [.range(Self.pods)]), key: nil)
    }

    private mutating func lease(_ options: SimulationOptions, _ nextID: UInt64) -> Plan {
        guard options.usesLeases else { return .read(Self.events, at: 0, key: nil) }
        guard let lease = leases.last, !random.chance(oneIn: 6) else {
            let ttl = Int64(random.next(in: 1..<7))
            return .write(.grant(id: Int64(nextID), ttlSeconds: ttl), key: nil)
        }

        switch random.next(in: 0..<10) {
        case 0..<5:
            let key = Bytes(utf8: Self.eventPrefix + "\(random.next(in: 0..<6))")
            return .write(
                .single(.put(key: key, value: value(20), lease: lease, wantsPrevious: random.chance(oneIn: 3))),
                key: nil)
        case 5..<9: return .keepAlive(lease)
        default:
            leases.removeLast()
            return .write(.revoke(lease), key: nil)
        }
    }

    /// Remembers the revisions and leases of a response.
    mutating func learn(_ response: Response, of request: Request, key: Int?) {
        latestRevision = max(latestRevision, response.revision)
        switch response.result {
        case .lease(let id, _): leases.append(id)
        case .refused(.leaseNotFound): if !leases.isEmpty { leases.removeLast() }
        case .single(.put): if let key { known[key] = response.revision }
        case .txn(let succeeded, let results):
            guard let key else { return }
            if succeeded {
                if case .delete = results.first { known[key] = 0 } else { known[key] = response.revision }
            } else if case .range(let records) = results.first {
                known[key] = records.first?.modRevision ?? 0
            }
        default: break
        }
    }

    mutating func learn(_ rows: [Record], of range: KeyRange, at: Int64, revision: Int64, key: Int?) {
        latestRevision = max(latestRevision, revision)
        if let key, at == 0 { known[key] = rows.first?.modRevision ?? 0 }
        if at == 0, !range.end.isEmpty { pinned = (range, revision) }
    }
}
