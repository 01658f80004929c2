/// Finds an ASCII character as the kernel, a shell and Go do. Swift's own methods compare whole graphemes, so to them a
/// slash or a quote is another character once a combining accent follows it.
extension StringProtocol {
    package func split(
        atByte separator: Unicode.Scalar, maxSplits: Int = .max, omittingEmptySubsequences: Bool = true
    ) -> [Substring] {
        let parts = Substring(self).utf8.split(
            separator: UInt8(ascii: separator), maxSplits: maxSplits,
            omittingEmptySubsequences: omittingEmptySubsequences)
        return parts.map { Substring($0) }
    }

    /// The text before the first separator, or all of it.
    package func prefix(beforeByte separator: Unicode.Scalar) -> Substring {
        Substring(Substring(self).utf8.prefix { $0 != UInt8(ascii: separator) })
    }

    /// The text before the last separator; nil if there is none.
    package func prefix(beforeLastByte separator: Unicode.Scalar) -> String? {
        let bytes = Substring(self).utf8
        return bytes.lastIndex(of: UInt8(ascii: separator)).map { String(decoding: bytes[..<$0], as: UTF8.self) }
    }

    package func starts(withByte first: Unicode.Scalar) -> Bool { utf8.first == UInt8(ascii: first) }

    /// Replaces each of the ASCII characters in one pass.
    package func replacing(bytes replacements: [Unicode.Scalar: String]) -> String {
        var result: [UInt8] = []
        for byte in utf8 {
            if let replacement = replacements[Unicode.Scalar(byte)] {
                result += replacement.utf8
            } else {
                result.append(byte)
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}
