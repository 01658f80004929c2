/// A process did not start, or failed later. The description says why.
package struct ProcessFailure: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
