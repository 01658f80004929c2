import MartletBackups
import MartletClient
import MartletPrimitives

extension StoreHistory {
    /// The deletions of objects in the source, the newest first. It first warns of the volumes that are in danger.
    ///
    /// - Parameter seconds: The earliest time of a deletion, as far as the source has times; nil for any.
    package func deletions(since seconds: Int?) async throws -> [Deletion] {
        do {
            _ = try await store.warnOfVolumes()
        } catch let error as ClientError where error.isTemporary && !source.isStore {
            store.progress.warn("the store does not respond (\(error)), so the list ends where \(source.title) does")
            let empty = LogReader(goal: .since(seconds: seconds), log: DeletionLog(registry, live: nil))
            return try await list(source.read(store, through: .max, reader: { _ in empty }).reader, since: seconds)
        }

        let (deletions, isForeign) = try await search(since: seconds)
        if isForeign {
            store.progress.warn(
                "\(source.title) does not match this store, so the list includes objects that this store never had")
        }
        return deletions
    }

    /// The deletions in backups that continue the store's history. Throws if they are visibly another store's.
    package func deletions(since seconds: Int?, in backups: UndeleteSource) async throws -> [Deletion] {
        let (deletions, isForeign) = try await reading(backups).search(since: seconds)
        guard !isForeign else { throw UndeleteError.foreignBackups }
        return deletions
    }

    /// Adds what has become of the deleted objects in the running store.
    func comparedWithStore(_ found: [Deletion]) async throws -> [Deletion] {
        var deletions = found
        let live = try await store.read(Set(deletions.flatMap(\.presentKeys)).sorted())
        for index in deletions.indices { deletions[index].compare(with: live) }
        return deletions
    }

    private func search(since seconds: Int?) async throws -> (deletions: [Deletion], isForeign: Bool) {
        let keys = try await store.keys(withPrefix: Bytes(utf8: registry.root))
        var reader = LogReader(goal: .since(seconds: seconds), log: DeletionLog(registry, live: keys.created))
        var isForeign = false
        if source.isStore {
            reader = try await source.read(store, through: keys.revision, reader: { _ in reader }).reader
        } else {
            (reader, isForeign) = try await readSaved(reader)
        }

        return (try await comparedWithStore(list(reader, since: seconds)), isForeign)
    }

    private func list(_ reader: LogReader, since seconds: Int?) async throws -> [Deletion] {
        if !reader.hasKeys, !source.isStore, !isPrefixGiven { try await refuseOtherSavedPrefix() }

        let all = DeletionList(reader.log, live: reader.log.live ?? [:]).all
        return all.reversed().filter { !isKnown($0.seconds ?? 0, toBeBefore: seconds) }
    }
}
