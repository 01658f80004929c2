import FoundationEssentials
import Glibc
import MartletIOInterfaces
import MartletSystemIO

/// Runs a command until it exits, and collects its output.
package enum Shell {
    package struct Result: Sendable {
        package var exitStatus: Int32
        package var output: String
        package var errors: String
    }

    /// Runs a command with `input` as its standard input. Throws if it does not exit in time.
    package static func run(
        _ arguments: [String], environment: [String: String] = [:], input: String = "",
        atMost limit: Duration = .seconds(60)
    ) async throws -> Result {
        let directory = try TemporaryDirectory("command")
        try input.write(toFile: directory.path("in"), atomically: false, encoding: .utf8)

        let child = try ChildProcess(
            arguments, environment: environment, input: directory.path("in"), output: directory.path("out"),
            errors: directory.path("err"))

        guard let status = await child.wait(atMost: limit) else {
            child.signal(SIGKILL)
            _ = await child.wait(atMost: .seconds(60))
            throw ProcessFailure("\(arguments.joined(separator: " ")) did not exit within \(limit)")
        }

        return Result(
            exitStatus: status, output: read(directory.path("out")), errors: read(directory.path("err")))
    }

    /// Reads a file as text. Bytes that are not UTF-8 are replaced.
    package static func read(_ path: String) -> String {
        String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
    }
}
