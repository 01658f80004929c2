package import MartletPrimitives
import Synchronization

/// The tables of a backend during a commit, after the batch's records were removed and appended.
package protocol CatalogTransaction {
    /// The key of the last block; nil if there is none.
    func lastListed() throws(StoreError) -> Revision?
    /// The first block whose key is at least `revision`. Valid until the next change.
    func block(from revision: Revision) throws(StoreError) -> CatalogBlock?
    /// Adds or replaces a block, or removes it if `bytes` is nil.
    mutating func setBlock(_ last: Revision, _ bytes: Bytes?) throws(StoreError)
    mutating func removeAllBlocks() throws(StoreError)
    /// Passes the records from `revision` on to `body` until it returns false. Does not verify them.
    func scanRecords(from revision: Revision, _ body: (StoredRecord) -> Bool) throws(StoreError)
}

/// Maintains a backend's catalog: the list of its records without their values, from which a store loads its key index.
///
/// Invariant: the catalog lists exactly the records up to the key of its last block, because both change in the same
/// commit. Later records are *unlisted*, and a store reads them when it opens. Versions of Martlet without a catalog
/// leave the table alone. So their new records are unlisted, and their removals leave more entries than records, which
/// `Store.open` notices.
///
/// The records are authoritative. A catalog that is wrong is discarded and written again. Snapshots, hashes and the
/// quota ignore it.
///
/// Owner: the thread that opens the store, then the backend thread.
package final class Catalog: Sendable {
    private let hasUnlisted = Atomic(false)
    private let isWrong = Atomic(false)
    /// The reason why the backend cannot keep a catalog; nil if it can.
    let obstacle: String?

    /// The approximate limit of block bytes that one commit adds. The records of a huge revision are listed by several
    /// commits.
    private static let writtenBytesMax = 4 << 20
    /// The approximate limit of bytes that one commit reads from older records. Each record counts 256 bytes more than
    /// its size.
    private static let readBytesMax = 16 << 20

    package init(obstacle: String? = nil) { self.obstacle = obstacle }

    /// True if a commit has work to do for the catalog, even with an empty batch.
    package var isBehind: Bool { obstacle == nil && hasUnlisted.load(ordering: .relaxed) }

    /// Notes the state of the table, after a store was opened or a commit has succeeded.
    package func note(hasUnlisted: Bool, isWrong: Bool = false) {
        self.hasUnlisted.store(hasUnlisted || isWrong, ordering: .relaxed)
        self.isWrong.store(isWrong, ordering: .relaxed)
    }

    /// Changes the catalog for a batch. Returns whether records are left for later commits to list.
    package func update(for batch: PersistBatch, in tables: inout some CatalogTransaction) throws(StoreError) -> Bool {
        // A wrong catalog is discarded, and `extend` then lists the records again from the first one.
        let isUsable = isWrong.load(ordering: .relaxed) ? false : try remove(batch.deletions, &tables)
        if !isUsable { try tables.removeAllBlocks() }

        return try extend(for: batch, &tables)
    }

    /// Removes the entries of ascending revisions. Returns false if a block is damaged or lacks one of them.
    private func remove(_ revisions: [Revision], _ tables: inout some CatalogTransaction) throws(StoreError) -> Bool {
        var builder = CatalogBlockBuilder()
        var next = 0
        while next < revisions.count, let block = try tables.block(from: revisions[next]) {
            let isSound = block.visit { entry, _ in
                if next < revisions.count, entry.version.revision == revisions[next] {
                    next += 1
                } else {
                    builder.append(entry)
                }
            }

            let hasFoundAll = next == revisions.count || revisions[next] > block.last
            guard isSound, hasFoundAll else { return false }
            try tables.setBlock(block.last, builder.finish(last: block.last))
        }
        return true
    }

    /// Lists unlisted records, within the limits of one commit. Returns true if a limit stopped it.
    private func extend(for batch: PersistBatch, _ tables: inout some CatalogTransaction) throws(StoreError) -> Bool {
        let firstNew =
            batch.revisions.first.map { Revision(main: $0.main) } ?? batch.imageRecords.first?.revision ?? .end
        var last = try tables.lastListed() ?? Revision(main: 0)
        var writesLeft = batch.extendsCatalog ? Self.writtenBytesMax : 0
        var readsLeft = Self.readBytesMax
        var builder = CatalogBlockBuilder()
        var blocks: [(last: Revision, bytes: Bytes?)] = []
        var hasMore = false

        try tables.scanRecords(from: last.successor) { record in
            let isOld = record.revision < firstNew
            hasMore = writesLeft <= 0 || (isOld && readsLeft <= 0)
            if hasMore { return false }

            // The catalog ends before a damaged record. The background check or the next start reports the record.
            let isTrusted = !isOld || record.isSound
            guard isTrusted, let entry = try? CatalogEntry(record) else { return false }
            if isOld { readsLeft -= record.bytes.count + 256 }

            if !builder.hasRoom(for: entry) {
                writesLeft -= builder.count
                blocks.append((last, builder.finish(last: last)))
            }
            builder.append(entry)
            last = record.revision
            return true
        }

        if !builder.isEmpty {
            blocks.append((last, builder.finish(last: last)))
        }
        for block in blocks {
            try tables.setBlock(block.last, block.bytes)
        }
        return hasMore
    }
}

extension Revision {
    /// A bound above the revisions of all records.
    package static var end: Revision { Revision(main: .max, sub: .max) }

    /// The smallest revision after this one.
    var successor: Revision { sub == .max ? Revision(main: main &+ 1) : Revision(main: main, sub: sub + 1) }
}
