import MartletPrimitives

/// Go's text formats in etcdctl's output: quoted strings, sizes and hexadecimal numbers. Scripts parse them, so they
/// must match byte for byte.
package enum GoText {
    /// Formats bytes as a double-quoted literal. Printable Unicode is unchanged; control characters become `\n` or
    /// `\x07`, other unprintable characters `\u2028`, and invalid UTF-8 `\xff`.
    package static func quoted(_ bytes: some Collection<UInt8>) -> String {
        var text = "\""
        var decoder = UTF8()

        var pending = Array(bytes)[...]
        while let first = pending.first {
            var iterator = pending.makeIterator()
            guard case .scalarValue(let scalar) = decoder.decode(&iterator) else {
                text += escape(first)
                pending = pending.dropFirst()
                decoder = UTF8()
                continue
            }

            pending = pending.dropFirst(UTF8.width(scalar))
            decoder = UTF8()
            append(scalar, to: &text)
        }
        return text + "\""
    }

    /// Formats a string as a double-quoted literal.
    package static func quoted(_ string: String) -> String { quoted(Array(string.utf8)) }

    /// Parses the double-quoted literal at the start of `literal`. Returns nil if it is malformed. `consumed` is its
    /// length with both quotes.
    package static func unquote(_ literal: ArraySlice<UInt8>) -> (bytes: [UInt8], consumed: Int)? {
        guard literal.first == UInt8(ascii: "\"") else { return nil }

        var result: [UInt8] = []
        var index = literal.startIndex + 1
        while index < literal.endIndex {
            let byte = literal[index]
            index += 1
            switch byte {
            case UInt8(ascii: "\""): return (result, index - literal.startIndex)
            case UInt8(ascii: "\n"): return nil
            case UInt8(ascii: "\\"):
                guard let escaped = unescape(literal, at: &index) else { return nil }
                result += escaped
            default: result.append(byte)
            }
        }
        return nil
    }

    /// Parses a boolean.
    package static func bool(_ text: String) -> Bool? {
        if ["true", "1", "t", "T", "TRUE", "True"].contains(text) { return true }
        return ["false", "0", "f", "F", "FALSE", "False"].contains(text) ? false : nil
    }

    /// Parses an integer literal, which may have `0x`, `0o` or `0b` before its digits and `_` between them.
    ///
    /// - Parameter allowsOctal: a leading 0 means base 8.
    package static func integer(_ text: String, _ allowsOctal: Bool) -> Int64? {
        let sign = text.hasPrefix("-") || text.hasPrefix("+") ? text.prefix(1) : ""
        var digits = text.dropFirst(sign.count).lowercased()
        var radix = allowsOctal && digits.hasPrefix("0") ? 8 : 10
        if let prefixRadix = ["0x": 16, "0o": 8, "0b": 2][String(digits.prefix(2))], digits.count > 2 {
            radix = prefixRadix
            digits = "0" + digits.dropFirst(2)
        }

        let groups = digits.split(separator: "_", omittingEmptySubsequences: false)
        guard groups.allSatisfy({ $0.first?.isHexDigit == true }) else { return nil }
        return Int64(String(sign) + groups.joined(), radix: radix)
    }

    /// Returns the message of Go's `strconv.ParseInt` or `ParseUint` for a text that is not a 64-bit number.
    package static func numberError(_ text: String, radix: Int, isSigned: Bool = true) -> String {
        let digits = isSigned && (text.hasPrefix("-") || text.hasPrefix("+")) ? text.dropFirst() : text[...]
        let isNumber = !digits.isEmpty && digits.allSatisfy { $0.isASCII && ($0.hexDigitValue ?? radix) < radix }
        return "strconv.Parse\(isSigned ? "Int" : "Uint"): parsing \(quoted(text)): "
            + (isNumber ? "value out of range" : "invalid syntax")
    }

    /// Formats a size in decimal units. Numbers below ten get one decimal: `25 kB`, `2.1 GB`.
    package static func humanBytes(_ count: UInt64) -> String {
        if count < 10 { return "\(count) B" }

        let units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"]
        var unit = 0
        var divisor: UInt64 = 1
        while unit < units.count - 1, count / divisor >= 1000 {
            divisor *= 1000
            unit += 1
        }

        let tenths = UInt64((Double(count) / Double(divisor) * 10 + 0.5).rounded(.down))
        if tenths >= 100 {
            // Rounds to even, like `printf` without decimals.
            return "\(UInt64((Double(tenths) / 10).rounded(.toNearestOrEven))) \(units[unit])"
        }
        return "\(tenths / 10).\(tenths % 10) \(units[unit])"
    }

    /// Formats every byte as `\x2a`, for `--hex`.
    package static func escapedHex(_ bytes: some Collection<UInt8>) -> String {
        var text = ""
        for byte in bytes { text += escape(byte) }
        return text
    }

    /// Formats a lease ID as 16 hexadecimal digits.
    package static func leaseHex(_ lease: Int64) -> String {
        lease < 0 ? "-" + lease.magnitude.hex(width: 15) : lease.hex(width: 16)
    }

    private static func escape(_ byte: UInt8) -> String {
        "\\x" + byte.hex(width: 2)
    }

    private static func append(_ scalar: Unicode.Scalar, to text: inout String) {
        switch scalar {
        case "\"": text += "\\\""
        case "\\": text += "\\\\"
        case "\u{07}": text += "\\a"
        case "\u{08}": text += "\\b"
        case "\u{0c}": text += "\\f"
        case "\n": text += "\\n"
        case "\r": text += "\\r"
        case "\t": text += "\\t"
        case "\u{0b}": text += "\\v"
        default:
            if isPrintable(scalar) {
                text.unicodeScalars.append(scalar)
            } else if scalar.value < 0x20 {
                text += escape(UInt8(scalar.value))
            } else if scalar.value == 0x7f {
                text += "\\u007f"
            } else if scalar.value < 0x10000 {
                text += "\\u" + scalar.value.hex(width: 4)
            } else {
                text += "\\U" + scalar.value.hex(width: 8)
            }
        }
    }

    /// True for letters, marks, numbers, punctuation, symbols and the ASCII space.
    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        if scalar == " " { return true }
        switch scalar.properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .spaceSeparator, .lineSeparator,
            .paragraphSeparator:
            return false
        default: return true
        }
    }

    /// Parses one escape sequence. `index` is after the backslash before the call, and after the sequence on return.
    private static func unescape(_ literal: ArraySlice<UInt8>, at index: inout Int) -> [UInt8]? {
        guard index < literal.endIndex else { return nil }
        let kind = literal[index]
        index += 1
        switch kind {
        case UInt8(ascii: "a"): return [7]
        case UInt8(ascii: "b"): return [8]
        case UInt8(ascii: "f"): return [12]
        case UInt8(ascii: "n"): return [10]
        case UInt8(ascii: "r"): return [13]
        case UInt8(ascii: "t"): return [9]
        case UInt8(ascii: "v"): return [11]
        case UInt8(ascii: "\\"), UInt8(ascii: "\""): return [kind]
        case UInt8(ascii: "x"):
            guard let value = number(literal, at: &index, digits: 2, radix: 16) else { return nil }
            return [UInt8(value)]
        case UInt8(ascii: "0")...UInt8(ascii: "7"):
            index -= 1
            guard let value = number(literal, at: &index, digits: 3, radix: 8), value < 256 else { return nil }
            return [UInt8(value)]
        case UInt8(ascii: "u"), UInt8(ascii: "U"):
            let digits = kind == UInt8(ascii: "u") ? 4 : 8
            guard let value = number(literal, at: &index, digits: digits, radix: 16),
                let scalar = Unicode.Scalar(value)
            else { return nil }
            return Array(String(scalar).utf8)
        default: return nil
        }
    }

    private static func number(
        _ literal: ArraySlice<UInt8>, at index: inout Int, digits: Int, radix: Int
    ) -> UInt32? {
        guard literal.endIndex - index >= digits else { return nil }
        let text = String(decoding: literal[index..<index + digits], as: UTF8.self)
        guard !text.hasPrefix("+"), !text.hasPrefix("-") else { return nil }
        index += digits
        return UInt32(text, radix: radix)
    }
}
