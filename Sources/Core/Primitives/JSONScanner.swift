/// A JSON syntax or type error, with its position in the text.
package struct JSONError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
}

/// Reads JSON value by value, in the order of the text. Source: RFC 8259.
package struct JSONScanner: Sendable {
    /// Limit of nested arrays and objects.
    private static let depthMax = 600

    private let bytes: [UInt8]
    private var position = 0
    private var depth = 0

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// The first byte of the next token, not consumed; nil at the end of the text.
    package mutating func peek() -> UInt8? {
        while position < bytes.count {
            switch bytes[position] {
            case 0x20, 0x0a, 0x0d, 0x09: position += 1
            default: return bytes[position]
            }
        }
        return nil
    }

    // MARK: Values

    /// Reads an object. `member` gets each name, and reads the value.
    package mutating func object(
        _ member: (inout JSONScanner, String) throws(JSONError) -> Void
    ) throws(JSONError) {
        try list("{", "}") { (json) throws(JSONError) in
            guard json.peek() == UInt8(ascii: "\"") else {
                throw json.failure("expected a field name in quotes")
            }
            let name = try json.string()
            guard json.takes(":") else { throw json.failure("expected a colon after the name \"\(name)\"") }
            try member(&json, name)
        }
    }

    /// Reads an array. `element` reads each value.
    package mutating func array(_ element: (inout JSONScanner) throws(JSONError) -> Void) throws(JSONError) {
        try list("[", "]", element)
    }

    private mutating func list(
        _ open: Unicode.Scalar, _ close: Unicode.Scalar, _ item: (inout JSONScanner) throws(JSONError) -> Void
    ) throws(JSONError) {
        guard takes(open) else { throw failure("expected \(open)") }

        depth += 1
        if depth > Self.depthMax { throw failure("nested deeper than \(Self.depthMax)") }
        defer { depth -= 1 }

        if takes(close) { return }
        while true {
            try item(&self)
            if takes(close) { return }
            guard takes(",") else { throw failure("expected a comma or \(close)") }
        }
    }

    package mutating func string() throws(JSONError) -> String {
        guard takes("\"") else { throw failure("expected text in quotes") }

        var text: [UInt8] = []
        while true {
            let start = position
            while position < bytes.count, Self.isPlain(bytes[position]) { position += 1 }
            text += bytes[start..<position]

            guard position < bytes.count else { throw failure("a string has no closing quote") }
            guard bytes[position] >= 0x20 else { throw failure("a string contains a control character") }
            position += 1
            if bytes[position - 1] == UInt8(ascii: "\"") { break }
            try escape(to: &text)
        }

        guard let string = String(validating: text, as: UTF8.self) else { throw failure("a string is not valid UTF-8") }
        return string
    }

    /// True for a byte that stands for itself inside a string.
    @inline(__always)
    private static func isPlain(_ byte: UInt8) -> Bool {
        byte >= 0x20 && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
    }

    private mutating func escape(to text: inout [UInt8]) throws(JSONError) {
        guard position < bytes.count else { throw failure("a string has no closing quote") }

        let byte = bytes[position]
        position += 1
        switch byte {
        case UInt8(ascii: "n"): text.append(0x0a)
        case UInt8(ascii: "t"): text.append(0x09)
        case UInt8(ascii: "r"): text.append(0x0d)
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "f"): text.append(0x0c)
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): text.append(byte)
        case UInt8(ascii: "u"): text += try escapedScalar().utf8
        default: throw failure("invalid escape sequence")
        }
    }

    /// A surrogate pair is one character. A single surrogate becomes the replacement character, as in Go.
    private mutating func escapedScalar() throws(JSONError) -> String {
        var scalar = try hexadecimal()
        let isHighSurrogate = 0xd800..<0xdc00 ~= scalar
        if isHighSurrogate, bytes[position...].starts(with: "\\u".utf8) {
            let before = position
            position += 2
            let low = try hexadecimal()
            if 0xdc00..<0xe000 ~= low {
                scalar = 0x10000 + ((scalar - 0xd800) << 10) + (low - 0xdc00)
            } else {
                position = before
            }
        }
        return String(Unicode.Scalar(scalar) ?? "\u{fffd}")
    }

    private mutating func hexadecimal() throws(JSONError) -> UInt32 {
        guard position + 4 <= bytes.count,
            let value = UInt32(String(decoding: bytes[position..<position + 4], as: UTF8.self), radix: 16)
        else { throw failure("\\u needs four hexadecimal digits") }
        position += 4
        return value
    }

    /// Reads a number and returns its text.
    package mutating func number() throws(JSONError) -> String {
        // Peeking skips the white space before the number.
        _ = peek()
        let start = position
        while position < bytes.count, Self.isNumberByte(bytes[position]) { position += 1 }
        let text = String(decoding: bytes[start..<position], as: UTF8.self)

        // `Double` accepts more than JSON does, such as `+1`, `.5`, `01` and `1.`.
        let digits = text.utf8.drop { $0 == UInt8(ascii: "-") }
        let hasLeadingZero = digits.first == UInt8(ascii: "0") && digits.dropFirst().first.map(Self.isDigit) == true
        guard let first = digits.first, Self.isDigit(first), !hasLeadingZero, text.last != ".",
            Double(text)?.isFinite == true
        else {
            position = start
            throw failure("expected a value")
        }
        return text
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }

    private static func isNumberByte(_ byte: UInt8) -> Bool {
        isDigit(byte)
            || [UInt8(ascii: "-"), UInt8(ascii: "+"), UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E")]
                .contains(byte)
    }

    package mutating func bool() throws(JSONError) -> Bool {
        if peek() == UInt8(ascii: "t") {
            try word("true")
            return true
        }
        try word("false")
        return false
    }

    package mutating func null() throws(JSONError) { try word("null") }

    private mutating func word(_ word: String) throws(JSONError) {
        guard peek() != nil, bytes[position...].starts(with: word.utf8) else { throw failure("expected \(word)") }
        position += word.utf8.count
    }

    /// Skips one value of any type.
    package mutating func skip() throws(JSONError) {
        switch peek() {
        case UInt8(ascii: "{"): try object { (json, _) throws(JSONError) in try json.skip() }
        case UInt8(ascii: "["): try array { (json) throws(JSONError) in try json.skip() }
        case UInt8(ascii: "\""): _ = try string()
        case UInt8(ascii: "t"), UInt8(ascii: "f"): _ = try bool()
        case UInt8(ascii: "n"): try null()
        case nil: throw failure("the text ends too early")
        default: _ = try number()
        }
    }

    // MARK: Helpers

    /// Consumes the next token if it is `character`, and returns whether it was.
    private mutating func takes(_ character: Unicode.Scalar) -> Bool {
        guard peek() == UInt8(ascii: character) else { return false }
        position += 1
        return true
    }

    /// Makes an error that names the current line and column.
    package func failure(_ reason: String) -> JSONError {
        let before = bytes.prefix(position)
        let line = before.count { $0 == 0x0a } + 1
        let column = position - (before.lastIndex(of: 0x0a) ?? -1)
        return JSONError(description: "line \(line), column \(column): \(reason)")
    }
}
