import MartletClient
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOConcurrencyHelpers

/// The requests of a Kubernetes API server for 60 resources: creations, guaranteed updates and deletions as
/// transactions on the mod revision, reads of one object, paged lists at a pinned revision, and counts.
///
/// Each event loop has its own objects and knows their mod revisions, so it can check every response: an update or
/// deletion with the right revision must succeed. One with a stale revision must fail and return the current object.
final class KubeSource: LoadSource {
    enum Operation: Int, CaseIterable {
        case create, update, staleUpdate, delete, get, list, count

        var name: String {
            self == .staleUpdate ? "stale-update" : "\(self)"
        }
    }

    /// The 60 prefixes of built-in and custom resources.
    static let prefixes: [[UInt8]] = {
        let builtIn = [
            "pods", "configmaps", "secrets", "events", "leases", "minions", "services/specs", "services/endpoints",
            "endpointslices", "deployments", "replicasets", "statefulsets", "daemonsets", "jobs", "cronjobs",
            "serviceaccounts", "namespaces", "roles", "rolebindings", "clusterroles", "clusterrolebindings",
            "persistentvolumes", "persistentvolumeclaims", "storageclasses", "csinodes", "priorityclasses",
            "ingress", "networkpolicies", "poddisruptionbudgets", "horizontalpodautoscalers",
        ]
        let custom = (0..<(60 - builtIn.count)).map { "example\($0).com/widgets" }
        return (builtIn + custom).map { Array("/registry/\($0)/".utf8) }
    }()

    /// The revisions of acknowledged writes, by prefix.
    struct Acknowledged: Sendable {
        var revisions: [[Int64]] = KubeSource.prefixes.map { _ in [] }
        /// Number of writes with an unknown result.
        var unknown = 0
    }

    private struct Object {
        var number: Int
        /// The revision of the last write; 0 if the object does not exist.
        var modRevision: Int64
        var isBusy: Bool
    }

    /// The state of a paged list before its next request.
    private struct Page {
        var prefix: Int
        var start: [UInt8]
        /// The revision of the first page, at which all later pages are read; 0 before the first response.
        var revision: Int64
        var rowsBefore: Int
        /// The number of keys in the whole list, according to the first response.
        var count: Int
    }

    let operations = Operation.allCases.map(\.name)
    private static let pageRows = 500
    private static let valueBytes = 1024..<10_240
    /// The shares of the operations, in percent. The remainder is split equally between creations and deletions.
    private static let updatePercent = 60
    private static let stalePercent = 2
    private static let getPercent = 8
    private static let countPercent = 2
    private static let listPercent = 4

    /// True if a resource's writes use the connection of its watch. See `KubeWorkload.hasConnectionPerResource`.
    var hasConnectionPerResource = false
    private let loop: Int
    private var generator: PRNG
    private var values: ValuePool
    private let samples: SampleObjects?
    private var objects: [[Object]] = KubeSource.prefixes.map { _ in [] }
    /// The indexes of unused slots in `objects`.
    private var free: [[Int]] = KubeSource.prefixes.map { _ in [] }
    private var nextNumber = 0
    private var pages: [Int: Page] = [:]
    private var waitingPages: [Page] = []
    private var acknowledged = Acknowledged()
    private let collector: NIOLockedValueBox<Acknowledged>
    private let preload: Int
    private var preloaded = 0

    /// Creates `preload` objects first, then sends the mix. `collector` receives the acknowledged writes at `report()`.
    /// Without `samples` values are random bytes.
    init(
        loop: Int, preload: Int, seed: UInt64, samples: SampleObjects? = nil,
        collector: NIOLockedValueBox<Acknowledged>
    ) {
        self.loop = loop
        self.preload = preload
        self.collector = collector
        generator = PRNG(seed: seed &+ UInt64(loop) &* 7919)
        self.samples = samples
        values = ValuePool(sizeMax: Self.valueBytes.upperBound, seed: seed, isText: samples != nil)
    }

