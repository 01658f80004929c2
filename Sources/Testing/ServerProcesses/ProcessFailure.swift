/// A process did not start, or failed later. The description says why.
package struct ProcessFailure: Error, Sendable, CustomStringConvertible {
    package let description: String

    /// True if the program is not installed.
    package let isMissingProgram: Bool

    package init(_ description: String, isMissingProgram: Bool = false) {
        self.description = description
        self.isMissingProgram = isMissingProgram
    }
}
