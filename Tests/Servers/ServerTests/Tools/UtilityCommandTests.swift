import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Tests the less common commands of etcdctl in `martletctl`.
    @Suite("make-mirror, check, downgrade and completion") struct UtilityCommandTests {
        private func run(_ line: String, at server: TestServer) async throws -> Shell.Result {
            try await server.etcdctl(
                line.split(separator: " ").map(String.init), program: Binaries.martlet() + "ctl", atMost: .seconds(600))
        }

        private func start(_ line: String, at server: TestServer) throws -> ChildProcess {
            let words = "--endpoints \(server.endpoint) --command-timeout=60s \(line)".split(separator: " ")
            return try ChildProcess(
                [Binaries.martlet() + "ctl"] + words.map(String.init), output: server.logPath, errors: server.logPath)
        }

        /// The keys under a prefix, without the prefix, with their values.
        private func contents(_ prefix: String, _ client: EtcdClient) async throws -> [[Data]] {
            try await client.list(prefix).kvs.map { [$0.key.dropFirst(prefix.count), $0.value] }
        }

        @Test("A mirror has the keys and every later change once, also after a restart of the source")
        func mirror() async throws {
            try await withBothServers { source, destination in
                let from = try source.client()
                let to = try destination.client()
                _ = try await from.fill("a/many/", count: 1100, value: Data([0, 255]))
                for key in ["a/large1", "a/large2"] { _ = try await from.put(key, Data(count: 1 << 20)) }
                _ = try await from.put("other", "x")

                let mirror = try start("make-mirror --prefix=a/ --dest-prefix=b/ \(destination.endpoint)", at: source)
                func equal(after value: String) async throws {
                    _ = try await from.put("a/z", value)
                    try await eventually("the mirror has \(value)") {
                        try await to.get("b/z").kvs.first?.value == Data(value.utf8)
                    }
                    // The contents are too large to be shown in a failure.
                    let isEqual = try await contents("a/", from) == contents("b/", to)
                    #expect(isEqual)
                }

                try await equal(after: "copy")

                _ = try await from.deleteRange(.with { ($0.key, $0.rangeEnd) = (Data("a/l".utf8), Data("a/n".utf8)) })
                try await equal(after: "deletion")

                await source.killHard()
                try await source.start()
                _ = try await from.status()
                try await equal(after: "restart")

                #expect(try await to.get("b/z").kvs.first?.version == 3)
                #expect(try await to.range(.with { ($0.key, $0.rangeEnd) = (Data([0]), Data([0])) }).count == 1)
                #expect(mirror.exitStatus == nil)

                let revision = try await from.put("a/new", "v")
                let late = try start(
                    "make-mirror --prefix a/ --no-dest-prefix --rev \(revision) \(destination.endpoint)", at: source)
                try await eventually("the change is copied") { try await to.get("new").count == 1 }
                #expect(try await to.get("z").count == 0)
                #expect(late.exitStatus == nil)

                try await from.compact(revision)
                let refused = try await run("make-mirror --prefix= --rev 2 \(destination.endpoint)", at: source)
                #expect(refused.exitStatus == 1, "\(refused)")
                #expect(refused.errors.contains("has been compacted"), "\(refused)")
            }
        }

        @Test("check perf refuses a prefix in use, and removes its keys, also when it is interrupted")
        func perf() async throws {
            try await withServer { server in
                let client = try server.client()
                _ = try await client.put("/used/key", "v")
                #expect(try await run("check perf --prefix=/used/", at: server).exitStatus == 3)

                let result = try await run("check perf --duration 1s --auto-compact --auto-defrag", at: server)
                // The verdict depends on the machine.
                #expect(result.output.hasSuffix(result.exitStatus == 0 ? "\nPASS\n" : "\nFAIL\n"), "\(result)")
                for text in ["Compacted with", "Defragmented", "writes/s"] { #expect(result.output.contains(text)) }

                let check = try start("check perf --duration 1h", at: server)
                try await eventually("the check writes") { try await client.list("/").count > 1 }
                _ = try await client.put("/etcdctl-check-perf/foreign", "v")
                check.signal(SIGTERM)

                #expect(await check.wait(atMost: .seconds(60)) == 128 + SIGTERM)
                #expect(try await client.list("/").kvs.map(\.value) == [Data("v".utf8), Data("v".utf8)])
            }
        }

        @Test("check datascale writes and deletes 10,000 keys")
        func datascale() async throws {
            try await withServer(.martlet, ["--unsafe-no-fsync"]) { server in
                let result = try await run("check datascale", at: server)
                #expect(result.output.contains("\nPASS: Approximate system memory used : "), "\(result)")

                let left = try await server.client().list("/")
                #expect(left.count == 0)
                #expect(left.header.revision == 10_002)
            }
        }

        @Test("downgrade sends each action")
        func downgrade() async throws {
            try await withServer(.etcd) { etcd in
                try await eventually("the cluster has a version") {
                    try await run("downgrade validate 3.4", at: etcd).output.hasPrefix(
                        "Downgrade validate success, cluster version 3.5")
                }

                #expect(try await run("downgrade enable 3.0", at: etcd).errors.contains("invalid downgrade target"))
                #expect(try await run("downgrade cancel", at: etcd).errors.contains("no inflight downgrade job"))
                #expect(try await run("downgrade enable", at: etcd).exitStatus == 128)
            }
        }

        @Test("A completion script has commands and global flags", arguments: ["bash", "zsh", "fish"])
        func completion(shell: String) async throws {
            let script = try await Tool.succeed(["completion", shell])
            for word in ["make-mirror", "datascale", "dial-timeout"] { #expect(script.contains(word)) }
            guard shell == "bash" else { return }

            let question = """
                COMP_WORDS=(martletctl downgrade val) COMP_CWORD=2
                _martletctl martletctl val downgrade; echo "${COMPREPLY[@]}"
                """
            #expect(try await Shell.run(["bash"], input: script + question).output == "validate\n")

            for (words, last) in [("snapshot status", "status"), ("get --cacert", "--cacert")] {
                let question = """
                    COMP_WORDS=(martletctl \(words) /etc/passw) COMP_CWORD=3
                    _martletctl martletctl /etc/passw \(last); echo "${COMPREPLY[@]}"
                    """
                #expect(try await Shell.run(["bash"], input: script + question).output.contains("/etc/passwd"))
            }
        }
    }
}
