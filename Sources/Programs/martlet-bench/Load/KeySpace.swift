import MartletPrimitives

/// The keys of a workload: a prefix and a number in base 36 with a fixed number of digits. Keys have equal lengths, are
/// printable, and sort like their numbers.
struct KeySpace: Sendable {
    /// The prefix of every key that a workload puts, except those of the Kubernetes workload.
    static let root = Array("/martlet-bench/".utf8)
    /// The prefix of the keys of a key space.
    static let prefix = root + Array("keys/".utf8)

    /// Number of different keys.
    let count: Int
    /// The number of digits after the prefix.
    let digits: Int
    private let isSequential: Bool
    private var generator: PRNG
    private var position: Int

    /// Makes a sequence of ascending keys, which starts at `first` and wraps around, or random keys from `seed`.
    /// Returns nil if `digits` are too few for `count` keys.
    init?(count: Int, digits: Int, isSequential: Bool, seed: UInt64, first: Int = 0) {
        guard count > 0, digits > 0 else { return nil }

        var capacity = 1
        for _ in 0..<digits where capacity < count { capacity *= 36 }
        guard capacity >= count else { return nil }

        self.count = count
        self.digits = digits
        self.isSequential = isSequential
        generator = PRNG(seed: seed)
        position = first
    }

    /// The number of the next key.
    mutating func next() -> Int {
        guard isSequential else { return generator.next(in: 0..<count) }
        defer { position = position + 1 == count ? 0 : position + 1 }
        return position
    }

    /// Fills `buffer` with the digits of `number`.
    static func write(_ number: Int, into buffer: UnsafeMutableRawBufferPointer) {
        var rest = number
        for index in buffer.indices.reversed() {
            let digit = UInt8(rest % 36)
            buffer[index] = digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10
            rest /= 36
        }
    }

    /// The key of `number`.
    func key(_ number: Int) -> [UInt8] {
        let prefix = Self.prefix
        return [UInt8](unsafeUninitializedCapacity: prefix.count + digits) { buffer, initialized in
            let bytes = UnsafeMutableRawBufferPointer(buffer)
            bytes.copyBytes(from: prefix)
            Self.write(number, into: UnsafeMutableRawBufferPointer(rebasing: bytes[prefix.count...]))
            initialized = prefix.count + digits
        }
    }
}

/// Random bytes for values. Consecutive values differ. Binary values cannot be compressed; text values shrink by a
/// quarter.
struct ValuePool: Sendable {
    private let bytes: [UInt8]
    private let sizeMax: Int
    private var offset = 0

    /// Makes a pool for values of up to `sizeMax` bytes. Text values consist of letters, digits, + and /.
    init(sizeMax: Int, seed: UInt64, isText: Bool = false) {
        var generator = PRNG(seed: seed)
        self.sizeMax = sizeMax
        let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
        bytes = (0..<(sizeMax + 4096)).map { _ in
            let byte = UInt8(truncatingIfNeeded: generator.next())
            return isText ? digits[Int(byte & 63)] : byte
        }
    }

    /// The next value, of `size` bytes (at most `sizeMax`).
    mutating func next(size: Int) -> ArraySlice<UInt8> {
        offset = offset >= 4096 - 61 ? 0 : offset + 61
        return bytes[offset..<offset + min(size, sizeMax)]
    }
}
