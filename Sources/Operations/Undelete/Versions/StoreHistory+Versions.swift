package import RemoteStore

extension StoreHistory {
    /// The versions of one object in the source.
    package func versions(_ query: VersionQuery, in objects: ObjectStore) async throws -> VersionList {
        var reader = VersionReader(query)
        guard source.isStore else {
            return VersionList(try await source.read(store, through: .max, reader: { _ in reader }).reader)
        }

        // The library watches only this key, which needs fewer rights than a search of all keys.
        let revisions = try await objects.storage.forEachVersion(of: query.key) { reader.add($0) }
        reader.endPart(revisions, startSeconds: nil)
        if let failure = reader.spool.failure { throw failure }
        return VersionList(reader)
    }

    /// Adds the versions in backups to the store's own. Throws if the backups are visibly another store's.
    package func extend(_ recent: VersionList, with backups: UndeleteSource) async throws -> VersionList {
        let (reader, isForeign) = try await reading(backups).readSaved(recent.reader)

        // A store of manifests need not have the namespace that tells clusters apart.
        let isContradicted = reader.parts.dropFirst().contains(where: reader.parts[0].contradicts)
        guard !isForeign, !isContradicted else { throw UndeleteError.foreignBackups }
        return VersionList(reader)
    }
}