    func next() -> LoadCall? {
        if preloaded < preload {
            preloaded += 1
            // One prefix has a quarter of the objects, so that its list has many pages.
            return create(prefix: preloaded % 4 == 0 ? 0 : preloaded % Self.prefixes.count)
        }
        if let page = waitingPages.popLast() { return list(page) }

        let prefix = generator.next(in: 0..<Self.prefixes.count)
        var draw = generator.next(in: 0..<100)
        func isDrawn(_ percent: Int) -> Bool {
            draw -= percent
            return draw < 0
        }

        if isDrawn(Self.updatePercent) { return callOnExistingObject(.update, prefix) }
        if isDrawn(Self.stalePercent) { return callOnExistingObject(.staleUpdate, prefix) }
        if isDrawn(Self.getPercent) { return callOnExistingObject(.get, prefix) }
        if isDrawn(Self.countPercent) {
            let key = Self.prefixes[prefix]
            let message = RequestBytes.range(key: key, end: Self.end(prefix), isCountOnly: true)
            return call(RPCPath(.range), message, .count, prefix: prefix, slot: 0)
        }
        if isDrawn(Self.listPercent) {
            return list(Page(prefix: prefix, start: Self.prefixes[prefix], revision: 0, rowsBefore: 0, count: 0))
        }
        return draw % 2 == 0 ? callOnExistingObject(.delete, prefix) : create(prefix: prefix)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        let operation = Operation(rawValue: call.operation)!
        switch operation {
        case .list: return completedPage(call.token, reply)
        case .count: return ReplyReader.range(reply) == nil ? "malformed range response" : nil
        case .get:
            let object = release(call.token)
            guard let range = ReplyReader.range(reply) else { return "malformed range response" }
            return range.rows == 1 || object.modRevision == 0 ? nil : "an object that was created is missing"
        case .create, .update, .staleUpdate, .delete: return completedWrite(operation, call.token, reply)
        }
    }

    func failed(_ call: LoadCall) {
        switch Operation(rawValue: call.operation)! {
        case .list: pages[call.token] = nil
        case .count: break
        case .get: _ = release(call.token)
        case .create, .update, .staleUpdate, .delete:
            // The object's revision is unknown now, so no later call uses it.
            acknowledged.unknown += 1
        }
    }

    /// Reports the acknowledged writes of all runs to the collector.
    func report() {
        let own = acknowledged
        collector.withLockedValue { all in
            for (prefix, revisions) in own.revisions.enumerated() { all.revisions[prefix] += revisions }
            all.unknown += own.unknown
        }
    }

    // MARK: Objects

    /// The keys that this source may have left in the store. An object stays busy if the result of its write is
    /// unknown.
    var writtenKeys: [[UInt8]] {
        objects.indices.flatMap { prefix in
            objects[prefix].filter { $0.isBusy || $0.modRevision != 0 }.map { key(prefix, $0.number) }
        }
    }

    static func end(_ prefix: Int) -> [UInt8] {
        var end = prefixes[prefix]
        end[end.count - 1] += 1
        return end
    }

    /// A number that is unique among the objects of all loops.
    private func identity(_ number: Int) -> Int { number * 64 + loop }

    /// The key of an object, with its number in eight digits at the end.
    private func key(_ prefix: Int, _ number: Int) -> [UInt8] {
        if let samples { return samples.key(Self.prefixes[prefix], index: prefix, number: identity(number)) }
        return FillSource.key(Self.prefixes[prefix] + Array("default/".utf8), identity(number))
    }

    private func value(_ prefix: Int, _ number: Int) -> ArraySlice<UInt8> {
        let size = generator.next(in: Self.valueBytes)
        guard let samples else { return values.next(size: size) }
        return samples.value(index: prefix, number: identity(number), size: size, filling: &values)[...]
    }

    /// Makes a call whose token identifies the object: `slot * 64 + prefix`. There are fewer than 64 prefixes.
    private func call(
        _ path: RPCPath, _ message: [UInt8], _ operation: Operation, prefix: Int, slot: Int
    ) -> LoadCall {
        LoadCall(
            path: path, message: message, operation: operation.rawValue, token: slot * 64 + prefix,
            connection: hasConnectionPerResource ? prefix : nil)
    }

