import Foundation
import MartletClient
import MartletTestSupport
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// Runs the suite through a proxy that falsifies a real server's responses. Each mutation must fail a case.
    @Suite("mutations", .serialized) struct MutationTests {
        /// The cases that detected each mutation when the table was written.
        private static func table() throws -> [String: [String]] {
            let text = try String(contentsOfFile: ConformanceTests.casesDirectory + "/../mutations.md", encoding: .utf8)
            var rows: [String: [String]] = [:]
            for line in text.split(separator: "\n") where line.hasPrefix("| ") && line.contains("`") {
                let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
                let parts = cells[1].split(separator: "`", omittingEmptySubsequences: false)
                rows[cells[0]] = parts.indices.filter { !$0.isMultiple(of: 2) }.map { String(parts[$0]) }
            }
            return rows
        }

        /// Runs cases through a proxy with `mutation` and returns the failed ones. Without `ids` it runs all cases of
        /// the mutation's areas.
        private func failures(
            _ mutation: Mutation, _ server: PrivateServer, of suite: [Case], only ids: [String]? = nil, first: Bool,
            patience: Duration = .zero
        ) async throws -> [String] {
            let proxy = try await MutationProxy.start(toPort: server.clientPort, mutation)
            var options = RunOptions()
            options.target = Target(endpoints: [proxy.endpoint])
            options.areas = ids == nil ? mutation.areas : []
            options.isSharedOnly = true
            options.level = .v35
            options.stopsAtFirstFailure = first
            options.patience = patience
            // Cases that wait a long time are left out. Other cases detect the same mutations sooner.
            let cases = suite.filter { item in
                ids.map { $0.contains(item.id) } ?? !["expir", "kept-alive"].contains { item.id.contains($0) }
            }
            let report = try await Runner(cases, options: options).run()
            await proxy.stop()
            #expect(!report.results.isEmpty, "\(mutation.name): no case was run")
            return report.results.compactMap { if case .failed = $0.outcome { $0.id } else { nil } }
        }

        /// The settings for a run of all mutations.
        private struct Plan: Sendable {
            let suite: [Case]
            /// The file for a new table; nil to keep the old one.
            let output = ProcessInfo.processInfo.environment["MARTLET_MUTATION_TABLE"]
            let isFull = ProcessInfo.processInfo.environment["MARTLET_MUTATION_ALL"] != nil
            let known: [String: [String]]
        }

        /// Finds the cases that detect some mutations. Uses a server of its own.
        private func caught(_ numbers: [Int], _ plan: Plan, _ launcher: ServerLauncher) async throws -> [Int: [String]]
        {
            let server = try await launcher.start()
            var result: [Int: [String]] = [:]
            for number in numbers {
                let mutation = Mutation.all[number]
                var caught: [String] = []
                if plan.output == nil, let ids = plan.known[mutation.name] {
                    caught = try await failures(mutation, server, of: plan.suite, only: ids, first: true)
                }
                if caught.isEmpty {
                    caught = try await failures(mutation, server, of: plan.suite, first: !plan.isFull)
                }
                #expect(!caught.isEmpty, "not seen: \(mutation.name)")
                result[number] = caught
            }
            await server.discard()
            return result
        }

        /// First runs the cases that the table names. If they miss a mutation that only affects some calls, all
        /// cases of its areas run. `MARTLET_MUTATION_TABLE` writes a new table to that file. `MARTLET_MUTATION_ALL`
        /// also finds all cases that detect a mutation.
        @Test("every mutation is detected")
        func all() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }
            let plan = Plan(suite: try Suite.load(directory: ConformanceTests.casesDirectory), known: try Self.table())
            if plan.output == nil {
                #expect(Set(plan.known.keys) == Set(Mutation.all.map(\.name)), "mutations.md is not of today")
            }
            // The runs mostly wait for responses that never come, so several can run at once.
            let workers = 4
            var all: [Int: [String]] = [:]
            try await withThrowingTaskGroup(of: [Int: [String]].self) { group in
                for worker in 0..<workers {
                    let numbers = Mutation.all.indices.filter { $0 % workers == worker }
                    group.addTask { try await caught(numbers, plan, launcher) }
                }
                for try await some in group { all.merge(some) { first, _ in first } }
            }
            guard let output = plan.output else { return }
            var table = "| mutation | caught by |\n|---|---|\n"
            for (number, mutation) in Mutation.all.enumerated() {
                let caught = all[number] ?? []
                let more = caught.count > 3 ? " and \(caught.count - 3) more" : ""
                let names = caught.prefix(3).map { "`\($0)`" }.joined(separator: ", ")
                table += "| \(mutation.name) | \(names)\(more) |\n"
            }
            try table.write(toFile: output, atomically: true, encoding: .utf8)
        }

        @Test("the proxy without a mutation fails no case")
        func identity() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }
            let server = try await launcher.start()
            let all = Set(try Self.table().values.joined())
            let caught = try await failures(
                Mutation("nothing") { _ in }, server, of: Suite.load(directory: ConformanceTests.casesDirectory),
                only: Array(all), first: false, patience: .seconds(60))
            // The reference has bugs of its own in its progress notifications.
            let known = try Deviations(
                file: ConformanceTests.casesDirectory + "/../deviations.yaml", server: "etcd-3.5.1")
            #expect(caught.filter { known[$0] == nil } == [], "a truthful proxy fails cases")
            await server.discard()
        }
    }
}
