/// The error of a command: one line for stderr, and etcdctl's exit code.
package struct CommandError: Error, Equatable, CustomStringConvertible {
    /// The exit codes of etcdctl.
    package enum Code: Int32, Sendable {
        /// The server refused the request, or the command failed.
        case failure = 1
        /// The connection was lost, or the lease has expired.
        case badConnection = 2
        /// Invalid interactive input.
        case invalidInput = 3
        /// An unsupported flag value or output format.
        case badFeature = 4
        /// The server ended a watch.
        case interrupted = 5
        /// A file could not be read or written.
        case io = 6
        /// Wrong arguments.
        case badArguments = 128
    }

    /// The process's exit code.
    package var code: Code
    /// The reason in one line, printed after `Error: `. Empty if it was printed already.
    package var message: String

    package var description: String { message }

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Wrong arguments: exit code 128.
    package static func badArguments(_ message: String) -> CommandError { CommandError(.badArguments, message) }

    /// Input that cannot be read: exit code 3.
    package static func invalidInput(_ message: String) -> CommandError { CommandError(.invalidInput, message) }

    /// A format or flag value that is not supported: exit code 4.
    package static func badFeature(_ message: String) -> CommandError { CommandError(.badFeature, message) }

    /// The command failed: exit code 1.
    package static func failure(_ message: String) -> CommandError { CommandError(.failure, message) }
}

/// Turns any error of `body` into the failure of a command.
package func failingCommand<Result>(_ body: () throws -> Result) throws(CommandError) -> Result {
    do { return try body() } catch { throw .failure("\(error)") }
}