    private func create(prefix: Int) -> LoadCall {
        let number = nextNumber
        nextNumber += 1
        let object = Object(number: number, modRevision: 0, isBusy: true)
        let slot = free[prefix].popLast() ?? objects[prefix].count
        if slot == objects[prefix].count { objects[prefix].append(object) } else { objects[prefix][slot] = object }
        let message = RequestBytes.optimisticPut(key: key(prefix, number), value: value(prefix, number), expected: 0)

        return call(RPCPath(.txn), message, .create, prefix: prefix, slot: slot)
    }

    /// Returns `operation` for an existing object that has no call in flight. Returns a creation if no such object is
    /// found.
    private func callOnExistingObject(_ operation: Operation, _ prefix: Int) -> LoadCall {
        let all = objects[prefix]
        for _ in 0..<8 where !all.isEmpty {
            let slot = generator.next(in: 0..<all.count)
            let object = all[slot]
            if object.isBusy || object.modRevision == 0 { continue }

            objects[prefix][slot].isBusy = true
            let key = key(prefix, object.number)
            let message: [UInt8]
            switch operation {
            case .update, .staleUpdate:
                let expected = operation == .update ? object.modRevision : object.modRevision - 1
                message = RequestBytes.optimisticPut(
                    key: key, value: value(prefix, object.number), expected: expected)
            case .delete: message = RequestBytes.optimisticDelete(key: key, expected: object.modRevision)
            default: message = RequestBytes.range(key: key, limit: 1)
            }

            let path = operation == .get ? RPCPath(.range) : RPCPath(.txn)
            return call(path, message, operation, prefix: prefix, slot: slot)
        }
        return create(prefix: prefix)
    }

    private func release(_ token: Int) -> Object {
        objects[token % 64][token / 64].isBusy = false
        return objects[token % 64][token / 64]
    }

    private func completedWrite(_ operation: Operation, _ token: Int, _ reply: UnsafeRawBufferPointer) -> String? {
        let (prefix, slot) = (token % 64, token / 64)
        guard let txn = ReplyReader.txn(reply) else { return "malformed txn response" }
        objects[prefix][slot].isBusy = false
        let known = objects[prefix][slot].modRevision

        if operation == .staleUpdate {
            if txn.succeeded { return "an update with a stale revision succeeded" }
            let returnedCurrentObject = txn.rows == 1 && txn.firstModRevision == known
            return returnedCurrentObject ? nil : "a failed update returned the wrong object"
        }

        guard txn.succeeded else { return "a \(operation.name) with the right revision did not succeed" }
        guard txn.revision > known else { return "revision \(txn.revision) of a write is not after \(known)" }

        acknowledged.revisions[prefix].append(txn.revision)
        if operation == .delete {
            objects[prefix][slot].modRevision = 0
            free[prefix].append(slot)
        } else {
            objects[prefix][slot].modRevision = txn.revision
        }
        return nil
    }

    // MARK: Lists

    private func list(_ page: Page) -> LoadCall {
        let token = (pages.keys.max() ?? 0) + 1
        pages[token] = page
        let message = RequestBytes.range(
            key: page.start, end: Self.end(page.prefix), limit: Self.pageRows, revision: page.revision)
        return LoadCall(path: RPCPath(.range), message: message, operation: Operation.list.rawValue, token: token)
    }

    private func completedPage(_ token: Int, _ reply: UnsafeRawBufferPointer) -> String? {
        guard var page = pages.removeValue(forKey: token) else { return "a page came twice" }
        guard let range = ReplyReader.range(reply) else { return "malformed range response" }

        page.rowsBefore += range.rows
        if page.revision == 0 {
            page.revision = range.revision
            page.count = range.count
        }

        if range.rows < range.count {
            guard range.more, range.rows == Self.pageRows else { return "a page is short" }
            page.start = Array(range.lastKey) + [0]
            waitingPages.append(page)
            return nil
        }

        return page.rowsBefore == page.count
            ? nil : "a list at one revision has \(page.rowsBefore) rows in all its pages and counted \(page.count)"
    }
}
