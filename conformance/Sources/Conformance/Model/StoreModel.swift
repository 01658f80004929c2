/// A store with revisions: a list of changes, from which the rows of any revision follow. Revisions may have gaps.
struct StoreModel {
    struct Change {
        let key: String
        let revision: Int64
        /// Nil for a deletion.
        let content: History.Content?
        let lease: History.Lease?
        /// The write, or the event of an expiry.
        let cause: any Evidence

        var row: History.Row? { content.map { History.Row(key: key, content: $0, revision: revision) } }
    }

    /// In the order of their revisions.
    private(set) var changes: [Change] = []
    /// The positions in `changes` of each key's changes.
    private var positions: [String: [Int]] = [:]
    private var sortedKeys: [String] = []

    mutating func append(_ change: Change) {
        if positions[change.key] == nil {
            sortedKeys.insert(change.key, at: sortedKeys.leadingCount { $0 < change.key })
        }
        positions[change.key, default: []].append(changes.count)
        changes.append(change)
    }

    /// The position of the key's last change up to `revision`.
    func position(of key: String, at revision: Int64) -> Int? {
        let all = positions[key] ?? []
        return all.prefix(all.leadingCount { changes[$0].revision <= revision }).last
    }

    func lastChange(of key: String, at revision: Int64) -> Change? {
        position(of: key, at: revision).map { changes[$0] }
    }

    func changes(of key: String, after revision: Int64) -> [Change] {
        (positions[key] ?? []).map { changes[$0] }.filter { $0.revision > revision }
    }

    func rows(_ keys: History.Keys, at revision: Int64) -> [History.Row] {
        sortedKeys.dropFirst(sortedKeys.leadingCount { $0 < keys.first })
            .prefix(while: keys.contains)
            .compactMap { lastChange(of: $0, at: revision)?.row }
    }

    /// One revision for each state that the keys have had within `window`.
    func revisions(of keys: History.Keys, within window: ClosedRange<Int64>) -> [Int64] {
        let later = changes.dropFirst(changes.leadingCount { $0.revision <= window.lowerBound })
            .prefix { $0.revision <= window.upperBound }
        return [window.lowerBound] + later.filter { keys.contains($0.key) }.map(\.revision)
    }
}
