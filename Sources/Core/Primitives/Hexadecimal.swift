extension BinaryInteger {
    /// The number in lower-case hexadecimal, padded to `width` characters.
    package func hex(width: Int = 0, padding: String = "0") -> String {
        let digits = String(self, radix: 16)
        return String(repeating: padding, count: max(0, width - digits.utf8.count)) + digits
    }
}

extension Sequence<UInt8> {
    /// Two lower-case hexadecimal digits for each byte.
    package func hex() -> String { map { $0.hex(width: 2) }.joined() }
}
