package import MartletIOInterfaces
package import MartletMVCC
package import MartletPrimitives
package import MartletStateMachine
import MartletWire

/// Reads etcd's store: `member/snap/db`, or a saved snapshot.
package struct EtcdStore {
    /// The size of the records in one commit to Martlet's store.
    private static let commitBytes = 8 << 20

    /// The last applied entry. etcd 3.4 does not maintain its term.
    package internal(set) var applied: EntryID
    /// Before etcd 3.6 the stored members may be out of date. `EtcdDirectory` corrects them.
    package internal(set) var members: MemberTable
    package let alarms: [Alarm]
    package let currentRevision: Int64
    /// The revision of the last compaction; -1 if there was none.
    package let compactRevision: Int64

    private let path: String
    private let reader: BoltReader
    private let schema: EtcdSchema

    /// The size of the database, including its free pages.
    package var sizeBytes: Int { reader.sizeBytes }
    package var storageVersion: String? { schema.storageVersion }
    package var clusterVersion: String? { schema.clusterVersion }
    package var counts: (leases: Int, users: Int, roles: Int) {
        (schema.rows(.lease).count, schema.rows(.authUsers).count, schema.rows(.authRoles).count)
    }

    /// The minor number of the cluster version, such as 5 for 3.5; 0 without a version.
    var minorVersion: Int { clusterVersion.flatMap(Self.minor) ?? 0 }

    package static func isStore(_ file: any File) throws -> Bool { try BoltReader.header(of: file) != nil }

    /// Reads everything but the revisions.
    package init(_ file: any File) throws {
        let path = file.path
        let reader = try BoltReader(file)
        guard reader.bucketNames.contains(EtcdSchema.revisions) else {
            throw EtcdFormatError("\(path) is not a store of etcd: it has no bucket \"key\"")
        }

        let schema = try EtcdSchema(reader)
        if let version = schema.storageVersion, !version.isEmpty, (Self.minor(of: version) ?? .max) > 7 {
            throw EtcdFormatError("\(path) has the storage version \(version); Martlet reads 3.4 to 3.7")
        }

        self.path = path
        self.reader = reader
        self.schema = schema
        applied = try decoding(path, schema.applied)
        members = try decoding(path, schema.members)
        alarms = try decoding(path, schema.alarms)
        compactRevision = try decoding(path, schema.compactRevision)

        // A compaction may have removed the newest record.
        let newest = try reader.lastRow(in: EtcdSchema.revisions).flatMap {
            $0.key.withUnsafeBytes(EtcdRevisionKey.read)
        }
        currentRevision = max(1, compactRevision, newest?.revision.main ?? 0)
    }

    /// Copies the store into an empty backend. The meta entries come last, so no store opens an unfinished copy.
    ///
    /// - Parameters:
    ///   - progress: Called after each commit with the size of all records so far.
    ///   - adjust: Can change the meta entries before they are written.
    package func copy(
        into backend: any Backend, progress: (Int) -> Void = { _ in }, adjusting adjust: (inout [MetaChange]) -> Void
    ) throws {
        var batch = PersistBatch()
        var copiedBytes = 0
        try forEachRecord { record, _ in
            batch.imageRecords.append(record)
            batch.recordBytes += record.count

            guard batch.recordBytes >= Self.commitBytes else { return }
            try backend.commit(batch)
            copiedBytes += batch.recordBytes
            progress(copiedBytes)
            batch = PersistBatch()
        }

        batch.meta = try ImageRestart.firstEntries + schema.meta()
        batch.meta += members.members.map { MetaChange(key: MetaKeys.member($0.id), value: MemberCodec.encode($0)) }
        batch.meta += members.removed.map { MetaChange(key: MetaKeys.removed($0), value: Bytes()) }
        ImageRestart(
            appliedIndex: applied.index, appliedTerm: applied.term, currentRevision: currentRevision,
            compactRevision: compactRevision
        ).apply(to: &batch.meta)
        adjust(&batch.meta)
        try backend.commit(batch)
    }

    /// Checks each record, and passes it with its key to `body`, in revision order.
    package func forEachRecord(_ body: (ImageRecord, _ key: UnsafeRawBufferPointer) throws -> Void) throws {
        try reader.forEachRow(in: EtcdSchema.revisions) { row in
            try row.leaf.withUnsafeBytes { leaf in
                guard let (revision, isTombstone) = EtcdRevisionKey.read(leaf.part(row.keyRange)) else {
                    throw EtcdFormatError.damaged(path, "\(row.key) is not a revision")
                }

                // `etcdutl snapshot restore --bump-revision` marks the new revision with an empty row.
                if row.valueRange.isEmpty, revision.main <= compactRevision { return }
                guard let view = try? KeyValueView(decoding: leaf.part(row.valueRange)), view.key.count > 0,
                    isTombstone || view.modRevision == revision.main
                else { throw EtcdFormatError.damaged(path, "the record of revision \(revision.main) is invalid") }

                let record = ImageRecord(
                    revision: revision, isTombstone: isTombstone, frame: row.leaf, start: row.valueRange.lowerBound,
                    count: row.valueRange.count)
                try body(record, view.key)
            }
        }
    }

    /// The CRC-32C of the names, keys and values of all buckets, which `snapshot status` prints, and the count of rows.
    package func checksum() throws -> (value: UInt32, rowCount: Int) {
        var value = UInt32(0)
        var rowCount = 0
        for name in reader.bucketNames {
            value = name.withUnsafeBytes { CRC32C.checksum($0, continuing: value) }
            try reader.forEachRow(in: name) { row in
                let range = row.keyRange.lowerBound..<row.valueRange.upperBound
                value = row.leaf.withUnsafeBytes { CRC32C.checksum($0.part(range), continuing: value) }
                rowCount += 1
            }
        }
        return (value, rowCount)
    }

    private static func minor(of version: String) -> Int? {
        let numbers = version.split(separator: ".")
        return numbers.count > 1 && numbers[0] == "3" ? Int(numbers[1]) : nil
    }
}
