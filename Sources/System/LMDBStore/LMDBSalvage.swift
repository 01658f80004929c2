package import MartletMVCC
package import MartletPrimitives

/// Finds what is intact in a damaged store, without LMDB and without a change to the file.
///
/// Records, meta entries and the catalog's blocks have their own checksums, so no page has to be trusted. The catalog
/// names the records that are lost. Where the tree of records is broken, all pages are searched: that finds the leaves
/// below a damaged page, and old copies of a damaged leaf.
package struct LMDBSalvage {
    /// A record that the store had.
    package struct Record {
        package let listed: ListedRecord
        /// The range of the record's bytes in the file; nil if they are damaged.
        package var place: Range<Int>?
        /// The stored checksum. If the record is damaged, its checksum may be damaged too.
        package var checksum: UInt32?
    }

    /// The keys of two intact meta entries between which entries are lost. Nil stands for an end of the table.
    package struct MetaGap {
        var after: Bytes?
        var before: Bytes?

        /// Returns whether a key with this prefix may have been in the gap.
        package func mayHold(_ prefix: Bytes) -> Bool {
            if let before, before <= prefix { return false }
            guard let after else { return true }
            return after < prefix || after.array.starts(with: prefix.array)
        }
    }

    /// The tables of one commit.
    private struct Image {
        let tables: [Bytes: PageCheck.Table]
        let meta: [Bytes: Bytes]
        let metaGaps: [MetaGap]
        let summary: ImageSummary
    }

    package let summary: ImageSummary
    package let meta: [Bytes: Bytes]
    package let metaGaps: [MetaGap]
    /// The intact and the damaged records, in the order of their revisions.
    package private(set) var records: [Record] = []
    /// The number of lost records whose key is unknown, or known only from their damaged bytes.
    package private(set) var unknownCount = 0

    /// Returns nil if no commit's position can be found.
    ///
    /// - Parameters:
    ///   - logStart: the entry before the log's first; nil without a log. If the newest commit's meta table is damaged,
    ///     the commit before it serves, as long as the log continues it.
    ///   - findsRecords: false to read only the position and the meta entries.
    ///   - read: returns the bytes of a range of the file, or fewer at its end.
    package init?(
        fileBytes: Int, logStart: LogIndex?, findsRecords: Bool = true, read: @escaping (Range<Int>) throws -> Bytes
    ) throws {
        let pages = try SalvagePages(fileBytes: fileBytes, read: read)
        guard let image = try Self.chooseImage(pages, logStart: logStart) else { return nil }

        summary = image.summary
        meta = image.meta
        metaGaps = image.metaGaps
        if findsRecords { try findRecords(in: image, pages) }
    }

    /// Represents a store of which nothing is left, as an empty store that the log continues after `position`.
    package init(emptyAt position: EntryID) {
        var entries = ImageRestart.firstEntries
        ImageRestart(appliedIndex: position.index, appliedTerm: position.term, currentRevision: 1, compactRevision: -1)
            .apply(to: &entries)
        meta = Dictionary(uniqueKeysWithValues: entries.map { ($0.key, $0.value ?? Bytes()) })

        guard let summary = ImageSummary(meta: meta) else { invariantFailed("a new store has no position") }
        self.summary = summary
        metaGaps = []
    }

    // MARK: The commit

    private static func chooseImage(_ pages: SalvagePages, logStart: LogIndex?) throws -> Image? {
        let images = try pages.mainTables().compactMap { try image(of: try pages.rows(of: $0).rows, pages) }
        guard let newest = images.first else { return try searchImage(pages) }

        // The older commit is better only if it has all its meta entries, and the log has the entries that follow it.
        guard !newest.metaGaps.isEmpty, let older = images.last, older.metaGaps.isEmpty, let logStart,
            logStart <= older.summary.appliedIndex
        else { return newest }
        return older
    }

    /// Finds the newest commit without the file's roots, among all pages that list tables.
    private static func searchImage(_ pages: SalvagePages) throws -> Image? {
        var images: [Image] = []
        try pages.forEachLeaf { rows in
            if let image = try image(of: rows, pages) { images.append(image) }
        }

        // An old commit's list of tables may name a page that the newest meta table has reused, so both commits seem to
        // have the same applied index. The records of the old commit end earlier.
        let applied = images.map(\.summary.appliedIndex).max()
        return try images.filter { $0.summary.appliedIndex == applied }.map { image in
            (image: image, end: try pages.rows(of: image.tables["revisions"]).rows.last?.key ?? Bytes())
        }.max { $0.end < $1.end }?.image
    }

    /// Reads the commit that has this list of tables. Returns nil if its position cannot be read.
    private static func image(of list: [SalvagePages.Row], _ pages: SalvagePages) throws -> Image? {
        var tables: [Bytes: PageCheck.Table] = [:]
        for row in list where row.isTable && row.valueRange.count == PageCheck.Layout.tableBytes {
            tables[row.key] = try pages.read(row.valueRange).withUnsafeBytes(PageCheck.Table.init)
        }
        guard let table = tables["meta"] else { return nil }

        var meta: [Bytes: Bytes] = [:]
        var gaps: [MetaGap] = []
        var previous: Bytes?
        var isInGap = false
        try pages.walk(table) { row in
            guard let row, let value = try pages.read(row.valueRange).withValue({ try? MetaValue.decode(row.key, $0) })
            else {
                isInGap = true
                return
            }

            if isInGap { gaps.append(MetaGap(after: previous, before: row.key)) }
            meta[row.key] = value
            previous = row.key
            isInGap = false
        }

        if isInGap { gaps.append(MetaGap(after: previous)) }
        if gaps.isEmpty, meta.count < table.entries { gaps = [MetaGap()] }

        guard let summary = ImageSummary(meta: meta) else { return nil }
        return Image(tables: tables, meta: meta, metaGaps: gaps, summary: summary)
    }

    // MARK: Records

    private mutating func findRecords(in image: Image, _ pages: SalvagePages) throws {
        let table = image.tables["revisions"]
        let tree = try pages.rows(of: table)
        var found: [Revision: Record] = [:]
        for row in tree.rows { try examine(row, pages, into: &found) }

        let isIntact = tree.isWhole && found.values.count(where: { $0.place != nil }) == table?.entries
        if !isIntact {
            let catalog = try readCatalog(image.tables["catalog"], pages)
            found = try complete(found, with: catalog.listed, through: catalog.wholeThrough, pages)
            let known = found.count { $0.value.place != nil || catalog.listed[$0.key] != nil }
            unknownCount = max((table?.entries ?? (known + 1)) - known, found.count - known)
        }

        records = found.values.sorted { $0.listed.revision < $1.listed.revision }
    }

    /// Adds the records that only the catalog or a search of all pages shows. Removes the records that the catalog
    /// contradicts.
    private func complete(
        _ inTree: [Revision: Record], with listed: [Revision: ListedRecord], through end: Revision?,
        _ pages: SalvagePages
    ) throws -> [Revision: Record] {
        func isUnlisted(_ revision: Revision) -> Bool { end.map { revision > $0 } ?? true }
        var found = inTree.filter { listed[$0.key] != nil || isUnlisted($0.key) }

        var anywhere: [Revision: Record] = [:]
        try pages.forEachLeaf { rows in
            for row in rows where row.revision.map({ found[$0]?.place == nil }) == true {
                try examine(row, pages, into: &anywhere)
            }
        }

        // A free page may contain a compacted put whose deletion is gone, and that put must not come back. Above the
        // compacted revision, every record belongs to the store.
        for (revision, record) in anywhere where record.place != nil {
            let isNeeded = revision.main > summary.compactRevision && isUnlisted(revision)
            let isExpected = listed[revision] != nil || found[revision] != nil
            if isExpected || isNeeded { found[revision] = record }
        }

        // Listed records of which no intact copy was found are reported as damaged.
        for (revision, entry) in listed where found[revision]?.place == nil {
            found[revision] = Record(listed: entry, checksum: found[revision]?.checksum)
        }
        return found
    }

    /// Adds the record of a row, unless an intact one is known.
    private func examine(_ row: SalvagePages.Row, _ pages: SalvagePages, into found: inout [Revision: Record]) throws {
        guard let revision = row.revision, revision.main <= summary.currentRevision, found[revision]?.place == nil
        else { return }

        try pages.read(row.valueRange).withValue { value in
            guard let stored = try? StoredValue.decodeUnverified(revision, value), let listed = ListedRecord(stored)
            else { return }

            let range = stored.isSound ? row.valueRange.dropFirst(StoredValue.headBytes) : nil
            found[revision] = Record(listed: listed, place: range, checksum: stored.checksum)
        }
    }

    /// Returns the intact entries, and the revision up to which none is missing.
    private func readCatalog(
        _ table: PageCheck.Table?, _ pages: SalvagePages
    ) throws -> (listed: [Revision: ListedRecord], wholeThrough: Revision?) {
        var listed: [Revision: ListedRecord] = [:]
        var last: Revision?
        var blockCount = 0
        try pages.walk(table) { row in
            guard let row, let revision = row.revision,
                let entries = try pages.read(row.valueRange).withUnsafeBytes({
                    CatalogBlock(last: revision, bytes: $0).records
                })
            else { return }

            for entry in entries where entry.version.main <= summary.currentRevision { listed[entry.revision] = entry }
            last = revision
            blockCount += 1
        }
        return (listed, blockCount == table?.entries ? last : nil)
    }
}
