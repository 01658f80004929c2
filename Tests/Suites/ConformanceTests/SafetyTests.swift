import Foundation
import MartletConformanceRuns
import MartletTestSupport
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// A run does no harm to a store that other clients use.
    @Suite("a store that matters") struct SafetyTests {
        private static let shares = 4
        /// Only the soak runs all shares of the cases.
        private static let triedShares = (0..<shares).filter { Soak.isOn || $0 == 0 }

        /// Keys before, between and after those of the suite, with history, a lease, a user and a role.
        private static let contents = """
            [{call: Lease/LeaseGrant, request: {ID: 99, TTL: 3600}},
             {put: {"!": a, /registry/pods/a: [old, new], a: a, conformance/notes: a, deleted: a, zz: a}},
             {put: {leased: a}, lease: 99}, {delete: deleted},
             {call: Auth/RoleAdd, request: {name: reader}},
             {call: Auth/UserAdd, request: {name: alice, options: {no_password: true}}},
             {call: Auth/UserGrantRole, request: {user: alice, role: reader}}]
            """

        private func write(_ steps: String, to server: PrivateServer) async throws {
            let context = CaseContext(target: server.target, prefix: "", level: .v37, access: .owned)
            try await ConformanceTests.makeCase(steps).body(context)
        }

        /// All that another client can see of the store, without the headers, which contain the revision.
        private func state(of server: PrivateServer) async throws -> [Value] {
            let allKeys = #""key": "AA==", "range_end": "AA==""#
            let reads = [
                ("KV/Range", allKeys), ("KV/Range", allKeys + #", "revision": 2"#), ("Lease/LeaseLeases", ""),
                ("Lease/LeaseTimeToLive", #""ID": 99, "keys": true"#), ("Auth/AuthStatus", ""), ("Auth/UserList", ""),
                ("Auth/UserGet", #""name": "alice""#), ("Auth/RoleList", ""), ("Maintenance/Alarm", ""),
                ("Cluster/MemberList", ""),
            ]

            var state: [Value] = []
            for (name, fields) in reads {
                let method = try Method.named(name)
                let reply = try await server.target.unary(method, method.encode(Value(json: "{\(fields)}".utf8)))
                let response = try #require(try method.decode(reply).fields)
                state.append(.map(response.filter { !["header", "TTL"].contains($0.name) }))
            }
            return state
        }

        /// Runs cases against a store with `contents`, which must be unchanged afterwards.
        private func runOnUsedStore(_ cases: [Case], isExclusive: Bool) async throws -> RunReport {
            try await ConformanceTests.withMartlet { server, options in
                try await write(Self.contents, to: server)
                let before = try await state(of: server)

                options.isExclusive = isExclusive
                options.model.duration = .seconds(1)
                let report = try await Runner(cases, options: options).run()
                #expect(try await state(of: server) == before)
                return report
            }
        }

        @Test("all cases leave foreign keys, history, leases and users as they were", arguments: triedShares)
        func allCases(share: Int) async throws {
            // The private cases are in every share, so that each is tried with and without --exclusive.
            let cases = try Suite.load(directory: ConformanceTests.casesDirectory).enumerated()
                .filter { $0.offset % Self.shares == share || $0.element.needsOwnServer }.map(\.element)
                .filter { Soak.isOn || !$0.isSlow }
            let report = try await runOnUsedStore(cases, isExclusive: share.isMultiple(of: 2))

            #expect(report.stopReason == nil)
            #expect(report.count("pass") > 100)
            let refused = report.results.filter { $0.outcome.message.contains("did not send") }
            #expect(refused.map(\.id) == [], "these cases lack `needs: private`")
            QuickRun.expectSuccess(report)
        }

        @Test("a case that forgets its needs is skipped before it does harm", arguments: [false, true])
        func forgottenNeeds(isExclusive: Bool) async throws {
            let steps = [
                "{call: KV/Put, request: {key: {$raw: a}}}",
                "{call: KV/DeleteRange, request: {key: a, range_end: {$from: true}}}",
                "{call: KV/DeleteRange, request: {key: a, range_end: {$raw: zzz}}}",
                "{call: KV/Txn, request: {success: [{request_txn: {success: [{request_put: {key: {$raw: a}}}]}}]}}",
                "{open: s, method: KV/DeleteRange, request: {key: {$raw: a}}}, {finish: s}, {expect: s}",
                "{http: POST /v3beta/kv/deleterange?x, body: {key: {$raw: a}}}",
                "{http: POST /v3/lease/revoke, body: {ID: 99}}",
                "{call: Lease/LeaseRevoke, request: {ID: 99}, error: {}}",
                "{call: Lock/Unlock, request: {key: {$raw: a}}}",
                "{compact: 5}",
                "{call: Maintenance/Alarm, request: {action: ACTIVATE, alarm: NOSPACE}}",
                "{call: Auth/UserDelete, request: {name: alice}}",
            ]
            let cases = try steps.map { try ConformanceTests.makeCase("[\($0)]") }
            let report = try await runOnUsedStore(cases, isExclusive: isExclusive)

            #expect(report.count("skip") == steps.count)
            #expect(report.results.allSatisfy { $0.outcome.message.contains("did not send") })
        }

        @Test("only foreign keys keep private cases from an exclusive store")
        func foreignKeys() async throws {
            try await ConformanceTests.withMartlet { server, options in
                options.isExclusive = true
                let item = Case("kv", "a", doc: "", needs: [.private]) { try await $0.compact($0.put("a")) }

                try await write(
                    "[{put: {/registry/health: a, compact_rev_key: a, /conformance/x1/7/a: a}}]", to: server)
                try await write(#"[{repeat: 45, steps: [{put: {"conformance/x1/${i}/a": a}}]}]"#, to: server)
                #expect(try await Runner([item], options: options).run().count("pass") == 1)

                try await write("[{put: {mine: a}}]", to: server)
                let outcome = try await Runner([item], options: options).run().results[0].outcome
                #expect(outcome.word == "skip")
                #expect(outcome.message.contains("such as 'mine'"))
            }
        }

        @Test("the run stops before it could fill a shared store")
        func nearlyFull() async throws {
            try await ConformanceTests.withMartlet(flags: ["--quota-backend-bytes=16777216"]) { _, options in
                let report = try await Runner([ConformanceTests.makeCase("[{put: {a: a}}]")], options: options).run()
                #expect(report.results.isEmpty)
                #expect(!report.isSuccess)
                #expect(report.stopReason?.contains("quota") == true)
            }
        }

        @Test("foreign keys count even if only a later endpoint has them")
        func differentStores() async throws {
            try await ConformanceTests.withMartlet { empty, _ in
                try await ConformanceTests.withMartlet { used, options in
                    options.isExclusive = true
                    options.target = Target(endpoints: empty.target.endpoints + used.target.endpoints)
                    let item = Case("kv", "a", doc: "", needs: [.private]) { _ in }
                    #expect(try await Runner([item], options: options).run().count("pass") == 1)

                    try await write("[{put: {mine: a}}]", to: used)
                    let outcome = try await Runner([item], options: options).run().results[0].outcome
                    #expect(outcome.word == "skip")
                    #expect(outcome.message.contains("such as 'mine'"))
                }
            }
        }

        @Test("the quota counts at every endpoint, and with --exclusive if there are foreign keys")
        func nearlyFullLaterEndpoint() async throws {
            try await ConformanceTests.withMartlet { large, _ in
                try await ConformanceTests.withMartlet(flags: ["--quota-backend-bytes=16777216"]) { small, options in
                    try await write("[{put: {mine: a}}]", to: small)
                    options.isExclusive = true
                    options.target = Target(endpoints: large.target.endpoints + small.target.endpoints)

                    let report = try await Runner([ConformanceTests.makeCase("[]")], options: options).run()
                    #expect(report.results.isEmpty)
                    #expect(report.stopReason?.contains("quota") == true)
                }
            }
        }
    }
}
