import Foundation
import MartletConformanceRuns
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import SwiftProtobuf
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// `MutationTests` has the faults that the model check must find, and `ModelCheckTests` its single rules.
    @Suite("the model check on real servers", .serialized) struct ModelRunTests {
        private func run(
            _ cases: [Case], through mutation: Mutation, _ server: PrivateServer, _ options: RunOptions
        ) async throws -> RunReport {
            let proxy = try await MutationProxy.start(toPort: server.clientPort, mutation)
            var options = options
            options.target = Target(endpoints: [proxy.endpoint])
            options.model.duration = .seconds(1)

            let report = try await Runner(cases, options: options).run()
            await proxy.stop()
            return report
        }

        private let modelCases = ModelCases.all.filter(\.sharesModelCheck)

        @Test("a correct store passes with lost requests and responses, no RangeStream, and another client")
        func noFalseAlarm() async throws {
            let lossy = Mutation("lossy") { mutation in
                let requests = Counter()
                let responses = Counter()
                mutation.unimplementedMethod = Mutation.rangeStream
                mutation.onCall = { method, request, forward in
                    if requests.strikes(every: 37) { throw RPCStatus(.unavailable, "the request was lost") }
                    let response = try await forward(method, request)
                    if responses.strikes(every: 41) { throw RPCStatus(.deadlineExceeded, "the response was lost") }
                    return response
                }
            }

            try await ConformanceTests.withMartlet { server, options in
                let other = CaseContext(target: server.target, prefix: "/registry/", level: .v37, access: .owned)
                let disturbing = Task {
                    while true {
                        try await other.compact(other.put("pods/a"))
                        try await Task.sleep(for: .milliseconds(100))
                    }
                }
                defer { disturbing.cancel() }

                let report = try await run(modelCases, through: lossy, server, options)
                QuickRun.expectSuccess(report)
                #expect(report.count("pass") == modelCases.count)
                #expect(try await other.list().count == 1)
            }
        }

        @Test("a store that is never available for writes fails, and passes no property")
        func noProgress() async throws {
            let unavailable = Mutation("down") { $0.transactions { _, _ in throw RPCStatus(.unavailable, "down") } }
            try await ConformanceTests.withMartlet { server, options in
                options.patience = .zero
                let report = try await run(modelCases, through: unavailable, server, options)

                #expect(report.results[0].outcome.message.contains("no progress"))
                #expect(report.hasRequiredFailure)
                #expect(report.count("pass") == 0)
            }
        }

        @Test(
            "a restart command that fails or restarts nothing stops the run",
            arguments: [("echo no such unit; exit 5", "no such unit"), ("true", "interrupted no call")])
        func badRestart(command: String, reason: String) async throws {
            try await ConformanceTests.withMartlet { _, options in
                options.model.duration = .seconds(1)
                options.model.restartCommand = command
                let report = try await Runner(modelCases, options: options).run()

                #expect(report.stopReason?.contains(reason) == true)
                #expect(report.results.map(\.outcome.word) == ["skip"])
            }
        }

        @Test("a background load fails its case on an error, a repeated revision, or no progress")
        func writeLoad() async throws {
            let mutations = [
                Mutation("locked") { $0.transactions { _, _ in throw RPCStatus(.unknown, "locked") } },
                Mutation("no write of the load") { $0.transactions { _, _ in throw RPCStatus(.unavailable, "down") } },
                Mutation("two writes have revision 2") {
                    $0.replies(Mutation.txn, Etcdserverpb_TxnResponse.self) { $0.header.revision = 2 }
                },
            ]
            let loaded = Case("kubernetes", "load", doc: "") { await WriteLoad($0).run(count: 3) }

            try await ConformanceTests.withMartlet { server, options in
                for mutation in mutations {
                    let outcome = try await run([loaded], through: mutation, server, options).results[0].outcome
                    #expect(outcome.isFailure)
                    #expect(outcome.message.contains(mutation.name))
                }
            }
        }
    }
}
