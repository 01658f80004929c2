import Glibc
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests the flags, errors and exit codes of `martletctl`.
    @Suite("the tool's command line") struct CommandLineTests {
        private static let failing = [
            "get a", "get a b --prefix", "get a -w wrong", "get", "put a b", "put a b --lease=zz", "del a",
            "member list",
            "lease grant 10", "lease revoke 12", "alarm list", "compaction x", "defrag", "endpoint health",
            "endpoint status", "endpoint --cluster status", "endpoint hashkv", "move-leader 12", "move-leader zz",
            "snapshot save", "snapshot save unwritten", "get a --cert nofile",
            "get a --cert nofile --key nofile", "get a --cacert nofile", "get a --insecure-discovery=false",
            "get a --discovery-srv-name x", "get a --endpoints=", "lock", "elect", "elect a", "elect a b --listen",
            "make-mirror", "check perf --load huge",
        ]

        @Test("errors have etcdctl's exit code and last line, without a server and with wrong flags")
        func failures() async throws {
            let nobody = "127.0.0.1:\(try FreePorts.next())"
            try await withThrowingTaskGroup(of: Void.self) { group in
                // The commands mostly wait for timeouts, so several run at the same time.
                for (index, line) in Self.failing.enumerated() {
                    if index >= 6 { try await group.next() }
                    group.addTask { try await compare(line, nobody) }
                }
                try await group.waitForAll()
            }
        }

        private func compare(_ line: String, _ nobody: String) async throws {
            let words = line.split(separator: " ").map(String.init)
            let endpoints = line.contains("--endpoints") ? [] : ["--endpoints", nobody]
            // etcdctl's dial does not wait for the server. A short --dial-timeout only makes it fail in another way
            // when the machine is busy.
            let arguments = ["--command-timeout=300ms"] + endpoints + words

            let expected = try await Shell.run(
                [try Binaries.referenceEtcdctl()] + arguments, environment: ["ETCDCTL_API": "3"])
            let actual = try await Tool.run(arguments)

            #expect(actual.exitStatus == expected.exitStatus, "\(line)")
            #expect(actual.output == expected.output, "\(line)")
            #expect(lastLine(actual.errors) == lastLine(expected.errors), "\(line)")
        }

        private func lastLine(_ text: String) -> Substring? { text.split(separator: "\n").last }

        @Test("the error for an unreachable endpoint has its name and the reason")
        func unreachable() async throws {
            let endpoint = "127.0.0.1:\(try FreePorts.next())"
            var result = try await Tool.run(["--endpoints", endpoint, "get", "a", "--command-timeout=1s"])
            // On a busy machine the first second may pass before the first attempt.
            if !result.errors.contains("refused") {
                result = try await Tool.run(["--endpoints", endpoint, "get", "a", "--command-timeout=30s"])
            }

            #expect(result.exitStatus == 1)
            #expect(result.output == "")
            #expect(result.errors.hasPrefix("cannot connect to \(endpoint): "))
            #expect(result.errors.contains(": connection refused\n"))
            #expect(!result.errors.contains("errno"))
        }

        @Test(
            "every kind of command that cannot connect names the address and what to check",
            arguments: ["token create", "endpoint health", "endpoint status", "defrag", "du"])
        func connectionAdvice(command: String) async throws {
            let folder = try TestDirectory("advice")
            defer { folder.remove() }
            let endpoint = "unix://" + folder.path("absent.sock")
            let words = command.split(separator: " ").map(String.init)

            let result = try await Tool.run(words + ["--endpoints", endpoint, "--command-timeout=3s"])
            #expect(result.exitStatus == 1, "\(result.errors)")
            #expect(!result.errors.contains("errno"), "\(result.errors)")

            // On a busy machine the reason can be a timeout.
            let report = result.errors.split(separator: "\n").drop { !$0.hasPrefix("cannot connect to \(endpoint): ") }
            #expect(report.dropFirst().first?.hasPrefix("  Check that ") == true, "\(result.errors)")
        }

        @Test("lock runs a command while it holds the lock, and ends with its status")
        func lock() async throws {
            try await withServer(.martlet) { server in
                let arguments = ["--endpoints", "127.0.0.1:\(server.clientPort)"]
                let script = #"test -n "$ETCD_LOCK_REV" && echo "$ETCD_LOCK_KEY"; exit 3"#

                let run = try await Tool.run(arguments + ["lock", "name", "--", "sh", "-c", script])
                #expect(run.exitStatus == 3, "\(run.errors)")
                #expect(run.errors == "Error: exit status 3\n", "\(run.errors)")
                #expect(run.output.hasPrefix("name/"))

                let left = try await Tool.run(arguments + ["get", "name/", "--prefix"])
                #expect(left.exitStatus == 0)
                #expect(left.output == "")
            }
        }

        @Test("get reads objects, gives a hint for a kind, and receives keys in parts; bench runs martlet-bench")
        func forwards() async throws {
            try await withServer(.martlet) { server in
                func run(_ line: String) async throws -> Shell.Result {
                    try await server.etcdctl(EtcdctlStep(line).arguments, program: Binaries.martlet() + "ctl")
                }

                let object = #"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a","namespace":"b"}}"#
                #expect(try await run("put /registry/configmaps/b/a \(object)").exitStatus == 0)
                #expect(try await run("get cm -A -oname").output == "configmap/a\n")

                let bare = try await run("get cm")
                #expect(bare.exitStatus == 0)
                #expect(bare.output == "")
                #expect(bare.errors.contains("martletctl resource get cm"))

                let bench = try await run("bench put --total 50 --warm-up 0s --conns 1 --clients 2 --consistency s")
                #expect(bench.exitStatus == 0, "\(bench.errors)")
                #expect(bench.output.contains("throughput"), "\(bench.errors)")

                for flags in ["", "--limit 20", "--keys-only --rev 30"] {
                    let line = "get /martlet-bench/ --prefix -w json \(flags)"
                    let whole = try await run(line).output
                    #expect(try await run(line + " --stream").output == whole)
                    #expect(whole.contains("kvs"))
                }
            }
        }

        @Test("an endpoint that accepts a connection and stays silent leaves time for the next")
        func silentEndpoint() async throws {
            try await withBothServers { server, silent in
                silent.signal(SIGSTOP)
                defer { silent.signal(SIGCONT) }

                let endpoints = ["--endpoints", silent.endpoint, "--endpoints", server.endpoint]
                let limits = ["--dial-timeout=60s", "--command-timeout=10s"]
                let output = try await Tool.succeed(endpoints + limits + ["put", "a", "b"])
                #expect(output == "OK\n")
            }
        }

        @Test("a password from standard input serves all clients of a command")
        func typedPassword() async throws {
            try await withServer(.martlet) { server in
                let arguments = ["--user", "root", "endpoint", "status", "--cluster"]
                let result = try await server.etcdctl(arguments, input: "word\n", program: Binaries.martlet() + "ctl")
                #expect(result.exitStatus == 0, "\(result.errors)")
            }
        }

        @Test("an answer longer than --max-recv-bytes is not taken")
        func receiveLimit() async throws {
            try await withServer(.martlet) { server in
                let arguments = ["--endpoints", "127.0.0.1:\(server.clientPort)"]
                let put = try await Tool.run(arguments + ["put", "big", String(repeating: "x", count: 2000)])
                #expect(put.exitStatus == 0, "\(put.errors)")

                let taken = try await Tool.run(arguments + ["get", "big", "--max-recv-bytes=3000"])
                #expect(taken.exitStatus == 0, "\(taken.errors)")
                #expect(taken.output.utf8.count == 2005, "\(taken.errors)")

                let refused = try await Tool.run(arguments + ["get", "big", "--max-recv-bytes=1000"])
                #expect(refused.exitStatus == 1)
                #expect(refused.output == "")
                #expect(refused.errors.contains("received message larger than max"), "\(refused.errors)")
            }
        }

        @Test(
            "martlet-bench removes exactly the keys that it has put",
            arguments: [
                "put", "range --key-space-size 50", "list --key-space-size 50", "txn-mixed", "watch --watchers 2",
            ])
        func benchKeys(workload: String) async throws {
            try await withServer(.martlet) { server in
                let endpoint = ["--endpoints", "127.0.0.1:\(server.clientPort)"]
                try await Tool.succeed(endpoint + ["put", "00000002", "mine"])
                let bench =
                    workload.split(separator: " ").map(String.init)
                    + ["--total", "50", "--warm-up", "0s", "--conns", "1", "--clients", "2"]
                let list = ["get", "", "--prefix", "--keys-only"]

                try await Tool.bench(endpoint, bench + ["--keep"])
                #expect(try await Tool.succeed(endpoint + list).contains("/martlet-bench/"))

                try await Tool.bench(endpoint, bench)
                #expect(try await Tool.succeed(endpoint + list) == "00000002\n\n")
            }
        }

        @Test(
            "--help works after any other arguments",
            arguments: ["help", "", "lease", "help lease grant", "lease grant -h"])
        func help(_ line: String) async throws {
            let words = line.split(separator: " ").map(String.init)
            let result = try await Tool.run(["--endpoints", "127.0.0.1:1"] + words)

            #expect(result.exitStatus == 0)
            #expect(result.output.contains("USAGE: martletctl"))
            #expect(result.errors == "")
        }

        @Test(
            "errors for unsupported commands and flags have advice",
            arguments: [
                ("nonsense", "Run 'martletctl --help' for usage."),
                ("lease x", "Run 'martletctl lease --help' for usage."),
                ("lease grant --x", "Run 'martletctl lease grant --help' for usage."),
                ("completion csh", "bash, zsh or fish"),
                ("defrag --data-dir x", "etcdutl"),
            ])
        func advice(line: String, expected: String) async throws {
            let result = try await Tool.run(line.split(separator: " ").map(String.init))

            #expect(result.exitStatus == 1)
            #expect(result.output == "")
            #expect(result.errors.contains(expected))
        }
    }
}
