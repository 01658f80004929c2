import CMartletPlatform
import MartletPrimitives

/// The address (48 bits) and the length (16 bits) of a key. A long key has its length in the word before it.
struct KeyReference: Equatable, Sendable {
    private let bits: UInt

    private static var longKey: Int { 0xffff }

    /// The size of the block for a key of `count` bytes.
    static func blockBytes(_ count: Int) -> Int { count < longKey ? count : 8 + count }

    /// Copies a key into a block.
    @inline(__always)
    init(copying key: UnsafeRawBufferPointer, to block: UnsafeMutableRawPointer) {
        let start = block + (Self.blockBytes(key.count) - key.count)
        if start != block { block.storeBytes(of: key.count, as: Int.self) }
        if let base = key.baseAddress { start.copyMemory(from: base, byteCount: key.count) }

        invariant(UInt(bitPattern: start) >> 48 == 0, "an address has more than 48 bits")
        bits = UInt(bitPattern: start) << 16 | UInt(min(key.count, Self.longKey))
    }

    private var start: UnsafeMutableRawPointer { UnsafeMutableRawPointer(bitPattern: bits >> 16).unsafelyUnwrapped }

    @inline(__always)
    var count: Int {
        let count = Int(bitPattern: bits) & Self.longKey
        return _fastPath(count < Self.longKey) ? count : (start - 8).loadUnaligned(as: Int.self)
    }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }
    var blockBytes: Int { Self.blockBytes(count) }
    var block: UnsafeMutableRawPointer { start + count - blockBytes }

    /// Prefetches the key's bytes, to avoid a cache miss when they are used.
    @inline(__always)
    func prefetch() {
        martlet_prefetch(start)
        martlet_prefetch(start + count - 1)
    }
}
