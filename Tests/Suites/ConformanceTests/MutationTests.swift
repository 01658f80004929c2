import Foundation
import MartletClient
import MartletTestSupport
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// Runs the suite through a proxy that falsifies a real server's responses. Each mutation must fail a case.
    @Suite("mutations", .serialized) struct MutationTests {
        private static let page = ConformanceTests.casesDirectory + "/../mutations.md"
        private static let heading = "| mutation | caught by | with `--only kubernetes` |\n|---|---|---|\n"

        /// The cases that detect a mutation: in its own areas, and in the area `kubernetes`.
        private struct Row: Sendable {
            var general: String?
            var kubernetes: String?
        }

        private let suite: [Case]
        /// The rows of the table, by the name of their mutation.
        private var known: [String: Row] = [:]

        init() throws {
            suite = try Suite.load(directory: ConformanceTests.casesDirectory)

            let lines = try String(contentsOfFile: Self.page, encoding: .utf8).split(separator: "\n")
            for line in lines.filter({ $0.hasPrefix("| ") }).dropFirst() {
                let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
                let ids = cells.map { $0.hasPrefix("`") ? String($0.dropFirst().dropLast()) : nil }
                known[cells[0]] = Row(general: ids[1], kubernetes: ids[2])
            }
        }

        /// Runs cases through a proxy with `mutation`, and returns the failed ones.
        private func failures(
            _ mutation: Mutation, _ server: PrivateServer, of cases: [Case], _ options: RunOptions
        ) async throws -> [String] {
            let proxy = try await MutationProxy.start(toPort: server.clientPort, mutation)
            var options = options
            options.target = Target(endpoints: [proxy.endpoint])
            options.level = .v35

            let report = try await Runner(cases, options: options).run()
            await proxy.stop()
            #expect(!report.results.isEmpty, "\(mutation.name): no case was run")
            return report.results.filter(\.outcome.isFailure).map(\.id)
        }

        /// Runs the case from the table first. The others follow, because some mutations affect only some calls.
        private func detect(
            _ mutation: Mutation, _ server: PrivateServer, among cases: [Case], hint: String?
        ) async throws -> String? {
            var options = RunOptions()
            options.stopsAtFirstFailure = true
            // With zero, a case waits for a missing event only as long as its own limit says.
            options.patience = .zero
            options.isExclusive = cases.contains { $0.needsOwnServer || $0.sharesModelCheck }
            options.model.duration = .seconds(3)

            for attempt in [cases.filter { $0.id == hint }, cases] where !attempt.isEmpty {
                if let id = try await failures(mutation, server, of: attempt, options).first { return id }
            }
            Issue.record("no case of \(Set(cases.map(\.area))) detects: \(mutation.name)")
            return nil
        }

        private func row(for mutation: Mutation, etcd: PrivateServer) async throws -> Row {
            let hints = known[mutation.name]
            var row = Row()

            // The area runs on Martlet, because the reference etcd fails some of its cases without any mutation.
            if mutation.whyUnnoticed == nil {
                let cases = suite.filter { $0.area == "kubernetes" && $0.sharesModelCheck == mutation.needsModelCheck }
                row.kubernetes = try await ConformanceTests.withMartlet { server, _ in
                    try await detect(mutation, server, among: cases, hint: hints?.kubernetes)
                }
            }

            // Cases that wait a long time are left out. Other cases detect the same mutations sooner.
            let cases = suite.filter {
                mutation.areas.contains($0.area) && !$0.needsOwnServer && !$0.isSlow && !$0.sharesModelCheck
            }
            if !cases.isEmpty { row.general = try await detect(mutation, etcd, among: cases, hint: hints?.general) }
            return row
        }

        private func writeTable(_ rows: [String: Row], to path: String) throws {
            var text = try String(contentsOfFile: Self.page, encoding: .utf8).prefix { $0 != "|" } + Self.heading
            for mutation in Mutation.all {
                let row = rows[mutation.name] ?? Row()
                let kubernetes = mutation.whyUnnoticed.map { "an API server " + $0 } ?? "`\(row.kubernetes ?? "")`"
                text += "| \(mutation.name) | `\(row.general ?? row.kubernetes ?? "")` | \(kubernetes) |\n"
            }
            try text.write(toFile: path, atomically: true, encoding: .utf8)
        }

        /// The soak tries all mutations, and other runs every fourth. `MARTLET_MUTATION_TABLE` tries all too, and
        /// writes a new page to that file.
        @Test("every mutation is detected, and by the area kubernetes if an API server would notice it")
        func all() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }

            let table = Binaries.environment("MARTLET_MUTATION_TABLE")
            let triesAll = Soak.isOn || table != nil
            let tried = Mutation.all.enumerated().filter { triesAll || $0.offset % 4 == 0 }.map(\.element)

            // The runs mostly wait for responses that never come, so several can run at once.
            let workers = 6
            var rows: [String: Row] = [:]
            try await withThrowingTaskGroup(of: [String: Row].self) { group in
                for worker in 0..<workers {
                    group.addTask {
                        let etcd = try await launcher.start()
                        var rows: [String: Row] = [:]
                        for (number, mutation) in tried.enumerated() where number % workers == worker {
                            rows[mutation.name] = try await row(for: mutation, etcd: etcd)
                        }
                        return rows
                    }
                }
                for try await some in group { rows.merge(some) { first, _ in first } }
            }

            let names = Set(Mutation.all.map(\.name))
            #expect(Set(Mutation.unnoticed.values.joined()).isSubset(of: names))
            if let table { return try writeTable(rows, to: table) }
            #expect(Set(known.keys) == names, "mutations.md is out of date")
        }

        /// `APIServerTests` shows the same for the area `kubernetes`.
        @Test("the proxy without a mutation fails no case")
        func identity() async throws {
            let launcher = try ServerLauncher(command: try Binaries.etcd())
            defer { launcher.discard() }
            let server = try await launcher.start()

            let ids = Set(self.known.values.compactMap(\.general))
            let cases = suite.filter { ids.contains($0.id) && $0.area != "kubernetes" }
            let caught = try await failures(Mutation("nothing") { _ in }, server, of: cases, RunOptions())

            // The reference has bugs of its own in its progress notifications.
            let known = try Deviations(
                file: ConformanceTests.casesDirectory + "/../deviations.yaml", server: "etcd-3.5.1")
            #expect(caught.filter { known[$0] == nil } == [], "a truthful proxy fails cases")
            await server.discard()
        }
    }
}
