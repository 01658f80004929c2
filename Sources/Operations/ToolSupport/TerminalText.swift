import RemoteStore

/// Makes text from a store, a server or a file safe to print. Characters that a terminal would obey become `\u001b`,
/// which JSON and quoted YAML read back as the same character. etcdctl's formats for keys and values stay raw.
package enum TerminalText {
    /// Escapes line feeds and tabs too, so that a cell or a name stays on one line.
    package static func line(_ text: String) -> String { ControlCharacters.escaped(text, keepsLayout: false) }

    /// Escapes control characters other than line feeds and tabs.
    static func lines(_ text: String) -> String { ControlCharacters.escaped(text, keepsLayout: true) }
}
