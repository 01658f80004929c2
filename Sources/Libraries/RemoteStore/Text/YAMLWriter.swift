import MartletPrimitives
import MartletYAML

/// Writes values as YAML in block style, with sorted keys. Strings that a parser could read as a number, boolean or
/// date are quoted.
package struct YAMLWriter {
    /// YAML allows 1,024 characters in a key without `?`.
    private static let simpleKeyBytesMax = 1000

    private var text = ""

    /// The value as a YAML document, ending in a newline.
    package static func text(of value: JSONValue) -> String {
        var writer = YAMLWriter()
        writer.write(value, level: 0, context: .line)
        return writer.text
    }

    /// What precedes a value on its line.
    private enum Context {
        /// At the start of a line.
        case line
        /// After `key:`.
        case key
        /// After `- `.
        case dash
    }

    private mutating func write(_ value: JSONValue, level: Int, context: Context) {
        switch value {
        case .object(let members) where !members.isEmpty:
            if context == .key { text += "\n" }
            for (index, member) in members.sortedMembers.enumerated() {
                if index > 0 || context != .dash { indent(level) }
                writeKey(member.name, level: level)
                write(member.value, level: Self.isArray(member.value) ? level : level + 1, context: .key)
            }
        case .array(let elements) where !elements.isEmpty:
            if context == .key { text += "\n" }
            for (index, element) in elements.enumerated() {
                if index > 0 || context != .dash { indent(level) }
                text += "- "
                write(element, level: level + 1, context: .dash)
            }
        default:
            if context == .key { text += " " }
            writeScalar(value, level: level)
        }
    }

    private mutating func writeKey(_ name: String, level: Int) {
        let key = Self.scalar(name)
        if key.utf8.count > Self.simpleKeyBytesMax {
            text += "? \(key)\n"
            indent(level)
        } else {
            text += key
        }
        text += ":"
    }

    private static func isArray(_ value: JSONValue) -> Bool {
        if case .array(let elements) = value { return !elements.isEmpty }
        return false
    }

    private mutating func writeScalar(_ value: JSONValue, level: Int) {
        switch value {
        case .null: text += "null"
        case .bool(let value): text += value ? "true" : "false"
        case .integer(let value): text += String(value)
        case .number(let value): text += value.isFinite ? "\(value)" : "null"
        case .array: text += "[]"
        case .object: text += "{}"
        case .string(let string):
            if Self.isLiteral(string) {
                text += "|" + Self.chompingIndicator(for: string)

                var lines = string.split(separator: "\n", omittingEmptySubsequences: false)
                if string.hasSuffix("\n") { lines.removeLast() }
                for line in lines {
                    text += "\n"
                    if !line.isEmpty { indent(max(1, level)) }
                    text += line
                }
            } else {
                text += Self.scalar(string)
            }
        }
        text += "\n"
    }

    /// The indicator with which a literal block keeps the string's trailing line feeds: several, one or none.
    private static func chompingIndicator(for string: String) -> String {
        if string.hasSuffix("\n\n") { return "+" }
        return string.hasSuffix("\n") ? "" : "-"
    }

    private mutating func indent(_ level: Int) { text += String(repeating: "  ", count: level) }

    /// True if a literal block can hold the text: printable characters only, and no leading blanks, which would count
    /// as indentation.
    private static func isLiteral(_ string: String) -> Bool {
        guard string.contains("\n"), let first = string.unicodeScalars.first, first != " ", first != "\n" else {
            return false
        }
        return string.unicodeScalars.allSatisfy { $0 == "\n" || isPrintable($0) }
            && !string.split(separator: "\n").contains { $0.hasSuffix(" ") || $0.hasSuffix("\t") }
    }

    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x20...0x7e, 0xa0...0xd7ff, 0xe000...0xfefe, 0xff00...0xfffd, 0x10000...0x10ffff:
            // Line separators, and the characters that reverse the direction of text on a terminal.
            !(0x2028...0x202e ~= scalar.value || 0x2066...0x2069 ~= scalar.value)
        default: false
        }
    }

    /// A string on one line: plain if it reads back unchanged, else in double quotes.
    static func scalar(_ string: String) -> String {
        isPlain(string) ? string : JSONText.quoted(string)
    }

    private static func isPlain(_ string: String) -> Bool {
        guard case .string = YAMLScalar(plain: string), let first = string.unicodeScalars.first,
            let last = string.unicodeScalars.last
        else { return false }

        if "-?:,[]{}#&*!|>'\"%@`= ~<".unicodeScalars.contains(first) || last == " " || last == ":" { return false }
        if first.properties.numericType != nil || first == "." || first == "+" { return looksSafe(string) }

        // The search is over scalars, because a space and a following combining accent would form one `Character`.
        let scalars = string.unicodeScalars
        let marks: [(Unicode.Scalar, Unicode.Scalar)] = [(":", " "), (" ", "#")]
        let hasMark = zip(scalars, scalars.dropFirst()).contains { pair in marks.contains { $0 == pair } }
        return scalars.allSatisfy(isPrintable) && !hasMark
    }

    /// A string that begins like a number is plain only if no YAML version reads it as a number or date.
    private static func looksSafe(_ string: String) -> Bool {
        let scalars = string.unicodeScalars
        return scalars.contains { isLetter($0) && !"eExXoObBtTzZ".unicodeScalars.contains($0) }
            && scalars.allSatisfy { isLetter($0) || "0123456789.-_/".unicodeScalars.contains($0) }
            && !string.lowercased().hasPrefix("0x")
    }

    private static func isLetter(_ scalar: Unicode.Scalar) -> Bool {
        scalar.isASCII && scalar.properties.isAlphabetic
    }
}
