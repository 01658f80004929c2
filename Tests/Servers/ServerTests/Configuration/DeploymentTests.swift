import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// The server starts with the flags, variables and files that people use for etcd.
    @Suite("deployments") struct Deployments {
        @Test("the server starts, and can be written and read")
        func starts() async throws {
            let files = try await Certificates()
            try await files.issue("server", serial: 1)

            try await forEach(Deployment.all, atOnce: 4) { deployment in
                do {
                    try await check(deployment, files)
                } catch {
                    throw TestFailure("\(deployment.name): \(error)")
                }
            }
            files.folder.remove()
        }

        private func check(_ deployment: Deployment, _ files: Certificates) async throws {
            let folder = try TestDirectory("deployment")
            let client = try FreePorts.next()
            let peer = try FreePorts.next()
            let values = [
                ("CLIENT", "\(client)"), ("PEER", "\(peer)"), ("METRICS", "\(try FreePorts.next())"),
                ("HTTP", "\(try FreePorts.next())"), ("DATA", folder.path("data")), ("PKI", files.folder.root),
            ]
            func lines(_ text: String) -> [String] {
                Self.filled(text, values).split(separator: "\n").map(String.init)
            }

            var flags = lines(deployment.flags)
            if !deployment.file.isEmpty {
                let path = folder.path("etcd.yaml")
                try Self.filled(deployment.file, values).write(toFile: path, atomically: false, encoding: .utf8)
                flags = ["--config-file", path]
            }

            let variables = lines(deployment.environment).map { line in
                let parts = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                return (String(parts[0]), String(parts[1]))
            }

            let server = try TestServer(
                .martlet, folder: folder, clientPort: client, peerPort: peer,
                scheme: deployment.isSecure ? "https" : "http", arguments: flags,
                environment: Dictionary(variables) { $1 })
            try await server.start()

            var tool = ["--endpoints", server.endpoint]
            if deployment.isSecure {
                let certificate = files.certificate("server")
                let key = files.key("server")
                tool += ["--cacert", files.authority, "--cert", certificate, "--key", key]
            }

            try await Tool.succeed(tool + ["put", "a", "b"])
            #expect(try await Tool.succeed(tool + ["get", "a"]) == "a\nb\n", "\(deployment.name)")

            for warning in deployment.warnings { #expect(server.logText.contains(warning), "\(server.logTail)") }
            // One deployment sets ETCD_ROOT_PASSWORD to this word.
            #expect(!server.logText.contains("secret"))
            await server.discard()
        }

        private static func filled(_ text: String, _ values: [(String, String)]) -> String {
            values.reduce(text) { text, value in
                // Replaces an upper-case placeholder only where it is not part of a longer name.
                text.replacingOccurrences(
                    of: "(?<![A-Z_])\(value.0)(?![A-Z_])", with: value.1, options: .regularExpression)
            }
        }
    }
}
