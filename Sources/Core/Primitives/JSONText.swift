/// Writes JSON in the order of the calls, without a newline at the end.
///
/// Characters that YAML does not allow in quoted text are escaped, so the result is also valid YAML.
package struct JSONText: Sendable {
    /// Everything written so far, in UTF-8.
    package private(set) var bytes: [UInt8] = []
    /// The number of spaces for each level; nil for one line without spaces.
    private let indentation: Int?
    private let escapesHTML: Bool
    private var level = 0
    /// True if the current object or array already has a member.
    private var hasMembers = false
    /// True if the name of a field was written last, so that its value must follow.
    private var isAfterName = false

    /// - Parameter escapesHTML: Whether to escape `<`, `>` and `&`, too, as Go does by default.
    package init(indentation: Int? = nil, escapesHTML: Bool = false) {
        self.indentation = indentation
        self.escapesHTML = escapesHTML
    }

    /// Everything written so far.
    package var text: String { String(decoding: bytes, as: UTF8.self) }

    /// The string in quotes, with escapes.
    package static func quoted(_ string: String) -> String {
        var json = JSONText()
        json.value(string)
        return json.text
    }

    // MARK: Values

    /// Writes an object whose fields `fill` writes.
    package mutating func object(_ fill: (inout JSONText) -> Void) { nested("{", "}", fill) }

    /// Writes an array whose elements `fill` writes.
    package mutating func array(_ fill: (inout JSONText) -> Void) { nested("[", "]", fill) }

    package mutating func value(_ number: some BinaryInteger) { token(String(number)) }
    package mutating func value(_ flag: Bool) { token(flag ? "true" : "false") }
    package mutating func null() { token("null") }

    /// Writes the shortest decimal number that reads back as the same value, or null for infinity and NaN.
    package mutating func value(_ number: Double) { token(number.isFinite ? "\(number)" : "null") }

    package mutating func value(_ string: String) {
        beginValue()
        append(quoted: string)
        hasMembers = true
    }

    /// Writes bytes as standard base64.
    package mutating func value(_ bytes: some Collection<UInt8>) {
        token("\"" + String(decoding: Base64.standard.encode(bytes), as: UTF8.self) + "\"")
    }

    // MARK: Fields

    /// Writes the name of a field. Its value follows.
    package mutating func name(_ name: String) {
        beginValue()
        append(quoted: name)
        append(indentation == nil ? ":" : ": ")
        isAfterName = true
    }

    package mutating func field(_ name: String, _ number: some BinaryInteger) {
        self.name(name)
        value(number)
    }

    package mutating func field(_ name: String, _ number: Double) {
        self.name(name)
        value(number)
    }

    package mutating func field(_ name: String, _ flag: Bool) {
        self.name(name)
        value(flag)
    }

    package mutating func field(_ name: String, _ string: String) {
        self.name(name)
        value(string)
    }

    package mutating func field(_ name: String, object fill: (inout JSONText) -> Void) {
        self.name(name)
        object(fill)
    }

    package mutating func field(_ name: String, array fill: (inout JSONText) -> Void) {
        self.name(name)
        array(fill)
    }

    // MARK: Fields that are left out when they have their zero value, as protobuf's JSON does

    package mutating func field(_ name: String, unlessZero number: some BinaryInteger) {
        if number != 0 { field(name, number) }
    }

    package mutating func field(_ name: String, unlessFalse flag: Bool) {
        if flag { field(name, flag) }
    }

    package mutating func field(_ name: String, unlessEmpty string: String) {
        if !string.isEmpty { field(name, string) }
    }

    package mutating func field(_ name: String, unlessEmpty bytes: some Collection<UInt8>) {
        if bytes.isEmpty { return }
        self.name(name)
        value(bytes)
    }

    package mutating func field(_ name: String, unlessEmpty strings: [String]) {
        if strings.isEmpty { return }
        field(name, array: { json in for string in strings { json.value(string) } })
    }

    // MARK: Layout

    private mutating func token(_ text: String) {
        beginValue()
        append(text)
        hasMembers = true
    }

    private mutating func nested(_ open: String, _ close: String, _ fill: (inout JSONText) -> Void) {
        beginValue()
        append(open)

        level += 1
        hasMembers = false
        fill(&self)
        level -= 1

        if hasMembers { newLine() }
        append(close)
        hasMembers = true
    }

    /// Writes the separator before the next value or the next field's name.
    private mutating func beginValue() {
        if isAfterName {
            isAfterName = false
            return
        }

        if hasMembers { append(",") }
        if level > 0 { newLine() }
    }

    private mutating func newLine() {
        guard let indentation else { return }
        bytes.append(0x0a)
        bytes += repeatElement(0x20, count: level * indentation)
    }

    private mutating func append(_ text: String) { bytes += text.utf8 }

    private mutating func append(quoted text: String) {
        append("\"")
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": append("\\\"")
            case "\\": append("\\\\")
            case "\n": append("\\n")
            case "\r": append("\\r")
            case "\t": append("\\t")
            case "<" where escapesHTML, ">" where escapesHTML, "&" where escapesHTML, "\u{0}"..<" ",
                "\u{7f}"..."\u{9f}", "\u{2028}", "\u{2029}", "\u{feff}", "\u{fffe}", "\u{ffff}":
                append("\\u" + scalar.value.hex(width: 4))
            default: bytes += UTF8.encode(scalar).unsafelyUnwrapped
            }
        }
        append("\"")
    }
}
