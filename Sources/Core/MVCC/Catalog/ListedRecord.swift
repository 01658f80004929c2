package import MartletPrimitives
import MartletWire

/// A catalog entry that owns its key. A salvage uses these entries to find out which records are lost.
package struct ListedRecord: Sendable {
    package let key: Bytes
    package let version: KeyVersion
    package let lease: LeaseID

    /// Describes a record without verifying it. Returns nil if no store writes such a record.
    package init?(_ stored: StoredRecord) {
        guard let entry = try? CatalogEntry(stored) else { return nil }
        self.init(entry)
    }

    fileprivate init(_ entry: CatalogEntry) {
        key = Bytes(copying: entry.key)
        version = entry.version
        lease = entry.lease
    }

    package var revision: Revision { version.revision }

    /// The bytes of the record, if it is a put of this value.
    package func encoded(value: Bytes) -> Bytes {
        KeyValueCodec.encode(
            key: key, createRevision: version.createRevision, modRevision: version.main, version: version.version,
            value: value, lease: lease.rawValue)
    }
}

extension CatalogBlock {
    /// The block's entries; nil if it is damaged.
    package var records: [ListedRecord]? {
        var records: [ListedRecord] = []
        let isSound = visit { entry, _ in records.append(ListedRecord(entry)) }
        return isSound ? records : nil
    }
}

extension ImageSummary {
    /// Reads the position and the revisions from the entries of a meta table. Returns nil if one of them is missing.
    package init?(meta: [Bytes: Bytes]) {
        func numbers(_ key: Bytes, _ count: Int) -> [UInt64]? {
            meta[key].flatMap { try? MetaKey.decode($0, count, of: key) }
        }

        guard let applied = numbers(MetaKey.applied, 2), let revision = numbers(MetaKey.revision, 1),
            let compact = numbers(MetaKey.compact, 1)
        else { return nil }

        self.init(
            appliedIndex: LogIndex(applied[0]), appliedTerm: Term(applied[1]),
            currentRevision: Int64(bitPattern: revision[0]), compactRevision: Int64(bitPattern: compact[0]))
    }
}
