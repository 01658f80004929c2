import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// The runner gives a usable report and cleans up when the store crashes or hangs, or the run is interrupted.
    @Suite("a broken store") struct BrokenStoreTests {
        private let write = Case("kv", "write", doc: "") { try await $0.put("a") }

        /// A script that runs Martlet as its child, records the child's ID, and complains when the child exits.
        private func wrapper(in directory: TestDirectory) throws -> String {
            let script = """
                '\(try Binaries.martlet())' "$@" &
                echo $! >>'\(directory.path("pids"))'
                wait
                echo 'panic: range.go:42' >&2
                """
            try script.write(toFile: directory.path("store"), atomically: true, encoding: .utf8)
            return "sh " + directory.path("store")
        }

        private func servers(in directory: TestDirectory) -> [pid_t] {
            Shell.read(directory.path("pids")).split(separator: "\n").compactMap { pid_t($0) }
        }

        private func hasServer(in directory: TestDirectory) -> Bool {
            servers(in: directory).contains { Shell.read("/proc/\($0)/cmdline").contains("--data-dir") }
        }

        @Test("a crash fails one case, with the server's output, and no child of a script is left")
        func crash() async throws {
            let directory = try TestDirectory("crash")
            defer { directory.remove() }
            var options = RunOptions()
            options.launcher = try ServerLauncher(command: wrapper(in: directory))
            defer { options.launcher?.discard() }

            let crashing = Case("kv", "crashing", doc: "") { context in
                kill(try #require(servers(in: directory).last), SIGKILL)
                while true { try await context.put("a") }
            }
            let restart = FaultCases.all.filter { $0.name == "graceful-restart" }
            let report = try await Runner([crashing, write] + restart, options: options).run()

            #expect(report.results.map(\.outcome.word) == ["FAIL", "pass", "pass"])
            for format in ReportFormat.allCases { #expect(report.text(format).contains("panic: range.go:42")) }
            #expect(servers(in: directory).count == 4)
            #expect(!hasServer(in: directory))
        }

        @Test("a frozen endpoint stops the run, even under a load that the case waits for")
        func frozen() async throws {
            try await ConformanceTests.withMartlet { server, options in
                options.patience = .zero
                let freezing = Case("kv", "freezing", doc: "", timeout: .seconds(5)) { context in
                    server.signal(SIGSTOP)
                    await Task { await WriteLoad(context).run() }.value
                }
                let report = try await Runner([freezing, write], options: options).run()

                #expect(report.results.map(\.outcome.word) == ["FAIL"])
                #expect(report.stopReason?.contains("does not respond") == true)
            }
        }

        @Test("timeouts stop the run, even if the store still serves reads")
        func timeouts() async throws {
            try await ConformanceTests.withMartlet { _, options in
                options.isExclusive = true
                options.patience = .zero
                options.timeoutBudget = .milliseconds(100)
                let waiting = try ConformanceTests.makeCase("[{watch: w, create: {key: a}}, {expect: w, within: 100}]")
                let report = try await Runner([waiting, write], options: options).run()

                #expect(report.results.count == 1)
                #expect(report.stopReason?.contains("hangs") == true)
            }
        }

        @Test("a failure in Swift shows its request, its response, the expectation and a command")
        func details() async throws {
            try await ConformanceTests.withMartlet { _, options in
                let wrongValue = Case("kv", "value[a]", doc: "") { context in
                    try await context.put("a", "stored")
                    let revision = try await context.revision()
                    await WriteLoad(context).run(count: 20)
                    try context.expectEqual(revision, 7, "the revision")
                }
                let error = Case("kv", "error", doc: "") { try await $0.put("a", lease: 5) }
                let report = try await Runner([wrongValue, error], options: options).run()

                let parts = [
                    "KV/Put {key: ", "value: 'stored'", "revision: 2", "expected 7, got 2", "lease: 5",
                    "martlet-conformance --exact --case 'kv/value[a]'", "expected success",
                ]
                for format in ReportFormat.allCases {
                    #expect(parts.filter { !report.text(format).contains($0) } == [])
                }
            }
        }

        @Test("SIGTERM writes the report so far, and no signal leaves a server", arguments: [SIGTERM, SIGKILL])
        func interrupted(signal: Int32) async throws {
            let directory = try TestDirectory("interrupted")
            defer { directory.remove() }
            let cases = """
                {area: kv, doc: a,
                 cases: [{name: mine-1, steps: []}, {name: mine-2, needs: fresh, steps: [{sleep: 99999}]}]}
                """
            try cases.write(toFile: directory.path("cases.yaml"), atomically: true, encoding: .utf8)

            let log = directory.path("log")
            let suite = try ChildProcess(
                [
                    Binaries.martlet() + "-conformance", "--server-command", wrapper(in: directory), "--case", "mine-",
                    "--cases", directory.root, "--format", "json", "--report", directory.path("report"),
                ], environment: ["TMPDIR": directory.root], output: log, errors: log)
            try await eventually("the second case starts its server") { servers(in: directory).count == 2 }
            suite.signal(signal)

            #expect(await suite.wait(atMost: .seconds(60)) == 128 + signal)
            try await eventually("the servers exit") { !hasServer(in: directory) }
            guard signal == SIGTERM else { return }

            let report = try RunReport(json: Shell.read(directory.path("report")))
            #expect(report.results.map(\.id) == ["kv/mine-1"])
            #expect(report.text(.junit).contains("<error message=\"The run stopped after 1 of 2 cases"))
        }

        @Test("not-leader fails if every endpoint claims to be the leader")
        func noFollower() async throws {
            try await ConformanceTests.withMartlet { _, options in
                let notLeader = try #require(ClusterCases.all.first { $0.name == "not-leader" })
                let alone = Case("cluster", "alone", doc: "", body: notLeader.body)
                let report = try await Runner([write, alone], options: options).run()

                #expect(report.results.contains { $0.outcome.message.contains("no member but the leader") })
            }
        }

        @Test("a compare-and-set whose call fails may still have written")
        func failedCompareAndSet() async throws {
            try await ConformanceTests.withMartlet { server, _ in
                let context = CaseContext(target: server.target, prefix: "p/", level: .v34)
                // The server refuses a request of this size.
                let expected = String(repeating: "x", count: 1_800_000)
                var known = ["a": expected]
                let operation = await ConcurrencyCases.register(context, 1, 2, "a", choice: 1, known: &known)

                let isUndecided = operation.kind == .compareAndSet(expected: expected, new: "1-2", succeeded: nil)
                #expect(isUndecided)
                #expect(operation.end == nil)
            }
        }

        @Test("--fail-fast does not let an optional failure hide a required one")
        func failFast() async throws {
            try await ConformanceTests.withMartlet { _, options in
                options.stopsAtFirstFailure = true
                let first = Case("kv", "optional", doc: "", isRequired: false) { _ in throw CaseFailure("wrong") }
                let second = Case("kv", "required", doc: "") { _ in throw CaseFailure("wrong") }
                let report = try await Runner([first, second, write], options: options).run()

                #expect(report.results.map(\.id) == ["kv/optional", "kv/required"])
                #expect(report.hasRequiredFailure)
            }
        }

        @Test("a repeated SIGTERM does not cut the clean-up short")
        func repeatedSignal() async throws {
            let directory = try TestDirectory("repeated")
            defer { directory.remove() }
            let cases = "{area: kv, doc: a, cases: [{name: mine-1, steps: [{put: {a: a}}, {sleep: 99999}]}]}"
            try cases.write(toFile: directory.path("cases.yaml"), atomically: true, encoding: .utf8)

            try await ConformanceTests.withMartlet { server, _ in
                let log = directory.path("log")
                let suite = try ChildProcess(
                    [
                        Binaries.martlet() + "-conformance", "--endpoints", "http://127.0.0.1:\(server.clientPort)",
                        "--cases", directory.root, "--case", "mine-", "--quiet",
                    ], environment: [:], output: log, errors: log)
                try await eventually("the case writes its key") { try await hasKeys(server) }

                // The frozen server delays the clean-up until the second signal has been sent.
                server.signal(SIGSTOP)
                suite.signal(SIGTERM)
                try await eventually("the report is written") { Shell.read(log).contains("it was interrupted") }
                suite.signal(SIGTERM)
                server.signal(SIGCONT)

                #expect(await suite.wait(atMost: .seconds(60)) == 128 + SIGTERM)
                #expect(try await hasKeys(server) == false)
            }
        }

        private func hasKeys(_ server: PrivateServer) async throws -> Bool {
            let method = try Method.named("KV/Range")
            let request = try method.encode(Value(json: #"{"key": "AA==", "range_end": "AA=="}"#.utf8))
            let response = try await server.target.unary(method, request)
            return try method.decode(response)["kvs"] != nil
        }
    }
}
