package import MartletPrimitives

extension PRNG {
    /// Random bytes. Tests are not optimised, so a loop of their own would take most of their time.
    package mutating func bytes(count: Int) -> Bytes {
        Bytes((0..<count).map { _ in UInt8(truncatingIfNeeded: next()) })
    }
}
