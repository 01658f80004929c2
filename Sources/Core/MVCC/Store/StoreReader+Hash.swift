import MartletPrimitives
import MartletWire

/// The result of HashKV. Source: docs/internals/etcd-behaviour.md, section 1.5.
package struct KeyValueHash: Equatable, Sendable {
    package var hash: UInt32
    /// The compact revision when the hash was taken; -1 before the first compaction.
    package var compactRevision: Int64
    /// The hash covers all revisions up to this one.
    package var hashRevision: Int64
}

/// A compaction that has not been hashed yet.
struct UnhashedCompaction: Equatable {
    var revision: Int64
    /// The compact revision before this compaction.
    var previous: Int64
}

extension StoreState {
    /// The number of compactions whose hashes are kept, as in etcd.
    private static let hashesMax = 10

    /// Queues a compaction for hashing, and pins the history that its hash covers. A full queue drops its oldest
    /// compaction, which then gets no hash.
    mutating func addUnhashed(_ compaction: UnhashedCompaction) {
        if unhashed.count == Self.hashesMax { history.remove(unhashed.removeFirst().previous) }
        unhashed.append(compaction)
        history.add(compaction.previous)
    }

    mutating func finish(_ compaction: UnhashedCompaction, _ hash: KeyValueHash) {
        // The compaction may have left the queue: it was dropped, or another reader hashed it first.
        guard unhashed.first == compaction else { return }

        unhashed.removeFirst()
        history.remove(compaction.previous)

        if hashes.count == Self.hashesMax { hashes.removeFirst() }
        hashes.append(hash)
    }
}

extension Store {
    /// True if a compaction waits for `StoreReader.hashCompactions`.
    package var hasUnhashedCompactions: Bool { withState { !$0.unhashed.isEmpty } }

    /// The hashes of the last compactions since the store was opened, oldest first.
    package var compactionHashes: [KeyValueHash] { withState { Array($0.hashes) } }
}

/// The hash function of etcd's HashKV: CRC-32C over the name of the bucket, and then for each revision its 17-byte key
/// (18 for a tombstone) and the record.
private struct EtcdHasher {
    private(set) var value: UInt32

    init() { value = Array("key".utf8).withUnsafeBytes { CRC32C.checksum($0) } }

    mutating func add(_ revision: Revision, isTombstone: Bool, _ record: UnsafeRawBufferPointer) {
        value = EtcdRevisionKey.with(revision, isTombstone: isTombstone) { CRC32C.checksum($0, continuing: value) }
        value = CRC32C.checksum(record, continuing: value)
    }
}

extension StoreReader {
    /// The hash of all revisions up to `revision`, or up to the current one for 0 or less. Equal to etcd's hash of the
    /// same history. Throws `.compacted` below the compact revision, and `.futureRevision` above the current one.
    ///
    /// Of the revisions up to the compact revision, only those count that a reader at `revision` still sees. So the
    /// hash does not depend on the progress of the sweep. A revision that was compacted keeps the hash it had before.
    ///
    /// Reads the whole store, which can take a second. Opens a new image of the backend for each slice.
    package func hashKV(revision: Int64) throws(StoreError) -> KeyValueHash {
        threadOwner.check("a store reader")
        let state = takeState()
        defer { giveBack(state) }

        while true {
            try hashCompactions()
            var known: KeyValueHash?
            let rule = try store.withState { (shared) throws(StoreError) -> KeepRule? in
                if revision > 0 { known = shared.hashes.last { $0.hashRevision == revision } }
                // Another compaction may have been applied since `hashCompactions`. The next round hashes it first.
                if known != nil || !shared.unhashed.isEmpty { return nil }

                let asked = try resolveRevision(revision, shared)
                // A pin of the compact revision protects everything above it, and everything that is visible at it.
                state.pointee.point = ReadPoint(max(shared.compact, 0))
                pin(&state.pointee)
                return KeepRule(compact: shared.compact, revision: asked, keepsAny: false)
            }

            if let known { return known }
            if let rule { return try hash(rule) }
        }
    }

    /// Hashes the compactions that have no hash yet. HashKV responds with these hashes from then on, and the compacted
    /// records may be removed. Reads the whole store for each compaction.
    package func hashCompactions() throws(StoreError) {
        threadOwner.check("a store reader")
        while let next = store.withState({ $0.unhashed.first }) {
            let hash = try hash(KeepRule(compact: next.previous, revision: next.revision, keepsAny: false))
            store.withState { $0.finish(next, hash) }
        }
    }

