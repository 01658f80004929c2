package import MartletPrimitives

extension PRNG {
    /// Returns random bytes. Test targets are not optimised, so this loop would take most of their time if it were in
    /// them.
    package mutating func bytes(count: Int) -> Bytes {
        Bytes((0..<count).map { _ in UInt8(truncatingIfNeeded: next()) })
    }
}
