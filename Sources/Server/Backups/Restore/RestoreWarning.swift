/// A reason why a restored state may not be the one that the operator wants.
package struct RestoreWarning: Equatable, Sendable {
    package enum Kind: Sendable {
        /// An older snapshot replaces a bad one, without loss.
        case badSnapshot
        /// The location has other histories or chains that may be meant.
        case choice
        /// The data to replace belongs to another history.
        case otherHistory
        /// The history has a second branch, whose changes the state lacks.
        case forked
    }

    package let kind: Kind
    /// The message for the operator.
    package let text: String

    package init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }
}