    /// Hashes all records up to the rule's revision. The caller has pinned them.
    private func hash(_ asked: KeepRule) throws(StoreError) -> KeyValueHash {
        var rule = asked
        rule.keepsAny = hasKeys(at: rule.revision)

        // Revisions move from the tail to the backend meanwhile, so the two are read in turns until none is missing.
        var hasher = EtcdHasher()
        var next = Revision(main: 0, sub: 0)
        repeat {
            while try hashStored(&hasher, &next, rule) {}
        } while !hashTail(&hasher, &next, rule)

        return KeyValueHash(hash: hasher.value, compactRevision: rule.compact, hashRevision: rule.revision)
    }

    /// A hash of the whole store, for tests: the hash of the current revision, continued over the persisted meta
    /// entries in key order, except the store's own. Source: docs/internals/etcd-behaviour.md, section 1.5.
    package func hash() throws(StoreError) -> UInt32 {
        var value = try hashKV(revision: 0).hash

        try disk.begin()
        defer { disk.end() }
        for (key, content) in try disk.allMeta() where !Store.isOwnMeta(key) {
            value = key.withUnsafeBytes { CRC32C.checksum($0, continuing: value) }
            value = content.withUnsafeBytes { CRC32C.checksum($0, continuing: value) }
        }
        return value
    }

    private func hasKeys(at revision: Int64) -> Bool {
        let state = takeState()
        defer { giveBack(state) }
        state.pointee.point = ReadPoint(revision)
        state.pointee.setSpan(KeySpan(start: UnsafeRawBufferPointer(start: nil, count: 0), end: nil))

        let hasReachedEnd = walk(&state.pointee) { (_, entry, _) in entry.pointee.live(at: revision) == nil }
        return !hasReachedEnd
    }

    /// Hashes some persisted revisions from `next` on, and advances `next`. Returns false when there are no more
    /// persisted ones.
    private func hashStored(
        _ hasher: inout EtcdHasher, _ next: inout Revision, _ rule: KeepRule
    ) throws(StoreError) -> Bool {
        let persisted = store.withState { $0.persisted }
        let end = min(persisted, rule.revision)
        try disk.begin()
        defer { disk.end() }

        var left = 4096
        var stored = try disk.seek(next)
        while let record = stored, record.revision.main <= end {
            if left == 0 {
                next = record.revision
                return true
            }
            left -= 1

            if try belongsToHash(record, rule) {
                hasher.add(record.revision, isTombstone: record.isTombstone, record.bytes)
            }
            stored = try disk.next()
        }

        next = max(next, Revision(main: end + 1, sub: 0))
        return false
    }

    /// Hashes the revisions that `hashStored` did not find in the backend. Returns false if the next one has been
    /// persisted and removed from the tail since then, so that it must be read from the backend.
    private func hashTail(_ hasher: inout EtcdHasher, _ next: inout Revision, _ rule: KeepRule) -> Bool {
        while next.main <= rule.revision {
            let last = min(next.main + 255, rule.revision)
            guard let entries = store.tailEvents(after: next.main - 1, through: last, maxBytes: 1 << 20) else {
                return false
            }
            for entry in entries { hash(entry, &hasher, rule) }
            next = Revision(main: next.main + Int64(entries.count), sub: 0)
        }
        return true
    }

    private func hash(_ entry: RevisionEvents, _ hasher: inout EtcdHasher, _ rule: KeepRule) {
        entry.visit { event, revision in
            event.withStored { bytes in
                let isKept =
                    entry.main > rule.compact
                    || event.withKey { key in store.withState { rule.keeps(key, revision, event.isDelete, $0) } }
                if isKept { hasher.add(revision, isTombstone: event.isDelete, bytes) }
            }
        }
    }

    private func belongsToHash(_ record: StoredRecord, _ rule: KeepRule) throws(StoreError) -> Bool {
        if record.revision.main > rule.compact { return true }

        let key = try KeyValueView.decode(record.bytes, at: record.revision).key
        return store.withState { rule.keeps(key, record.revision, record.isTombstone, $0) }
    }
}

/// Decides which revisions up to the compact revision belong to a hash. Source: etcd's `keyIndex.keep`.
private struct KeepRule {
    var compact: Int64
    /// The hash covers all revisions up to this one.
    var revision: Int64
    /// True if any key exists at `revision`.
    var keepsAny: Bool

    /// Returns whether a record belongs to the hash: it is a put that a reader at `revision` sees. If no key exists at
    /// `revision`, etcd hashes what its compaction has left: the newest put of each key up to the compact revision.
    /// Tombstones never count, because older versions of etcd removed them even at the compact revision.
    func keeps(
        _ key: UnsafeRawBufferPointer, _ at: Revision, _ isTombstone: Bool, _ state: borrowing StoreState
    ) -> Bool {
        guard !isTombstone, let entry = state.index.find(key) else { return false }
        let seen = entry.pointee.newest(at: ReadPoint(keepsAny ? revision : compact))
        return seen.map { $0.main == at.main && $0.sub == at.sub } ?? false
    }
}
