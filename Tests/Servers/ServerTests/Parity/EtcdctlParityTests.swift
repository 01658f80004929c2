import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// The real etcdctl must get the same results from both servers.
    @Suite("etcdctl parity") struct EtcdctlParity {
        @Test("the output and the exit code are the same")
        func parity() async throws {
            try await forEach(EtcdctlScript.all, atOnce: 2) { try await parity($0) }
        }

        private func parity(_ script: EtcdctlScript) async throws {
            try await withBothServers { martlet, etcd in
                let folder = try TestDirectory("parity")
                defer { folder.remove() }
                let expectedRun = try await ScriptRun(etcd, folder)
                let actualRun = try await ScriptRun(martlet, folder)

                for step in script.steps {
                    async let theirs = expectedRun.run(step)
                    let actual = try await actualRun.run(step)
                    let expected = try await theirs

                    let line = "etcdctl \(step.arguments.joined(separator: " ")) <<< \(step.input.debugDescription)"
                    #expect(actual.exitStatus == expected.exitStatus, "\(script.name): \(line)")
                    #expect(actual.output == expected.output, "\(script.name): \(line)")
                    #expect(actual.errors == expected.errors, "\(script.name): \(line)")
                }
            }
        }

        @Test("martletctl shows users and roles as etcdctl does")
        func tool() async throws {
            try await withBothServers(["--bcrypt-cost=4"]) { martlet, etcd in
                let folder = try TestDirectory("tool")
                defer { folder.remove() }
                let expectedRun = try await ScriptRun(etcd, folder)
                let actualRun = try await ScriptRun(martlet, folder)

                for step in EtcdctlScript.users.steps {
                    let expected = try await expectedRun.run(step, program: try Binaries.referenceEtcdctl())
                    let actual = try await actualRun.run(step, program: try Binaries.martlet() + "ctl")

                    let line = step.arguments.joined(separator: " ")
                    #expect(actual.exitStatus == expected.exitStatus, "\(line)")
                    #expect(actual.output == expected.output, "\(line)")
                    #expect(lastError(actual) == lastError(expected), "\(line)")
                }
            }
        }

        /// The last line that is not etcdctl's own log.
        private func lastError(_ result: Shell.Result) -> Substring? {
            result.errors.split(separator: "\n").last { !$0.hasPrefix("{") }
        }

        @Test("a lease from grant to expiry")
        func lease() async throws {
            try await withBothServers { martlet, etcd in
                async let theirs = leaseLife(etcd)
                let actual = try await leaseLife(martlet)
                let expected = try await theirs
                #expect(actual == expected)
            }
        }

        private func leaseLife(_ server: TestServer) async throws -> [String] {
            var outputs: [String] = []
            let granted = try await server.etcdctl(["lease", "grant", "100"]).output
            let id = String(granted.split(separator: " ").dropFirst().first ?? "")
            #expect(id.count == 16)

            let lines = [
                "lease list", "put leased value --lease=\(id)", "put other value --lease=\(id)",
                "get leased -w fields",
                "lease timetolive \(id) --keys", "lease keep-alive --once \(id)", "put other value",
                "lease timetolive \(id) --keys", "put leased v2 --ignore-lease",
                "put leased --ignore-value --lease=\(id)",
                "lease revoke \(id)", "get leased", "get other", "lease list", "lease revoke \(id)",
            ]
            for line in lines {
                let result = try await server.etcdctl(line.split(separator: " ").map(String.init))
                outputs.append(
                    Self.maskLease(result.output, id) + "|" + String(result.exitStatus))
            }
            return outputs
        }

        private static func maskLease(_ text: String, _ id: String) -> String {
            // etcd returns the keys of a lease in random order.
            text.replacing(/attached keys\(\[(.*)\]\)/) { match in
                "attached keys([" + match.1.split(separator: " ").sorted().joined(separator: " ") + "])"
            }
            .replacingOccurrences(of: id, with: "LEASE")
            .replacingOccurrences(of: String(Int64(id, radix: 16) ?? 0), with: "LEASE")
            .replacingOccurrences(
                of: #"remaining\(\d+s\)"#, with: "remaining(s)", options: .regularExpression
            )
            .replacingOccurrences(
                of: #""(ClusterID|MemberID|RaftTerm)" : \d+"#, with: "", options: .regularExpression)
        }

        /// Command lines with the last value that each of them prints: `k2` is written before `k`.
        private static let watches = [
            ("watch k --rev=1", "k"), ("watch k --prefix --rev=2", "k"), ("watch k --prefix --rev=1 --prev-kv", "k"),
            ("watch k1 k3 --rev=1", "k2"), ("watch '' --prefix --rev=3 -w json", "k"),
            ("watch k --prefix --rev=1 -w fields", "k"), ("watch k --from-key --rev=1", "k"),
            ("watch k2 --rev=1 --prev-kv -w json", "k2"), ("watch k --prefix --rev=2 --hex", "k"),
            ("watch k --prefix --rev=1 --progress-notify -w json", "k"),
        ]

        @Test("watches print the same old and new events")
        func watch() async throws {
            try await withBothServers { martlet, etcd in
                func etcdctl(_ line: String) async throws {
                    let words = line.split(separator: " ").map(String.init)
                    for server in [martlet, etcd] { #expect(try await server.etcdctl(words).exitStatus == 0) }
                }
                for line in ["put k 1", "put k1 2", "put k2 3", "put k 4", "del k1", "put k2 5", "del k --prefix"] {
                    try await etcdctl(line)
                }

                let folder = try TestDirectory("watch")
                defer { folder.remove() }
                let expected = try Self.watches.enumerated().map { try Watching(etcd, $1.0, folder, $0) }
                let actual = try Self.watches.enumerated().map { try Watching(martlet, $1.0, folder, $0) }
                for watching in expected + actual {
                    try await eventually("the history of \(watching.line)") { !watching.text.isEmpty }
                }

                try await etcdctl("put k2 last-k2")
                try await etcdctl("put k last-k")

                let masks = [
                    try await OutputMask(server: etcd, folder: folder),
                    try await OutputMask(server: martlet, folder: folder),
                ]
                for (number, (line, key)) in Self.watches.enumerated() {
                    for watching in [expected[number], actual[number]] {
                        try await eventually("the end of \(line): \(watching.text)") {
                            watching.hasEnded || watching.shows("last-\(key)")
                        }
                    }

                    // Some formats have further fields after the value.
                    try? await eventually("the same") {
                        masks[1].apply(to: actual[number].text) == masks[0].apply(to: expected[number].text)
                    }
                    #expect(masks[1].apply(to: actual[number].text) == masks[0].apply(to: expected[number].text))
                }

                for watching in expected + actual { await watching.end() }
            }
        }

        @Test("check perf", .soak)
        func checkPerfInRealTime() async throws {
            try await withServer { server in
                let result = try await server.etcdctl(["check", "perf", "--load=s"], atMost: .seconds(120))
                #expect(result.exitStatus == 0, "\(result.output) \(result.errors)")
                #expect(!result.output.contains("FAIL"), "\(result.output) \(result.errors)")
            }
        }

        @Test("watch of a compacted revision ends with the same error")
        func watchCompacted() async throws {
            try await withBothServers { martlet, etcd in
                for server in [martlet, etcd] {
                    for line in ["put k 1", "put k 2", "put k 3", "compaction 4"] {
                        _ = try await server.etcdctl(line.split(separator: " ").map(String.init))
                    }
                }

                let expected = try await etcd.etcdctl(["watch", "k", "--rev=2"])
                let actual = try await martlet.etcdctl(["watch", "k", "--rev=2"])

                #expect(actual.exitStatus == expected.exitStatus)
                #expect(actual.output == expected.output)
                #expect(actual.errors.contains("required revision has been compacted"))
                #expect(expected.errors.contains("required revision has been compacted"))
            }
        }
    }
}

/// A running `etcdctl watch`.
private struct Watching {
    let line: String
    private let path: String
    private let child: ChildProcess

    init(_ server: TestServer, _ line: String, _ folder: TestDirectory, _ number: Int) throws {
        self.line = line
        path = folder.path("\(server.kind.rawValue)-\(number)")
        child = try ChildProcess(
            [try Binaries.etcdctl(), "--endpoints", "127.0.0.1:\(server.clientPort)"] + EtcdctlStep(line).arguments,
            environment: ["ETCDCTL_API": "3"], output: path, errors: path)
    }

    var text: String { Shell.read(path) }

    /// True if a value and the end of its line were printed, as text, in hexadecimal or in base64.
    func shows(_ value: String) -> Bool {
        let hex = value.utf8.map { "\\x" + String($0, radix: 16) }.joined()
        let base64 = Data(value.utf8).base64EncodedString()
        let text = text
        return text.hasSuffix("\n") && [value, hex, base64].contains { text.contains($0) }
    }

    /// True if the process has exited, for example because this etcdctl does not know a flag.
    var hasEnded: Bool { child.exitStatus != nil }

    func end() async {
        child.signal(SIGKILL)
        _ = await child.wait(atMost: .seconds(60))
    }
}

/// One server with the results of a script.
struct ScriptRun {
    let server: TestServer
    let mask: OutputMask
    let folder: TestDirectory
    let memberID: String
    let nobody: String

    init(_ server: TestServer, _ folder: TestDirectory) async throws {
        self.server = server
        self.folder = folder
        nobody = "127.0.0.1:\(try FreePorts.next())"

        var mask = try await OutputMask(server: server, folder: folder)
        mask.literals += [(nobody, "NOBODY"), (":\(server.clientPort)", ":PORT")]
        self.mask = mask

        let client = try server.client()
        memberID = String(try await client.status().header.memberID, radix: 16)
        await client.close()
    }

    func run(_ step: EtcdctlStep, program: String? = nil) async throws -> Shell.Result {
        let own = folder.root + "/\(server.kind.rawValue)-\(server.peerPort)"
        try? FileManager.default.createDirectory(atPath: own, withIntermediateDirectories: true)
        let arguments = step.arguments.map {
            $0.replacingOccurrences(of: "FOLDER", with: own).replacingOccurrences(of: "MEMBER", with: memberID)
                .replacingOccurrences(of: "PORT", with: "\(server.clientPort)")
                .replacingOccurrences(of: "NOBODY", with: nobody)
        }

        var result = try await server.etcdctl(arguments, input: step.input, program: program)
        result.output = mask.apply(to: result.output.replacingOccurrences(of: own, with: "OWN"))
        result.errors = mask.apply(to: result.errors.replacingOccurrences(of: own, with: "OWN"))
        if arguments.contains("protobuf") {
            // The protobuf output contains the IDs of the header. The other formats cover the rest.
            result.output = result.output.isEmpty ? "" : "PROTOBUF"
        }
        return result
    }
}
