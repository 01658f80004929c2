import MartletClient
import MartletToolSupport
import MartletTransport
import MartletWire
import NIOCore

/// Creates keys in turn, and then updates them in turn. Each write is a compare-and-swap on the mod revision, as an API
/// server makes it.
final class SwapSource: LoadSource {
    let operations = ["update"]
    private let prefix: [UInt8]
    private let valueBytes: Int
    /// The mod revision of each key: 0 before its creation, and -1 until a write is acknowledged.
    private var revisions: [Int64]
    private var values: ValuePool
    private var number = 0
    /// The acknowledged writes. A workload with a watch subtracts the events that arrive.
    var missingEvents = 0

    init(prefix: [UInt8], keys: Int, valueBytes: Int) {
        self.prefix = prefix
        self.valueBytes = valueBytes
        revisions = Array(repeating: 0, count: keys)
        values = ValuePool(sizeMax: valueBytes, seed: 1)
    }

    func next() -> LoadCall? {
        // A key whose last update is still in flight is skipped.
        let isIdle = { (revision: Int64) in revision >= 0 }
        guard let key = revisions[number...].firstIndex(where: isIdle) ?? revisions.firstIndex(where: isIdle) else {
            return nil
        }

        let message = RequestBytes.optimisticPut(
            key: FillSource.key(prefix, key), value: values.next(size: valueBytes), expected: revisions[key])
        revisions[key] = -1
        number = key + 1
        return LoadCall(path: RPCPath(.txn), message: message, operation: 0, token: key)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        guard let txn = ReplyReader.txn(reply), txn.succeeded else { return "a current update has failed" }
        revisions[call.token] = txn.revision
        missingEvents += 1
        return nil
    }
}

extension SimpleWorkloads {
    /// Needs an empty store, and a target with one event loop.
    static func compareAndSwap(
        _ target: BenchTarget, _ settings: LoadSettings
    ) async throws(CommandError) -> BenchReport {
        try await withHarness(target) { (harness) throws(CommandError) in
            let source = try await harness.makeOnLoops { _ in
                SwapSource(prefix: KeySpace.prefix, keys: settings.keyCount, valueBytes: settings.valueBytes)
            }[0]

            return try await measure(
                harness, settings, workload: "compare-and-swap", operations: ["update"], parameters: []
            ) { _ in source.value }
        }
    }
}
