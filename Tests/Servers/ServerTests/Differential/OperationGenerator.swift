import Foundation
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport

/// Draws calls from a seed. There are few keys, so that calls affect each other. All options occur, and some requests
/// are invalid.
///
/// Some requests are left out, because etcd 3.5.1 handles them differently from etcd 3.7, whose behaviour Martlet has:
/// - unknown sort orders and targets: 3.5 ignores them, 3.6 refuses them;
/// - watches from a negative revision: 3.5 starts them at the beginning, 3.6 cancels them as compacted;
/// - sorting more than six rows by anything but the key: 3.5.1 then leaves equal rows in any order;
/// - transactions that delete an open-ended range and put with `ignore_value` or `ignore_lease`: they may crash etcd,
///   which notices the missing key too late;
/// - hashes of a negative revision: etcd hashes nothing, Martlet uses the latest revision.
struct OperationGenerator {
    private var random: PRNG
    /// The latest and the compacted revision of the servers, which the runner updates. Random revisions are near these.
    var revision: Int64 = 1
    var compactRevision: Int64 = 0
    private var watches: [Int64] = []
    /// These IDs are not used again. Martlet frees the ID of a watch that it cancels as compacted, and etcd does not.
    private var compactedWatches: Set<Int64> = []
    private var nextWatch: Int64 = 100

    init(seed: UInt64) { random = PRNG(seed: seed) }

    mutating func next() -> Operation {
        switch random.next(in: 0..<100) {
        case 0..<22: .range(range())
        case 22..<50: .put(put())
        case 50..<58: .deleteRange(deleteRange())
        case 58..<76: .txn(survivable(txn(depth: 0)))
        case 76..<80: .compact(compact())
        case 80..<84: .leaseGrant(grant())
        case 84..<86: .leaseRevoke(lease())
        case 86..<88: .leaseTimeToLive(lease())
        case 88: .leases
        case 89..<92: .hashKV(max(readRevision(), 0))
        case 92..<97: watch()
        default: cancel()
        }
    }

    // MARK: Random arguments

    private mutating func chance(_ oneIn: Int) -> Bool { random.chance(oneIn: oneIn) }

    private mutating func key() -> Data {
        if chance(60) { return Data() }
        if chance(60) { return Data([0]) }
        if chance(30) { return Data([0x6b, 0xff]) }
        return Data("k\(random.next(in: 0..<8))\(chance(4) ? "/\(random.next(in: 0..<3))" : "")".utf8)
    }

    /// A random end for a range that begins with `key`: none, the end of its prefix, the end of all keys, another key,
    /// or an invalid one.
    private mutating func end(of key: Data) -> Data {
        switch random.next(in: 0..<10) {
        case 0..<4: return Data()
        case 4, 5: return prefixEnd(key)
        case 6: return Data([0])
        case 7: return prefixEnd(Data("k".utf8))
        default: return self.key()
        }
    }

    private func prefixEnd(_ key: Data) -> Data {
        var end = key
        while let last = end.last {
            end.removeLast()
            if last < 0xff { return end + [last + 1] }
        }
        return Data([0])
    }

    private mutating func value() -> Data {
        if chance(10) { return Data() }
        if chance(20) { return Data(repeating: UInt8(random.next(in: 0..<256)), count: random.next(in: 0..<5000)) }
        return Data("v\(random.next(in: 0..<20))".utf8)
    }

    private mutating func lease() -> Int64 { Int64(random.next(in: 1..<8)) }

    /// A random revision: 0, an existing one, a compacted one, or one in the future.
    private mutating func readRevision() -> Int64 {
        switch random.next(in: 0..<10) {
        case 0..<4: return 0
        case 4..<8: return Int64(random.next(in: Int(compactRevision)..<Int(max(revision, compactRevision) + 1)))
        case 8: return Int64(random.next(in: -1..<Int(revision) + 4))
        default: return [compactRevision, compactRevision - 1, revision, revision + 1, -7][random.next(in: 0..<5)]
        }
    }

    private mutating func bound() -> Int64 { chance(3) ? Int64(random.next(in: 0..<Int(revision) + 3)) : 0 }

    private mutating func range() -> Etcdserverpb_RangeRequest {
        var request = Etcdserverpb_RangeRequest()
        request.key = key()
        request.rangeEnd = end(of: request.key)
        request.revision = readRevision()
        if chance(3) { request.limit = Int64(random.next(in: -1..<6)) }

        if chance(4) {
            request.sortOrder = .init(rawValue: random.next(in: 0..<3)) ?? .none
            request.sortTarget = .init(rawValue: random.next(in: 0..<5)) ?? .key
            if request.sortTarget != .key {
                // This range has at most six keys.
                let first = random.next(in: 0..<7)
                request.key = Data("k\(first)".utf8)
                request.rangeEnd = Data("k\(first + 1)/1".utf8)
            }
        }

        request.serializable = chance(6)
        request.keysOnly = chance(6)
        request.countOnly = chance(6)
        if chance(5) {
            request.minModRevision = bound()
            request.maxModRevision = bound()
            request.minCreateRevision = bound()
            request.maxCreateRevision = bound()
        }
        return request
    }

