import Testing

@testable import MartletConformance

extension ConformanceUnitTests {
    @Suite("selection") struct SelectionTests {
        private func select(
            _ filters: String..., areas: Set<String> = [], isExact: Bool = false, level: Level? = nil
        ) throws -> [String] {
            var selection = Selection()
            selection.filters = filters
            selection.areas = areas
            selection.isExact = isExact

            let cases = [Case("kv", "list", doc: "") { _ in }, Case("kv", "list-pages", doc: "", level: .v37) { _ in }]
            return try selection.apply(to: cases, level: level).map(\.name)
        }

        @Test("a filter is a part of a name, or with --exact the whole name")
        func matches() throws {
            #expect(try select("kv/list") == ["list", "list-pages"])
            #expect(try select("kv/list", isExact: true) == ["list"])
            #expect(try select("list", "pages", level: .v35) == ["list"])
        }

        @Test("a selection that matches nothing is an error")
        func nothing() {
            #expect(throws: SuiteError.self) { try select("list", "lsit") }
            #expect(throws: SuiteError.self) { try select("list", areas: ["watch"]) }
            #expect(throws: SuiteError.self) { try select("pages", level: .v35) }
        }
    }
}
