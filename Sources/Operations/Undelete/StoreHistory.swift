import MartletBackups
import MartletClient
import MartletPrimitives
import MartletTransport
import RemoteStore

/// The past of a store, as its own history, its backups or a snapshot have it. It never writes.
///
/// Each search is an extension with a `HistoryReader`. A search that joins backups to the running store reads them with
/// `readSaved`, which checks that both belong together.
package struct StoreHistory {
    package private(set) var source: UndeleteSource
    /// The running store. A search of backups or a snapshot alone does not contact it.
    let store: UndeleteTarget
    /// True if the user has named the prefix of the keys, so that no other is suggested.
    let isPrefixGiven: Bool

    package init(of store: UndeleteTarget, from source: UndeleteSource, isPrefixGiven: Bool) {
        self.store = store
        self.source = source
        self.isPrefixGiven = isPrefixGiven
    }

    package var registry: Registry { store.registry }

    /// The history of the same store in another source.
    package func reading(_ other: UndeleteSource) -> StoreHistory {
        var history = self
        history.source = other
        return history
    }

    /// The revision up to which the store's history is read. Any other source ends by itself.
    func newestRevision() async throws -> Int64 {
        guard source.isStore else { return .max }
        return try await store.keys(withPrefix: registry.systemNamespaceKey).revision
    }

    /// Gives backups or a snapshot to a reader, and says whether they are visibly another store's. They are if they
    /// have a revision that the store has not reached, or if their namespace `kube-system` has another UID.
    func readSaved<Reader: HistoryReader>(_ reader: Reader) async throws -> (reader: Reader, isForeign: Bool) {
        let saved = try await source.read(store, through: .max, reader: { _ in IdentityReader(reader, in: registry) })
            .reader

        let key = registry.systemNamespaceKey
        var isForeign = false
        do {
            let newest = try await store.forEachKey(withPrefix: key, at: 0) { record in
                if record.key == key { isForeign = !StoredObject(record, in: registry).mayHave(uid: saved.uid) }
                return false
            }
            if newest < (saved.lastRevision ?? 0) { isForeign = true }
        } catch let error as ClientError where error.code == .permissionDenied {
            // A user who may read only some objects gets their history without this check.
        }
        return (saved.inner, isForeign)
    }
}

/// Passes a history on to another reader, and notes whose history it is.
private struct IdentityReader<Inner: HistoryReader>: HistoryReader {
    var inner: Inner
    let prefixes: [Bytes]
    /// The UID of the namespace `kube-system` at the end of the history.
    private(set) var uid: String?
    private(set) var lastRevision: Int64?
    private let registry: Registry
    private let key: Bytes

    init(_ inner: Inner, in registry: Registry) {
        let key = registry.systemNamespaceKey
        self.inner = inner
        self.registry = registry
        self.key = key

        if inner.prefixes.contains(where: { key.array.starts(with: $0.array) }) {
            prefixes = inner.prefixes
        } else {
            prefixes = inner.prefixes.filter { !$0.array.starts(with: key.array) } + [key]
        }
    }

    var needsGapsNamed: Bool { inner.needsGapsNamed }

    mutating func note(_ revision: Int64, at seconds: Int) { inner.note(revision, at: seconds) }

    mutating func add(_ record: KeyRecord) {
        if lastRevision == nil, record.key == key { uid = StoredObject(record, in: registry).relations?.uid }
        inner.add(record)
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        lastRevision = lastRevision ?? revisions.upperBound
        inner.endPart(revisions, startSeconds: startSeconds)
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) throws -> Bool {
        try inner.needsOlderPart(isAdjacent: isAdjacent, before: seconds)
    }

    func failure(source: String, advice: String) -> UndeleteError? { inner.failure(source: source, advice: advice) }
}