    private mutating func put() -> Etcdserverpb_PutRequest {
        var request = Etcdserverpb_PutRequest()
        request.key = key()
        request.prevKv = chance(3)
        request.ignoreValue = chance(8)
        request.ignoreLease = chance(8)

        if !request.ignoreValue || chance(5) { request.value = value() }
        if chance(4), !request.ignoreLease || chance(3) { request.lease = lease() }
        return request
    }

    private mutating func deleteRange() -> Etcdserverpb_DeleteRangeRequest {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = key()
        if chance(3) { request.rangeEnd = end(of: request.key) }
        request.prevKv = chance(2)
        return request
    }

    private mutating func compare() -> Etcdserverpb_Compare {
        var compare = Etcdserverpb_Compare()
        compare.key = key()
        if chance(5) { compare.rangeEnd = end(of: compare.key) }
        compare.result = .init(rawValue: random.next(in: 0..<4)) ?? .equal

        switch random.next(in: 0..<5) {
        case 0:
            compare.target = .version
            compare.version = Int64(random.next(in: 0..<4))
        case 1:
            compare.target = .create
            compare.createRevision = bound()
        case 2:
            compare.target = .mod
            compare.modRevision = bound()
        case 3:
            compare.target = .value
            compare.value = value()
        default:
            compare.target = .lease
            compare.lease = chance(2) ? 0 : lease()
        }
        return compare
    }

    private mutating func txn(depth: Int) -> Etcdserverpb_TxnRequest {
        var request = Etcdserverpb_TxnRequest()
        for _ in 0..<random.next(in: 0..<3) { request.compare.append(compare()) }
        for _ in 0..<random.next(in: 0..<4) { request.success.append(branchOperation(depth: depth)) }
        for _ in 0..<random.next(in: 0..<4) { request.failure.append(branchOperation(depth: depth)) }

        if depth == 0, chance(60) {
            let range = self.range()
            for _ in 0..<random.next(in: 127..<131) {
                var operation = Etcdserverpb_RequestOp()
                operation.requestRange = range
                request.failure.append(operation)
            }
        }
        return request
    }

    /// Removes the operations that may crash etcd from a transaction.
    private func survivable(_ request: Etcdserverpb_TxnRequest) -> Etcdserverpb_TxnRequest {
        Self.deletesFromKeyOn(request) ? Self.withoutIgnoring(request) : request
    }

    private static func deletesFromKeyOn(_ request: Etcdserverpb_TxnRequest) -> Bool {
        (request.success + request.failure).contains { operation in
            switch operation.request {
            case .requestDeleteRange(let delete): delete.rangeEnd == Data([0])
            case .requestTxn(let nested): deletesFromKeyOn(nested)
            default: false
            }
        }
    }

    private static func withoutIgnoring(_ request: Etcdserverpb_TxnRequest) -> Etcdserverpb_TxnRequest {
        func clean(_ operation: Etcdserverpb_RequestOp) -> Etcdserverpb_RequestOp {
            var operation = operation
            switch operation.request {
            case .requestPut:
                operation.requestPut.ignoreValue = false
                operation.requestPut.ignoreLease = false
            case .requestTxn(let nested): operation.requestTxn = withoutIgnoring(nested)
            default: break
            }
            return operation
        }

        var request = request
        request.success = request.success.map(clean)
        request.failure = request.failure.map(clean)
        return request
    }

    private mutating func branchOperation(depth: Int) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        switch random.next(in: 0..<10) {
        case 0..<3: operation.requestRange = range()
        case 3..<7: operation.requestPut = put()
        case 7, 8: operation.requestDeleteRange = deleteRange()
        default:
            if depth < 3 {
                operation.requestTxn = txn(depth: depth + 1)
            } else {
                operation.requestPut = put()
            }
        }
        return operation
    }

    private mutating func compact() -> Etcdserverpb_CompactionRequest {
        var request = Etcdserverpb_CompactionRequest()
        let behind = Int64(random.next(in: 0..<30))
        request.revision = chance(4) ? readRevision() : max(revision - behind, 0)
        request.physical = chance(2)
        return request
    }

    private mutating func grant() -> Etcdserverpb_LeaseGrantRequest {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.id = lease()
        request.ttl = [1000, 2000, 100_000, 9_000_000_000, 9_000_000_001, 3600][random.next(in: 0..<6)]
        return request
    }

    private mutating func watch() -> Operation {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = key()
        request.rangeEnd = end(of: request.key)
        request.startRevision = max(readRevision(), 0)
        if request.startRevision > revision, chance(2) { request.startRevision = revision }

        request.prevKv = chance(2)
        request.fragment = chance(5)
        if chance(5) { request.filters = [chance(2) ? .noput : .nodelete] }

        if chance(20), let used = watches.first(where: { !compactedWatches.contains($0) }) {
            request.watchID = used
        } else {
            nextWatch += 1
            request.watchID = nextWatch
            watches.append(nextWatch)
        }

        if request.startRevision > 0, request.startRevision < compactRevision {
            compactedWatches.insert(request.watchID)
        }
        return .watch(request)
    }

    private mutating func cancel() -> Operation {
        guard !watches.isEmpty, !chance(10) else { return .cancelWatch(77) }
        return .cancelWatch(watches.remove(at: random.next(in: 0..<watches.count)))
    }
}
