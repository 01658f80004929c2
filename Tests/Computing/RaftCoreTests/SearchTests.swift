import Foundation
import MartletPrimitives
import MartletRaftCore
import MartletRepository
import MartletStateSearch
import Testing

/// Runs the exhaustive search, and tests the search itself. `scripts/raft-search` runs its deep form.
@Suite struct SearchTests {
    private func text(of path: String) throws -> String {
        try Repository.text(of: path)
    }

    @Test(.longSearch, arguments: Scenario.all.map(\.name)) func noHistoryViolatesSafety(_ name: String) throws {
        let model = RaftModel(try #require(Scenario.all.first { $0.name == name }))
        let search = try model.makeSearch()
        do {
            try search.run()
            #expect(model.missedGoals == [])
        } catch {
            let history = model.history(of: search).map(\.description).joined(separator: "\n")
            Issue.record("\(error), after:\n\(history)")
        }
    }

    @Test func aViolationComesWithAShortestHistoryThatRepeatsIt() throws {
        // A member that starts on an old copy of its disk votes twice in one term.
        let forgets = Event(3, .startsOnOldCopy(termStep: 1))
        let scenario = Scenario(name: "", events: [Event(1, .timesOut), Event(2, .timesOut), forgets], goals: [])
        let model = RaftModel(scenario)
        let search = try model.makeSearch()
        let found = #expect(throws: Violation.self) { try search.run() }
        #expect(found?.description == "two leaders in term 1")

        // Each election takes a timeout, a request and a response.
        let history = model.history(of: search)
        #expect(history.count == 7)

        var cluster = try PreparedCluster(scenario)
        let repeated = #expect(throws: Violation.self) {
            for event in history { try cluster.run(.event(event.member, event.input)) }
        }
        #expect(repeated?.description == found?.description)
    }

    @Test(arguments: [0, 8] as [UInt64]) func stepsBeyondABoundAreCounted(indexMax: UInt64) throws {
        var scenario = Scenario(name: "", voters: 2, events: [Event(1, .timesOut)], goals: [])
        scenario.indexMax = indexMax
        let model = RaftModel(scenario)
        try model.makeSearch().run()

        #expect((model.droppedSteps.longLog > 0) == (indexMax == 0))
        #expect(model.droppedSteps.manyReads == 0)
    }

    private func stateCount(of scenario: Scenario, _ reduction: Search.Reduction) throws -> Int {
        let search = try RaftModel(scenario).makeSearch(reduction: reduction)
        try search.run()
        return search.stateCount
    }

    @Test func theExactReductionsLoseNoState() throws {
        let scenario = Scenario(name: "", voters: 2, slowDisks: [2], events: [Event(1, .timesOut)], goals: [])
        let count = try stateCount(of: scenario, .off)
        #expect(count > 10)
        #expect(try stateCount(of: scenario, .exact) == count)
    }

    @Test(arguments: ["figure-8", "second-loss", "pair"]) func spentMessagesHideNoState(_ name: String) throws {
        let scenario = try #require(Scenario.all.first { $0.name == name })
        #expect(try stateCount(of: scenario, .spentMessages) == stateCount(of: scenario, .exact))
    }

    @Test func theCopyOfRaftNamesEveryStoredProperty() throws {
        let source = try text(of: "Sources/Core/RaftCore/Raft.swift")
        let declarations = source.split(separator: "\n").prefix { !$0.contains(" init(") }
        let names = declarations.compactMap { $0.firstMatch(of: #/ var (\w+)/#)?.1 }
        #expect(names.count > 30)

        let copy = try text(of: "Tests/Computing/RaftCoreTests/Search/TestNode+Copy.swift")
        let missing = names.filter { !copy.contains("raft.\($0)") }
        #expect(missing == ["configuration"], "add a new property to the copy, and to StateKey if it affects decisions")
    }

    @Test func theGuardsThatTheScriptRemovesAreInTheSources() throws {
        let guards = try text(of: "Tests/Support/RaftSearch/guards.toml").matches(of: #/file = "(.*)"\ncode = "(.*)"/#)
        #expect(guards.count > 20)

        for match in guards {
            let code = String(match.2).filter { $0 != "«" && $0 != "»" }.replacing("\\n", with: "\n")
            let occurrences = try text(of: "Sources/Core/RaftCore/\(match.1)").ranges(of: code).count
            #expect(occurrences == 1, "update guards.toml: \(code)")
        }
    }
}
