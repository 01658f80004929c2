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

    /// Runs a shell command and returns its combined output.
    package static func run(_ line: String) async throws -> Result {
        try await run(["/bin/sh", "-c", "exec 2>&1; " + line], atMost: .seconds(90))
    }
}
