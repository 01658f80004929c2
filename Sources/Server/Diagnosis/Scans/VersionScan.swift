package import MartletMVCC
package import MartletPrimitives

/// Lists the versions of a key, backwards from a revision.
///
/// A read just before a version's revision finds the previous version, back to the key's creation. A page ends there,
/// because an earlier deletion can only be found by a search of the history. The next page begins with that search.
package final class VersionScan: StoreScan {
    private static let versionsMax = 50

    private let key: Bytes
    private var revision: Int64
    private var search: HistoryWalk?
    private var deletion: Int64?
    private var history = KeyHistory()

    /// - Parameter revision: The revision at which the list begins; 0 for the current revision.
    package init(of source: ScannedStore, key: Bytes, revision: Int64) {
        self.key = key
        self.revision = min(revision > 0 ? revision : .max, source.store.currentRevision)
    }

    package func step(_ source: ScannedStore) throws(StoreError) -> (any Report)? {
        if let walk = search.take() { return try searchDeletion(walk, source) }
        guard revision > 1 else { return history }

        let row: ScannedStore.Row?
        do { row = try source.rows(key, Bytes(), limit: 1, revision: revision).first } catch {
            guard case .compacted = error else { throw error }
            return history
        }

        if let row, history.versions.count < Self.versionsMax {
            add(row.revision, version: row.version)
        } else if history.versions.isEmpty {
            search = HistoryWalk(from: revision)
        } else {
            history.next = Int(revision)
            return history
        }
        return nil
    }

    private func searchDeletion(_ walk: HistoryWalk, _ source: ScannedStore) throws(StoreError) -> KeyHistory? {
        var walk = walk
        let hasMore = try walk.step(source) { revision, event in
            if event.isDelete, event.withKey({ Bytes(copying: $0) }) == key { deletion = revision }
        }
        guard hasMore else {
            history.next = walk.isComplete ? nil : Int(walk.floor)
            return history
        }

        // A block is read forwards, so the newest deletion is known only at the end of the block.
        if let deletion, walk.isBetweenBlocks { add(deletion, version: 0) } else { search = walk }
        return nil
    }

    private func add(_ changed: Int64, version: Int64) {
        history.versions.append(VersionRow(revision: Int(changed), version: Int(version), lastRevision: Int(revision)))
        revision = changed - 1
    }
}
