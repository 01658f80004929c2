/// The reason why nothing, or not all, can be brought back.
package struct UndeleteError: Error, Equatable, CustomStringConvertible {
    /// The cause and the remedy, for people.
    package let message: String

    package var description: String { message }

    static let foreignBackups = failure(
        "they do not match this store. --history chooses another history, and --from shows them on their own")

    static func failure(_ message: String) -> UndeleteError { UndeleteError(message: message) }
}
