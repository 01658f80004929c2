import Primitives

/// Makes text from a store, a server or a file safe to print. Characters that a terminal would obey become `\u001b`,
/// which JSON and quoted YAML read back as the same character. etcdctl's formats for keys and values stay raw.
package enum TerminalText {
    /// The text on one line, for a cell or a name.
    package static func line(_ text: String) -> String { escaped(text, keepsLayout: false) }

    /// The text with its line feeds and tabs.
    static func lines(_ text: String) -> String { escaped(text, keepsLayout: true) }

    private static func escaped(_ text: String, keepsLayout: Bool) -> String {
        if text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7f || $0 == 0x0a && keepsLayout }) { return text }
        var result = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            switch scalar.value {
            case 0x09 where keepsLayout, 0x0a where keepsLayout: result.append(scalar)
            // Controls, line separators, and the characters that reverse the direction of the following text.
            case 0..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069:
                result.append(contentsOf: ("\\u" + scalar.value.hex(width: 4)).unicodeScalars)
            default: result.append(scalar)
            }
        }
        return String(result)
    }
}
