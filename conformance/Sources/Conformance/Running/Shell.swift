import FoundationEssentials
package import MartletServerProcesses

/// Runs other programs, for checks that must not use the project's own code.
extension Shell {
    static func requireOpenSSL() throws {
        let paths = (ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin").split(separator: ":")
        guard paths.contains(where: { FileManager.default.isExecutableFile(atPath: $0 + "/openssl") }) else {
            throw CaseSkip("the openssl command is not installed")
        }
    }

    /// Runs the user's command that restarts the store. Throws `SuiteError` if it fails.
    static func runRestart(_ line: String) async throws {
        // A store that the command starts needs the user's ETCD_ variables, and the signals that the suite ignores.
        let arguments = ["env", "--default-signal=INT,TERM", "/bin/sh", "-c", "exec 2>&1; " + line]
        let limit = Duration.seconds(60).atLeastMinimumWait
        let result: Result
        do {
            result = try await run(arguments, environment: ProcessInfo.processInfo.environment, atMost: limit)
        } catch {
            throw SuiteError("--restart-command must start the store in the background, and exit: \(error)")
        }

        if result.exitStatus == 0 { return }
        let output = result.output.suffix(500).split(separator: "\n").joined(separator: "; ")
        throw SuiteError("--restart-command exited with status \(result.exitStatus) and the output '\(output)'")
    }

    /// Runs a shell command and returns its combined output.
    package static func run(_ line: String) async throws -> Result {
        try await Transcript.recording(
            { line }, describe: { String($0.output.suffix(500)) },
            { try await run(["/bin/sh", "-c", "exec 2>&1; " + line], atMost: .seconds(90)) })
    }
}
