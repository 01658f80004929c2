/// The typed value of a scalar. The rules are those of go-yaml v2, through which etcd and kubectl read their files:
/// `y` and `on` are true, `0644` is octal, `22:22` and dates are strings.
package enum YAMLScalar: Sendable, Equatable {
    case null
    case bool(Bool)
    /// From `Int64.min` to `UInt64.max`. Numbers beyond that are floats.
    case integer(Int128)
    /// It can be infinite or not a number.
    case float(Double)
    case string(String)

    /// Resolves a scalar without quotes.
    package init(plain text: String) {
        // Every value but a string is spelled in ASCII.
        guard text.utf8.allSatisfy({ $0 < 0x80 }) else {
            self = .string(text)
            return
        }

        switch text {
        case "", "~", "null", "Null", "NULL": self = .null
        case "y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON": self = .bool(true)
        case "n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF": self = .bool(false)
        case ".nan", ".NaN", ".NAN": self = .float(.nan)
        case ".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF": self = .float(.infinity)
        case "-.inf", "-.Inf", "-.INF": self = .float(-.infinity)
        default: self = Self.number(text) ?? .string(text)
        }
    }

    /// The name that the scalar has as the key of a JSON object. Null has none.
    var name: String? {
        switch self {
        case .null: nil
        case .bool(let value): "\(value)"
        case .integer(let value): "\(value)"
        case .float(let value): Self.name(of: Float(value))
        case .string(let text): text
        }
    }

    private static func number(_ text: String) -> YAMLScalar? {
        guard let first = text.utf8.first, "+-.0123456789".utf8.contains(first) else { return nil }

        let bare = String(decoding: text.utf8.filter { $0 != UInt8(ascii: "_") }, as: UTF8.self)
        if let value = integer(bare) { return .integer(value) }

        // `Double` alone would also accept `0x1p3` and `-inf`.
        guard bare.utf8.allSatisfy({ "+-.0123456789eE".utf8.contains($0) }), !text.hasPrefix("._"),
            let value = Double(bare), value.isFinite
        else { return nil }
        return .float(value)
    }

    private static func integer(_ text: String) -> Int128? {
        let sign = text.prefix(text.hasPrefix("-") || text.hasPrefix("+") ? 1 : 0)
        var digits = text.dropFirst(sign.count)
        var radix = digits.hasPrefix("0") ? 8 : 10
        if let base = ["0x": 16, "0o": 8, "0b": 2][digits.prefix(2).lowercased()] {
            radix = base
            digits = digits.dropFirst(2)
        }

        guard digits.first?.isHexDigit == true else { return nil }
        if sign.isEmpty { return UInt64(digits, radix: radix).map { Int128($0) } }
        return Int64(sign + digits, radix: radix).map { Int128($0) }
    }

    /// Formats a float as Go does: with the fewest digits, and with an exponent from a million on.
    private static func name(of value: Float) -> String {
        if value.isNaN { return ".nan" }
        if value.isInfinite { return value < 0 ? "-.inf" : ".inf" }

        let text = "\(value)"
        guard !text.contains("e") else { return text }
        guard abs(value) >= 1e6 else { return text.hasSuffix(".0") ? String(text.dropLast(2)) : text }

        var digits = text.filter(\.isNumber)
        while digits.last == "0" { digits.removeLast() }
        let exponent = text.prefix { $0 != "." }.count(where: \.isNumber) - 1
        let fraction = digits.count > 1 ? "." + digits.dropFirst() : ""
        return "\(value < 0 ? "-" : "")\(digits.prefix(1))\(fraction)e+0\(exponent)"
    }
}
