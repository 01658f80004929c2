/// The reason why nothing, or not all, can be brought back.
package struct UndeleteError: Error, Equatable, CustomStringConvertible {
    /// The cause and the remedy, for people.
    package let message: String

    package var description: String { message }

    static func failure(_ message: String) -> UndeleteError { UndeleteError(message: message) }
}

/// `1 key`, `2 keys`.
package func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }
