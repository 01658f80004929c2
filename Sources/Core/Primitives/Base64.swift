/// Bytes as text. Source: RFC 4648, sections 4 and 5.
package enum Base64: Sendable {
    /// With `+` and `/`, padded.
    case standard
    /// With `-` and `_`, not padded: for URLs and tokens.
    case url

    private static let common = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)
    private static let standardAlphabet = common + Array("+/".utf8)
    private static let urlAlphabet = common + Array("-_".utf8)

    package func encode(_ bytes: some Collection<UInt8>) -> [UInt8] {
        let alphabet = self == .url ? Self.urlAlphabet : Self.standardAlphabet
        var output: [UInt8] = []
        output.reserveCapacity((bytes.count + 2) / 3 * 4)

        var iterator = bytes.makeIterator()
        while let first = iterator.next() {
            let second = iterator.next()
            let third = second == nil ? nil : iterator.next()
            let group = UInt32(first) << 16 | UInt32(second ?? 0) << 8 | UInt32(third ?? 0)
            output.append(alphabet[Int(group >> 18)])
            output.append(alphabet[Int(group >> 12 & 63)])
            if second != nil { output.append(alphabet[Int(group >> 6 & 63)]) }
            if third != nil { output.append(alphabet[Int(group & 63)]) }
        }

        if self == .standard {
            while output.count % 4 != 0 { output.append(UInt8(ascii: "=")) }
        }
        return output
    }

    /// Decodes a text. Returns nil if it is not valid in this variant of Base64.
    package func decode(_ text: some Collection<UInt8>) -> [UInt8]? {
        var digits = Array(text)
        if self == .standard {
            guard digits.count % 4 == 0 else { return nil }
            for _ in 0..<2 where digits.last == UInt8(ascii: "=") {
                digits.removeLast()
            }
        }
        guard digits.count % 4 != 1 else { return nil }

        var output: [UInt8] = []
        output.reserveCapacity(digits.count * 3 / 4)
        var group: UInt32 = 0
        var bits = 0
        for digit in digits {
            guard let value = value(of: digit) else { return nil }
            group = group << 6 | value
            bits += 6

            guard bits >= 8 else { continue }
            bits -= 8
            output.append(UInt8(truncatingIfNeeded: group >> UInt32(bits)))
            group &= (1 << UInt32(bits)) - 1
        }
        return output
    }

    /// Decodes a text in either alphabet, padded or not. Returns nil for invalid text.
    package static func decode(_ text: some Collection<UInt8>) -> [UInt8]? {
        var digits = Array(text)
        let isWhole = digits.count % 4 == 0
        for _ in 0..<2 where isWhole && digits.last == UInt8(ascii: "=") {
            digits.removeLast()
        }

        for index in digits.indices {
            if digits[index] == UInt8(ascii: "+") { digits[index] = UInt8(ascii: "-") }
            if digits[index] == UInt8(ascii: "/") { digits[index] = UInt8(ascii: "_") }
        }
        return url.decode(digits)
    }

    private func value(of digit: UInt8) -> UInt32? {
        switch digit {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(digit - UInt8(ascii: "A"))
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(digit - UInt8(ascii: "a")) + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(digit - UInt8(ascii: "0")) + 52
        case self == .url ? UInt8(ascii: "-") : UInt8(ascii: "+"): 62
        case self == .url ? UInt8(ascii: "_") : UInt8(ascii: "/"): 63
        default: nil
        }
    }
}
