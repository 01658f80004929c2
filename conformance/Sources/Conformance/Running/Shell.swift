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

    /// Quotes a word for a shell, if that is necessary.
    static func quoted(_ word: String) -> String {
        let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_./:,=".contains($0) }
        return isPlain ? word : "'" + word.replacing("'", with: #"'\''"#) + "'"
    }

    /// Runs a shell command and returns its combined output.
    package static func run(_ line: String) async throws -> Result {
        try await Transcript.recording(
            { line }, describe: { String($0.output.suffix(500)) },
            { try await run(["/bin/sh", "-c", "exec 2>&1; " + line], atMost: .seconds(90)) })
    }
}
