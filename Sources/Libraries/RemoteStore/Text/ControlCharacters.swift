import MartletPrimitives

/// Replaces the characters that a terminal would obey with escapes such as `\u001b`.
package enum ControlCharacters {
    /// - Parameter keepsLayout: true to keep line feeds and tabs.
    package static func escaped(_ text: String, keepsLayout: Bool) -> String {
        if text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7f || $0 == 0x0a && keepsLayout }) { return text }

        var result = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            switch scalar.value {
            case 0x09 where keepsLayout, 0x0a where keepsLayout: result.append(scalar)
            case _ where scalar.controlsTerminal:
                result.append(contentsOf: ("\\u" + scalar.value.hex(width: 4)).unicodeScalars)
            default: result.append(scalar)
            }
        }
        return String(result)
    }
}
