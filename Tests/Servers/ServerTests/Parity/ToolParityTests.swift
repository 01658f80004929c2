import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Under their names, martletctl must do what the real etcdctl and etcdutl do. Each tool has an etcd of its own, so
    /// that every difference is the tool's.
    @Suite("martletctl as etcdctl and etcdutl") struct ToolParity {
        /// Lines that differ on purpose. Only their exit code must be the same.
        private static let deviations: Set<String> = [
            // The version is that of the API.
            "version"
        ]

        @Test("etcdctl: the output, the error and the exit code are the same")
        func etcdctl() async throws {
            try await forEach(EtcdctlScript.all + EtcdctlScript.grammar, atOnce: 2) { script in
                try await withServer(.etcd, ["--bcrypt-cost=4"]) { one in
                    try await withServer(.etcd, ["--bcrypt-cost=4"]) { other in try await compare(script, one, other) }
                }
            }
        }

        private func compare(_ script: EtcdctlScript, _ one: TestServer, _ other: TestServer) async throws {
            let folder = try TestDirectory("tools")
            defer { folder.remove() }
            let theirs = try await ScriptRun(one, folder)
            let ours = try await ScriptRun(other, folder)
            let real = try Binaries.referenceEtcdctl()
            let link = try Tool.link("etcdctl", in: folder)

            for step in script.steps {
                async let reference = theirs.run(step, program: real)
                let actual = try await ours.run(step, program: link)
                expectSame(actual, try await reference, step.arguments.joined(separator: " "))
            }
        }

        @Test("etcdutl: the output, the error and the exit code are the same")
        func etcdutl() async throws {
            let folder = try TestDirectory("tools")
            defer { folder.remove() }
            let file = folder.path("snapshot")
            let link = try Tool.link("etcdutl", in: folder)
            try await withServer(.etcd) { etcd in
                for line in ["put a 1", "put a 2", "put b 1", "del b", "snapshot save \(file)"] {
                    try await Tool.reference("etcdctl", ["--endpoints", etcd.endpoint] + EtcdctlStep(line).arguments)
                }
            }

            let lines = [
                "snapshot status FILE", "s st FILE -w json", "-w table snapshot stat FILE", "snap -wfields status FILE",
                "snapshot status FILE -w protobuf", "snapshot status FILE -w x", "snapshot status",
                "snapshot status FILE x",
                "snapshot status FILE.missing", "snapshot restore --data-dir FILE.new", "snapshot restore FILE --name",
                "defrag", "d", "x",
                "v",
            ]

            for line in lines {
                let arguments = EtcdctlStep(line.replacing("FILE", with: file)).arguments
                let environment = ["ETCDCTL_WRITE_OUT": "json"]
                var expected = try await Shell.run(
                    [Binaries.reference("etcdutl")] + arguments, environment: environment)
                expected.output = expected.output.replacing("3.5", with: "3.7")
                expectSame(try await Shell.run([link] + arguments, environment: environment), expected, line)
            }
        }

        private func expectSame(_ actual: Shell.Result, _ expected: Shell.Result, _ line: String) {
            // Where the real tool crashes, there is nothing to follow.
            if expected.errors.contains("panic: ") { return }
            #expect(actual.exitStatus == expected.exitStatus, "\(line): \(actual.errors)")
            if Self.deviations.contains(line) { return }

            // After a wrong flag etcdctl prints its whole help. martletctl only points to it.
            let output = expected.output.hasPrefix("NAME:") ? "" : expected.output
            #expect(Self.withoutAdditions(actual.output, to: output) == output, "\(line)")

            // The parser has its own words for a value of the wrong type.
            if actual.errors.hasPrefix("Error: The value '") { return }
            #expect(Self.error(actual) == Self.error(expected), "\(line)")
        }

        private static func error(_ result: Shell.Result) -> Substring? {
            result.errors.split(separator: "\n").first { $0.hasPrefix("Error: ") }
        }

        /// Removes the fields of etcdctl 3.7, and the columns of a table that follow those of `old`.
        static func withoutAdditions(_ output: String, to old: String) -> String {
            let field = /"(StorageVersion|DBSizeInUse|DBSizeQuota|Downgrade\w+|HashRevision)" : .*\n/
            let text = output.replacing(field, with: "").replacing(/("clientURLS":\[[^\]]*\]),[^}]*/) { $0.1 }
            guard old.hasPrefix("+-") else { return text }
            return zip(text.split(separator: "\n"), old.split(separator: "\n")).map { $0.prefix($1.count) + "\n" }
                .joined()
        }
    }
}

extension Tool {
    /// Creates a symlink to martletctl with another name, and returns its path.
    static func link(_ name: String, in folder: TestDirectory) throws -> String {
        let path = folder.path(name)
        try FileManager.default.createSymbolicLink(atPath: path, withDestinationPath: Binaries.martlet() + "ctl")
        return path
    }
}
