import MartletClient
import MartletPrimitives
import MartletTransport
import MartletWire

/// Puts of values of one size.
final class PutSource: LoadSource {
    let operations = ["put"]
    private var keys: KeySpace
    private var values: ValuePool
    private let valueBytes: Int

    init(keys: KeySpace, valueBytes: Int, seed: UInt64) {
        self.keys = keys
        self.valueBytes = valueBytes
        values = ValuePool(sizeMax: valueBytes, seed: seed)
    }

    func next() -> LoadCall? {
        let message = RequestBytes.put(key: keys.key(keys.next()), value: values.next(size: valueBytes))
        return LoadCall(path: RPCPath(.put), message: message, operation: 0)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        ReplyReader.header(reply) == nil ? "malformed put response" : nil
    }
}

/// Reads of one key that exists.
final class RangeSource: LoadSource {
    let operations = ["range"]
    private var keys: KeySpace
    private let isSerializable: Bool

    init(keys: KeySpace, isSerializable: Bool) {
        self.keys = keys
        self.isSerializable = isSerializable
    }

    func next() -> LoadCall? {
        let message = RequestBytes.range(key: keys.key(keys.next()), isSerializable: isSerializable)
        return LoadCall(path: RPCPath(.range), message: message, operation: 0)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        guard let range = ReplyReader.range(reply) else { return "malformed range response" }
        return range.rows == 1 ? nil : "a key that was written is missing"
    }
}

/// Ranges with a limit and puts, each in a transaction without compares. etcd's own benchmark tool measures the same
/// mix.
final class MixedSource: LoadSource {
    let operations = ["txn-range", "txn-put"]
    private var keys: KeySpace
    private var values: ValuePool
    private let valueBytes: Int
    private let limit: Int
    private let isSerializable: Bool
    /// Reads per write.
    private let readsPerWrite: Double
    private var generator: PRNG

    init(
        keys: KeySpace, valueBytes: Int, limit: Int, readsPerWrite: Double, isSerializable: Bool, seed: UInt64
    ) {
        self.keys = keys
        self.valueBytes = valueBytes
        self.limit = limit
        self.readsPerWrite = readsPerWrite
        self.isSerializable = isSerializable
        values = ValuePool(sizeMax: valueBytes, seed: seed)
        generator = PRNG(seed: seed ^ 0x5eed)
    }

    func next() -> LoadCall? {
        let isRead = Double.random(in: 0..<(readsPerWrite + 1), using: &generator) < readsPerWrite
        let key = keys.key(keys.next())
        if isRead {
            let range = RequestBytes.range(
                key: key, end: KeyRange.prefixEnd(KeySpace.prefix), limit: limit, isSerializable: isSerializable)
            return LoadCall(path: RPCPath(.txn), message: RequestBytes.txn(range: range), operation: 0)
        }

        let put = RequestBytes.put(key: key, value: values.next(size: valueBytes))
        return LoadCall(path: RPCPath(.txn), message: RequestBytes.txn(put: put), operation: 1)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        ReplyReader.txn(reply)?.succeeded == true ? nil : "a transaction without compares did not succeed"
    }
}

/// Reads of a whole prefix in one response.
final class ListSource: LoadSource {
    let operations = ["list"]
    private let message: [UInt8]
    private let rowsExpected: Int
    /// Size of all responses, bytes.
    private(set) var bytes = 0

    init(prefix: [UInt8], end: [UInt8], rowsExpected: Int, isSerializable: Bool) {
        message = RequestBytes.range(key: prefix, end: end, isSerializable: isSerializable)
        self.rowsExpected = rowsExpected
    }

    func next() -> LoadCall? { LoadCall(path: RPCPath(.range), message: message, operation: 0) }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        bytes += reply.count
        guard let range = ReplyReader.range(reply) else { return "malformed range response" }
        if range.rows == rowsExpected, range.count == rowsExpected, !range.more { return nil }
        return "a list has \(range.rows) rows and counts \(range.count) instead of \(rowsExpected)"
    }
}

/// Puts each key of a sequence once, to fill a store.
final class FillSource: LoadSource {
    let operations = ["put"]
    private let prefix: [UInt8]
    private let valueBytes: Int
    private var values: ValuePool
    private var numbers: Range<Int>
    private let lease: Int64

    /// Each key is `prefix` followed by a number from `numbers`, written with eight digits.
    init(prefix: [UInt8], numbers: Range<Int>, valueBytes: Int, lease: Int64 = 0, seed: UInt64) {
        self.lease = lease
        self.prefix = prefix
        self.numbers = numbers
        self.valueBytes = valueBytes
        values = ValuePool(sizeMax: valueBytes, seed: seed)
    }

    func next() -> LoadCall? {
        guard let number = numbers.popFirst() else { return nil }
        let message = RequestBytes.put(
            key: Self.key(prefix, number), value: values.next(size: valueBytes), lease: lease)
        return LoadCall(path: RPCPath(.put), message: message, operation: 0)
    }

    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
        ReplyReader.header(reply) == nil ? "malformed put response" : nil
    }

    /// The key of one number.
    static func key(_ prefix: [UInt8], _ number: Int) -> [UInt8] {
        var key = prefix + [UInt8](repeating: 0, count: 8)
        key.withUnsafeMutableBytes { bytes in
            KeySpace.write(number, into: UnsafeMutableRawBufferPointer(rebasing: bytes[prefix.count...]))
        }
        return key
    }
}
