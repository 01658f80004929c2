/// Finds the ends of the JSON objects in a text that arrives in parts. Each byte is examined once. `JSONRequestReader`
/// checks the syntax.
package struct JSONFraming: Sendable {
    private var position = 0
    private var depth = 0
    private var isInString = false
    private var isEscaped = false

    package init() {}

    /// Returns the length of the text's first item: an object, white space, or a word that is not an object. Returns
    /// nil if that item is incomplete.
    ///
    /// - Parameter text: After a result of nil, pass the same text with more bytes. After a length, pass the text that
    ///   follows the item.
    package mutating func firstLength(in text: UnsafeRawBufferPointer) -> Int? {
        guard let first = text.first else { return nil }
        if Self.isSpace(first) { return text.firstIndex { !Self.isSpace($0) } ?? text.count }

        // `null` is an empty message. Anything else but an object is an error from its first byte on.
        if first == UInt8(ascii: "n") { return text.count >= 4 ? 4 : nil }
        guard first == UInt8(ascii: "{") else { return 1 }

        while position < text.count {
            note(text[position])
            position += 1
            guard depth == 0 else { continue }
            defer { self = JSONFraming() }
            return position
        }
        return nil
    }

    private mutating func note(_ byte: UInt8) {
        if isEscaped {
            isEscaped = false
        } else if byte == UInt8(ascii: "\"") {
            isInString.toggle()
        } else if isInString {
            isEscaped = byte == UInt8(ascii: "\\")
        } else if byte == UInt8(ascii: "{") {
            depth += 1
        } else if byte == UInt8(ascii: "}") {
            depth -= 1
        }
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09 }
}
