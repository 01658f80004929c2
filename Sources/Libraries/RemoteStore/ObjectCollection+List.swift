/// A list of objects at one moment, or a page of it.
public struct ObjectList<Object: Sendable>: Sendable {
    /// Sorted by namespace, then by name.
    public let items: [Object]
    /// The version of the list. A watch from this version delivers every later change.
    public let resourceVersion: ResourceVersion
    /// The token for the next page; nil on the last page.
    public let continueToken: String?
    /// The number of objects on the following pages; nil on the last page.
    public let remainingItemCount: Int?
}

extension ObjectCollection {
    /// Lists the objects of one namespace or of all namespaces.
    ///
    /// - Parameters:
    ///   - limit: objects on a page; nil for all at once.
    ///   - continueToken: continues after the page with this token, at the same version. Throws `expired` if that
    ///     version has been compacted; the error's `inconsistentContinueToken` continues at the newest version.
    ///   - version: the required freshness of the list. Cannot be combined with a token.
    public func list(
        namespace: String? = nil, limit: Int? = nil, continueToken: String? = nil, version: ReadVersion = .mostRecent
    ) async throws(ObjectStoreError) -> ObjectList<Object> {
        let prefix = try store.layout.prefix(resource, namespace: namespace)
        if let limit, limit < 1 { throw .invalid("the limit must be at least 1") }

        var start: String?
        var revision: Int64 = 0
        if let continueToken {
            guard version == .mostRecent else { throw .invalid("a continue token cannot be used with a version") }
            let token = try ContinueToken(continueToken)
            start = prefix + token.start
            revision = token.revision ?? 0
        } else if case .exact(let version) = version {
            guard version > 0 else { throw .invalid("an exact version must be greater than 0") }
            revision = version.rawValue
        }

        let page: StorageClient.Page
        do throws(ObjectStoreError) {
            page = try await store.storage.page(
                prefix, from: start.map { Array($0.utf8) }, limit: limit ?? 0, revision: revision,
                isSerializable: version == .any)
        } catch {
            throw expired(error, prefix: prefix, start: start)
        }

        try check(version, storeIsAt: page.revision)
        return try makeList(page, prefix: prefix, revision: revision > 0 ? revision : page.revision)
    }

    private func makeList(
        _ page: StorageClient.Page, prefix: String, revision: Int64
    ) throws(ObjectStoreError) -> ObjectList<Object> {
        var items: [Object] = []
        items.reserveCapacity(page.records.count)
        for record in page.records { items.append(try decode(record)) }

        let remaining = Int(page.count) - page.records.count
        var token: String?
        if remaining > 0, let last = page.records.last {
            token = ContinueToken(revision: revision, start: Self.suffix(of: last.key, after: prefix) + "\0").text
        }

        return ObjectList(
            items: items, resourceVersion: ResourceVersion(rawValue: revision), continueToken: token,
            remainingItemCount: token == nil ? nil : remaining)
    }

    private static func suffix(of key: String, after prefix: String) -> String {
        String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    /// Adds the token that continues at the newest version to an `expired` error.
    private func expired(_ error: ObjectStoreError, prefix: String, start: String?) -> ObjectStoreError {
        guard error.code == .expired, let start else { return error }

        var error = error
        error.inconsistentContinueToken =
            ContinueToken(revision: nil, start: Self.suffix(of: start, after: prefix)).text
        return error
    }
}
