/// The reason why nothing, or not all, can be brought back.
package struct UndeleteError: Error, Equatable, CustomStringConvertible {
    /// The cause and the remedy, for people.
    package let message: String

    package var description: String { message }

    static let foreignBackups = failure(
        "they do not match this store. --history chooses another history, and --from shows them on their own")

    static func failure(_ message: String) -> UndeleteError { UndeleteError(message: message) }
}

/// A count with its noun, such as `1 key` or `2 keys`.
package func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

/// Quotes a word for a shell, if it needs that.
package func shellWord(_ text: String) -> String {
    let isPlain = !text.isEmpty && text.allSatisfy { $0.isLetter || $0.isNumber || "/:._-+@".contains($0) }
    return isPlain ? text : "'" + text.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
}
