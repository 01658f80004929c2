// Writes a name so that another program reads it as text. Whoever may create an object chooses its name, and root
// pastes the commands that contain it. Nothing here may look at a `Character`: see `TextAsBytes.swift`.

/// Quotes the text, if necessary, so that a shell reads it as one word.
package func shellWord(_ text: String) -> String {
    // zsh expands an equals sign at the beginning of a word.
    let isPlain = !text.isEmpty && !text.starts(withByte: "=") && text.utf8.allSatisfy(isPlainInShell)
    if isPlain { return text }

    // Backslashes leave the quotes too, because fish obeys them inside.
    return "'" + text.replacing(bytes: ["'": #"'\''"#, "\\": #"'\\'"#]) + "'"
}

/// The line that gives a program these words; nil unless all of them are typable.
package func shellCommand(_ words: [String]) -> String? {
    guard words.allSatisfy(isTypable) else { return nil }
    return words.map(shellWord).joined(separator: " ")
}

/// The part of a line that names an object to martletctl or kubectl; nil if no line can name it.
package func objectWords(kind: String, name: String, namespace: String?) -> String? {
    guard !kind.starts(withByte: "-"), namespace?.starts(withByte: "-") != true else { return nil }

    // A Role can have a name such as `--yes`, which is a flag even in quotes.
    var words = [kind, name]
    if name.starts(withByte: "-") { words = ["\(kind)/\(name)"] }
    if let namespace { words += ["-n", namespace] }
    return shellCommand(words)
}

/// True if the text is the same after it was printed and pasted. Control characters are printed as escapes, and U+FFFD
/// stands for bytes that were not UTF-8, so a command with either would name something else.
package func isTypable(_ text: String) -> Bool {
    !text.unicodeScalars.contains { $0.controlsTerminal || $0 == "\u{fffd}" }
}

/// A quoted string of YAML, on one line.
package func yamlString(_ text: String) -> String {
    let needsEscapes = text.unicodeScalars.contains {
        $0.controlsTerminal || $0 == "\u{feff}" || $0 == "\u{fffe}" || $0 == "\u{ffff}"
    }
    if needsEscapes { return JSONText.quoted(text) }
    return "'" + text.replacing(bytes: ["'": "''"]) + "'"
}

/// The value of a variable in systemd's `EnvironmentFile`. Source: systemd.exec(5).
package func environmentValue(_ text: String) -> String {
    let needsQuotes = text.unicodeScalars.contains { $0.properties.isWhitespace || "\"'\\".unicodeScalars.contains($0) }
    guard needsQuotes else { return text }
    return "\"" + text.replacing(bytes: ["\"": "\\\"", "\\": "\\\\"]) + "\""
}

/// A path as one word of a setting in a unit of systemd. Source: systemd.syntax(7).
///
/// A list of paths has no escape for a line break. It becomes `?`, so that the rest of the path is no further setting.
package func unitWord(_ path: String) -> String {
    environmentValue(path.replacing(bytes: ["%": "%%", "\n": "?", "\r": "?"]))
}

extension Unicode.Scalar {
    /// True for controls, line separators, and the characters that reverse the direction of the following text.
    package var controlsTerminal: Bool {
        switch value {
        case 0..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069: true
        default: false
        }
    }
}

private func isPlainInShell(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "a"..."z", "A"..."Z", "0"..."9", "/", "-", "_", ".", ":", ",", "@", "=", "+": true
    default: false
    }
}
