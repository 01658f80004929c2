import RemoteStore

/// Makes text from a store, a server or a file safe to print. Characters that a terminal would obey become `\u001b`,
/// which JSON and quoted YAML read back as the same character. etcdctl's formats for keys and values stay raw.
package enum TerminalText {
    /// The text on one line, for a cell or a name.
    package static func line(_ text: String) -> String { ControlCharacters.escaped(text, keepsLayout: false) }

    /// The text with its line feeds and tabs.
    static func lines(_ text: String) -> String { ControlCharacters.escaped(text, keepsLayout: true) }
}
