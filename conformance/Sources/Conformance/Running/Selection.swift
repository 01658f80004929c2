/// The cases that the user has chosen. An empty list chooses all.
package struct Selection: Sendable {
    package var areas: Set<String> = []
    /// Parts of the IDs of cases.
    package var filters: [String] = []
    /// True if a filter must be the whole ID.
    package var isExact = false
    package var includesSlow = true

    package init() {}

    /// The chosen cases that apply at `level`, or at any level if it is nil. Throws `SuiteError` if there is none, or
    /// if a filter matches nothing, so that a typo cannot pass as a success.
    package func apply(to cases: [Case], level: Level?) throws -> [Case] {
        for filter in filters where !cases.contains(where: { matches($0, areas: [], filters: [filter]) }) {
            throw SuiteError("no case matches --case \(filter); `martlet-conformance list` prints their names")
        }

        let chosen = cases.filter { matches($0, areas: areas, filters: filters) && (includesSlow || !$0.isSlow) }
        if chosen.isEmpty { throw SuiteError("no case matches this selection of --only, --case and --no-slow") }
        guard let level else { return chosen }

        let applicable = chosen.filter { $0.level <= level && level <= ($0.until ?? level) }
        if applicable.isEmpty { throw SuiteError("no selected case applies at API level \(level); see --level") }
        return applicable
    }

    private func matches(_ item: Case, areas: Set<String>, filters: [String]) -> Bool {
        guard item.isChosen(areas: areas, filters: filters) else { return false }
        return !isExact || filters.isEmpty || item.allIDs.contains(where: filters.contains)
    }
}
