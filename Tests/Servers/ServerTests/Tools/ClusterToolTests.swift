import Foundation
import MartletClient
import MartletEtcdAPI
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests the commands and the script that work with several members.
    @Suite("tools for clusters") struct ClusterToolTests {
        @Test("top --once shows each member with its lag and rates, and marks members that are down")
        func top() async throws {
            try await withPlanned(count: 3) { members in
                try await members.start()
                let client = try members.servers[0].client()
                try await client.put("/a", "b")
                await client.close()

                let arguments = ["--endpoints", members.endpoints, "top", "--once", "--interval", "100ms"]
                // The tool may consider a slow member down, and a member may not have published its name yet.
                let rows = try await table(arguments) { text, rows in
                    text.contains("3 members, 3 responding") && rows.dropFirst(2).map(\.first) == ["m1", "m2", "m3"]
                        && rows.dropFirst(2).filter { $0.contains("leader") }.count == 1
                }

                #expect(rows.count == 5)
                #expect(rows[0].starts(with: ["cluster"]))
                #expect(rows[1].starts(with: ["MEMBER", "ID", "ROLE", "TERM", "INDEX", "APPLIED", "LAG"]))
                #expect(rows[2...].map(\.first) == ["m1", "m2", "m3"])
                #expect(rows[2...].map { $0[2] }.sorted() == ["follower", "follower", "leader"])
                for row in rows[2...] {
                    // The columns are two sizes with units, the writes per second, the p99 of syncs, and the round trip
                    // time.
                    #expect(row.count == 14, "\(row)")
                    #expect(Int(row[3]) ?? 0 > 0, "\(row)")
                    #expect(Int(row[4]) ?? 0 > 0, "\(row)")
                    #expect(Int(row[6]) != nil, "\(row)")
                    #expect(row[12].hasSuffix("ms"), "\(row)")
                    #expect(row[13].hasSuffix("ms"), "\(row)")
                }

                await members.servers[2].killHard()
                let after = try await table(arguments) { text, _ in text.contains("3 members, 2 responding") }
                #expect(after.contains { $0.first == "m3" && $0.contains("down") })
            }
        }

        /// Repeats the command until its output is as expected. Returns the words of each line.
        private func table(
            _ arguments: [String], when isAsExpected: (_ text: String, _ rows: [[String]]) -> Bool
        ) async throws -> [[String]] {
            var rows: [[String]] = []
            try await eventually("the table of \(arguments)") {
                let text = try await Tool.succeed(arguments)
                rows = text.split(separator: "\n").map { line in line.split(separator: " ").map(String.init) }
                return isAsExpected(text, rows)
            }
            return rows
        }

        @Test("the script of `make cluster` starts a cluster, writes, reads and stops it")
        func makeCluster() async throws {
            let bin = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
            // The port after each client port is for peers.
            let ports = try (0..<3).map { _ in try FreePorts.next(2) }

            let result = try await Shell.run(
                [
                    Repository.path("scripts/cluster"), "--check", "--bin", bin, "--ports",
                    ports.map(String.init).joined(separator: ","),
                ], environment: ["SWIFT_BACKTRACE": "enable=no"], atMost: .seconds(180))

            #expect(result.exitStatus == 0, "\(result.output)\(result.errors)")
            #expect(result.output.hasSuffix("cluster: written and read\n"))
        }

        @Test("member, endpoint and move-leader commands have etcdctl's output, on Martlet and on etcd")
        func parity() async throws {
            try await forEach(TestServer.Kind.allCases, atOnce: 2) { try await parity($0) }
        }

        private func parity(_ kind: TestServer.Kind) async throws {
            try await withPlanned(kind, count: 3) { members in
                try await members.start()
                let patience = ["--command-timeout=60s", "--dial-timeout=60s"]
                let one = patience + ["--endpoints", "127.0.0.1:\(members.servers[0].clientPort)"]
                let all = patience + ["--endpoints", members.endpoints]

                let client = try members.servers[0].client()
                try await client.put("/a", "b")
                let list = try await client.memberList().members
                let status = try await client.status()
                await client.close()
                let own = String(status.header.memberID, radix: 16)
                let leader = String(status.leader, radix: 16)
                let peer = list[0].peerUrls[0]

                // Members count as healthy only after they have been connected for a few seconds.
                try await eventually("a change of the members is let through") {
                    let refused = try await Tool.run(one + words("member add x --peer-urls \(peer)"))
                    return !refused.errors.contains("unhealthy cluster")
                }

                let comparison = try Comparison()
                for format in ["simple", "json", "fields", "table", "protobuf"] {
                    for command in [
                        "member list", "member list --hex", "endpoint status --cluster", "endpoint hashkv --cluster",
                        "endpoint health --cluster", "member promote \(own)", "member remove 1234",
                        "member update 1234 --peer-urls http://127.0.0.1:7", "member promote 1234",
                        "member add x --peer-urls \(peer)", "member add x --learner --peer-urls \(peer)",
                        "member update \(String(list[0].id, radix: 16)) --peer-urls \(peer)",
                    ] {
                        try await comparison.check(one + ["-w", format] + words(command))
                    }
                }

                for command in [
                    "member add", "member add a", "member add a b --peer-urls x", "member add a --peer-urls x",
                    "member add a --peer-urls http://x", "member add a --peer-urls http://x:1/y",
                    "member add a --peer-urls http://x:1,", "member remove", "member remove zz", "member update",
                    "member update zz", "member update 12", "member update 12 --peer-urls x", "member promote",
                    "member list -w foo", "move-leader", "move-leader zz", "endpoint hashkv --rev 999999",
                ] {
                    try await comparison.check(one + words(command))
                }

                try await comparison.check(all + ["move-leader", "1234"])
                try await comparison.check(all + ["move-leader", leader])
            }
        }

        private func words(_ command: String) -> [String] { command.split(separator: " ").map(String.init) }
    }
}

