/// Stops the process if `condition` is false, in release builds, too. A violated invariant is a bug, after which the
/// data cannot be trusted. Errors of disk, network and input are values, never invariants.
@inlinable
@inline(__always)
package func invariant(
    _ condition: @autoclosure () -> Bool,
    _ message: @autoclosure () -> String,
    file: StaticString = #fileID,
    line: UInt = #line
) {
    if _fastPath(condition()) { return }
    invariantFailed(message(), file: file, line: line)
}

/// Reports a violated invariant and stops the process, in place of Swift's own message. A program with a log sets this
/// once, before any of its threads can fail.
package nonisolated(unsafe) var reportViolation: (@Sendable (String) -> Never)?

/// Stops the process because an invariant is violated.
@usableFromInline
@inline(never)
package func invariantFailed(_ message: String, file: StaticString = #fileID, line: UInt = #line) -> Never {
    if let reportViolation { reportViolation("invariant: \(message) (\(file):\(line))") }
    fatalError("invariant: \(message)", file: file, line: line)
}
