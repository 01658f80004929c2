import Foundation
import MartletClient
import MartletConformanceRuns
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import MartletWire
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// Whole runs against etcd and Martlet.
    @Suite("against servers", .serialized) struct RunTests {
        @Test("the reference passes the suite, so the cases are right")
        func reference() async throws {
            let program = try Binaries.etcd()
            let areas: Set = [
                "kv", "txn", "range", "revisions", "errors", "health", "http", "lock", "election", "gateway",
            ]

            // The cases that apply only up to an older level cannot run on Martlet.
            let passed = try await QuickRun.passed(program, "etcd-3.5.1", runs: 2) {
                areas.contains($0.area) || $0.until != nil
            }
            #expect(passed >= 200)
        }

        @Test("unlike etcd, Martlet keeps the previous pairs of a running watch through compactions")
        func previousPairs() async throws {
            try await ConformanceTests.withMartlet { _, options in
                options.isExclusive = true
                let strict = Case("guarantees", "strict", doc: "", needs: [.private]) {
                    try await GuaranteeCases.previousUnderCompaction($0, mayLoseHistory: false)
                }

                let report = try await Runner([strict], options: options).run()
                #expect(report.results.map(\.outcome) == [.passed])
            }
        }

        @Test("three members pass the cases for clusters, and those that stop, suspend and change servers")
        func members() async throws {
            let program = try Binaries.martlet()
            let launcher = try ServerLauncher(command: "env SWIFT_BACKTRACE=enable=no \(program)")
            defer { launcher.discard() }
            var options = RunOptions()
            options.launcher = launcher
            options.memberCount = 3

            let others = [
                "guarantees/graceful-restart", "guarantees/etcd-20418-paused-process", "cluster/add-and-remove-learner",
                "limits/request-bytes-flag", "tls/alpn",
            ]
            let all = try Suite.load(directory: ConformanceTests.casesDirectory)
            let ofClusters = all.filter { $0.needs.contains(.cluster) }.map(\.id)
            options.selection.filters = ofClusters + others
            options.selection.isExact = true

            let report = try await Runner(all, options: options).run()
            QuickRun.expectSuccess(report)
            #expect(report.memberCount == 3)
            #expect(report.count("pass") == ofClusters.count + 4)
            #expect(report.count("skip") == 1)
        }

        @Test("an interrupted run leaves nothing behind")
        func interrupted() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }
            let server = try await launcher.start()

            let (reached, onReached) = AsyncStream<Void>.makeStream()
            let endless = Case("kv", "endless", doc: "It does not end", timeout: .seconds(600)) { context in
                defer { onReached.finish() }
                let lease = try await context.grant(ttl: 600)
                let load = WriteLoad(context)
                let writing = Task { await load.run(writers: 4) }
                defer { load.stop() }

                let watch = try await context.watch("load/")
                try await context.put("leased", "v", lease: lease)
                onReached.finish()
                while !Task.isCancelled { _ = try await watch.next() }
                try Task.checkCancellation()
                await writing.value
            }

            let alarming = Case("kv", "alarming", doc: "It fails with an alarm raised", needs: [.private]) { context in
                var request = Etcdserverpb_AlarmRequest()
                request.action = .activate
                request.alarm = .nospace
                request.memberID = try await context.status().header.memberID
                let _: Etcdserverpb_AlarmResponse = try await context.call(Method(.alarm), request)
                throw CaseFailure("half way")
            }

            let never = Case("kv", "never", doc: "It is not begun") { _ in throw CaseFailure("it was begun") }

            var options = RunOptions()
            options.target = Target(endpoints: server.target.endpoints)
            options.isExclusive = true
            let failed = try await Runner([alarming], options: options).run()
            #expect(failed.count("FAIL") == 1)

            // If the failed case had left its alarm raised, the next case could not grant a lease and would fail early.
            let running = Task { [options] in try await Runner([endless, never], options: options).run() }
            for await _ in reached {}
            running.cancel()

            #expect(try await running.value.results.isEmpty)
            let left = CaseContext(target: server.target, prefix: "", level: .v35)
            try await left.expectNothing()
            await server.discard()
        }

        @Test("a run leaves nothing behind")
        func cleansUp() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }
            let server = try await launcher.start()
            let context = CaseContext(target: server.target, prefix: "foreign/", level: .v35)
            try await context.put("data", "kept")

            var options = RunOptions()
            options.target = Target(endpoints: server.target.endpoints)
            options.selection.areas = ["kv", "txn", "lease"]

            let cases = try Suite.load(directory: ConformanceTests.casesDirectory).filter { !$0.isSlow }
            let report = try await Runner(cases, options: options).run()
            #expect(report.count("pass") > 50)
            #expect(report.results.contains { if case .skipped = $0.outcome { true } else { false } })

            let left = CaseContext(target: server.target, prefix: "", level: .v35)
            try await left.expectNothing(but: ["foreign/data"])
            await server.discard()
        }
    }
}

extension CaseContext {
    /// Checks that the store has exactly these keys and no lease.
    fileprivate func expectNothing(but keys: [String] = []) async throws {
        let rows: [String] = try await list("") {
            $0.key = Data([0])
            $0.rangeEnd = Data([0])
        }.kvs.map { String(decoding: $0.key, as: UTF8.self) }
        #expect(rows == keys)

        let leases: Etcdserverpb_LeaseLeasesResponse = try await call(
            Method(.leaseLeases), Etcdserverpb_LeaseLeasesRequest())
        #expect(leases.leases.isEmpty)
    }
}