/// Runs a command with the reference's etcdctl and with martletctl, and compares the complete output except for
/// durations.
private struct Comparison {
    private let reference: String

    init() throws { reference = try Binaries.referenceEtcdctl() }

    /// An election or a growing store between the two calls changes the output once. Only a lasting difference counts.
    func check(_ arguments: [String]) async throws {
        for isLast in [false, false, false, false, true] {
            let expected = try await Shell.run(
                [reference] + arguments, environment: ["ETCDCTL_API": "3"], atMost: .seconds(90))
            var actual = try await Tool.run(arguments, atMost: .seconds(90))
            if arguments.contains(where: ["status", "hashkv", "--hex"].contains) {
                actual.output = ServerTests.ToolParity.withoutAdditions(actual.output, to: expected.output)
            }

            let theirs = words(of: expected)
            let ours = words(of: actual)
            if theirs != ours, !isLast {
                try await Task.sleep(for: .seconds(1))
                continue
            }

            #expect(ours == theirs, "\(arguments)")
            return
        }
    }

    private func words(of result: Shell.Result) -> [String] {
        ["exit status \(result.exitStatus)", "output:"] + masked(result.output) + ["errors:"] + masked(result.errors)
    }

    /// The sorted lines, because health results come in the order of their arrival. Omits the Go client's log lines,
    /// fields that etcdctl 3.5 does not have, and the widths of columns, which depend on durations.
    private func masked(_ text: String) -> [String] {
        text.replacing(/[0-9]+(\.[0-9]+)?(ms|µs|s)\b/, with: "TIME").split(separator: "\n").map(String.init)
            .filter { !$0.hasPrefix("{\"level\"") }
            .map {
                $0.replacing(/\{[^{}]*"took":"TIME"\}/, with: "HEALTH").replacing(/\ +/, with: " ")
                    .replacing(/-{2,}/, with: "--")
                    .replacing(
                        /,"(storageVersion|dbSizeQuota|hash_revision|downgradeInfo)":("[^"]*"|[0-9]+|\{[^}]*\})/,
                        with: "")
            }.sorted()
    }
}
