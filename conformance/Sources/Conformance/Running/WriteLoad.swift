import FoundationEssentials
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport
import NIOCore
import Synchronization

/// Clients that put, delete and change several keys at once. Records the acknowledged writes.
///
/// An outage leaves a write's outcome unknown. Any other error fails the case, and so do two writes with one revision,
/// and a load of which every write has failed.
final class WriteLoad: Sendable {
    private let context: CaseContext
    private let name: String
    private let changeCounts = Mutex<[Int64: Int]>([:])
    private let isStopRequested = Mutex(false)
    private let haveWritersFinished = Mutex(false)
    private let newest = Mutex<Int64>(0)
    private let lastOutage = Mutex<RPCStatus?>(nil)

    init(_ context: CaseContext, name: String = "load/") {
        self.context = context
        self.name = name
    }

    /// Number of changed keys by revision, for all acknowledged writes.
    var acknowledged: [Int64: Int] { changeCounts.withLock { $0 } }
    /// The newest acknowledged revision.
    var newestRevision: Int64 { newest.withLock { $0 } }

    /// True if all clients of `run` have finished.
    var isDone: Bool { haveWritersFinished.withLock { $0 } }

    func stop() { isStopRequested.withLock { $0 = true } }

    /// Runs `writers` clients until each has made `count` writes, or until `stop`.
    func run(writers: Int = 4, count: Int = .max, valueBytes: Int = 16) async {
        await withTaskGroup(of: Void.self) { group in
            for writer in 0..<writers {
                group.addTask {
                    await Transcript.$current.withValue(nil) {
                        await self.write(writer, count: count, valueBytes: valueBytes)
                    }
                }
            }
        }

        if newestRevision == 0, let outage = lastOutage.withLock({ $0 }) {
            context.fail(CaseFailure("no write of the load succeeded; the last got \(outage)"))
        }
        haveWritersFinished.withLock { $0 = true }
    }

    /// Waits until the store acknowledges another write.
    func awaitWrite() async throws {
        let before = newestRevision
        let limit = Duration.seconds(5).atLeastMinimumWait
        let deadline = ContinuousClock.now + limit
        while newestRevision <= before {
            try context.expect(ContinuousClock.now < deadline, "no write of the load succeeded within \(limit)")
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    private func write(_ writer: Int, count: Int, valueBytes: Int) async {
        var random = PRNG(seed: UInt64(writer) + 1)
        var number = 0
        while number < count, !isStopRequested.withLock({ $0 }), !Task.isCancelled,
            !context.target.requestGuard.isClosed
        {
            number += 1
            let filler = String(repeating: "x", count: valueBytes)
            let key = "\(name)\(writer)-\(random.next(in: 0..<20))"
            let value = "\(writer).\(number)\(filler)"

            do throws(RPCStatus) {
                switch random.next(in: 0..<10) {
                case 0:
                    let response = try await context.delete(key, endpoint: writer)
                    if response.deleted > 0 { note(response.revision, Int(response.deleted)) }
                // An API server changes one key at a time.
                case 1...2 where !context.isAPIServer:
                    var request = Etcdserverpb_TxnRequest()
                    for index in 0..<3 { request.success.append(.put(context.key("\(key)/\(index)"), value)) }
                    note(try await context.txn(request, endpoint: writer).header.revision, 3)
                default: note(try await context.put(key, value, endpoint: writer), 1)
                }
            } catch {
                // A case may have stopped the server on purpose. etcd drops proposals while it moves its leader.
                guard error.isOutage || error.message == "raft proposal dropped" else {
                    return context.fail(CaseFailure("a write of \(key) under load: expected success, got \(error)"))
                }
                lastOutage.withLock { $0 = error }
                try? await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    private func note(_ revision: Int64, _ count: Int) {
        let isRepeated = changeCounts.withLock { $0.updateValue(count, forKey: revision) != nil }
        if isRepeated { context.fail(CaseFailure("two writes have revision \(revision)")) }
        newest.withLock { $0 = max($0, revision) }
    }
}

extension Etcdserverpb_RequestOp {
    static func put(_ key: Data, _ value: String) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        operation.requestPut.key = key
        operation.requestPut.value = Data(value.utf8)
        return operation
    }

    static func range(_ key: Data) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        operation.requestRange.key = key
        return operation
    }

    static func delete(_ key: Data) -> Etcdserverpb_RequestOp {
        var operation = Etcdserverpb_RequestOp()
        operation.requestDeleteRange.key = key
        return operation
    }
}

extension Etcdserverpb_Compare {
    static func modRevision(_ key: Data, equals revision: Int64) -> Etcdserverpb_Compare {
        var compare = Etcdserverpb_Compare()
        compare.key = key
        compare.target = .mod
        compare.result = .equal
        compare.modRevision = revision
        return compare
    }

    static func value(_ key: Data, equals value: String) -> Etcdserverpb_Compare {
        var compare = Etcdserverpb_Compare()
        compare.key = key
        compare.target = .value
        compare.result = .equal
        compare.value = Data(value.utf8)
        return compare
    }
}
