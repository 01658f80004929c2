// Writes the keys of a store into a SQLite file on which kine, and so k3s, starts.
//
// A key's row has its modification revision as its ID. Only current values are copied, and kine starts with its history
// compacted. Invariant: kine's revision is above every revision that a client of the store has seen, because a watch
// from a revision that kine has not reached would wait in silence.

package import MartletDataTransfer
import MartletDiagnosis
import MartletIOInterfaces
import MartletLeasing
package import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
package import MartletWire

/// An export of a store to kine's SQLite file. The head of this file explains how revisions are mapped.
package struct KineExport {
    package struct Result {
        package var keyCount: Int = 0
        package var expiringKeyCount: Int = 0
        /// kine's revision.
        package var revision: Int64 = 0
        /// The directory with the files that were at the path; nil if there were none.
        package var keptDirectory: String?
        /// Warnings to print for the operator.
        package var warnings: [String] = []

        /// The lines that summarise the export for the operator.
        package func account(of file: String) -> [String] {
            let content: String =
                "\(file) has the store's \(keyCount) keys, \(expiringKeyCount) of them with a time to live, at "
                + "revision \(revision)."
            return [content] + (keptDirectory.map { ["The old files are in \($0)"] } ?? [])
        }
    }

    /// The highest revision that can be exported. It leaves kine room for new revisions.
    package static let revisionMax: Int64 = Int64.max / 2
    private static let sliceBytes: Int = 1 << 20
    /// A volatile store serves fewer revisions than this after the one in `VolatileUse.key`.
    private static let volatileRevisionsMax: Int64 = 100_000_000_000
    /// These keys describe the source store, so they are not exported. The API server creates its compaction marker
    /// again, in the form that its kine uses.
    private static let leftOutKeys: [Bytes] = [
        KineRecord.markerKey, Bytes(utf8: VolatileUse.key), "/martlet/volatile-socket", "/martlet/k3s-etcd",
    ]
    /// The saved server settings are not exported, because only the store's backups need them.
    private static let leftOutPrefix: String = "/martlet/servers/"

    private let path: String
    private let revisionAbove: Int64
    private let replacesNewer: Bool

    /// - Parameters:
    ///   - path: kine's file, state.db. An old one is moved into a directory beside it.
    ///   - revisionAbove: kine's revision will be above this one, too. At most `revisionMax`.
    ///   - replacesNewer: False to refuse an old file that has a higher revision, or that cannot be read.
    package init(path: String, revisionAbove: Int64 = 0, replacesNewer: Bool = false) {
        self.path = path
        self.revisionAbove = revisionAbove
        self.replacesNewer = replacesNewer
    }

    /// Exports a stopped member, with the writes that are only in its log. Its files stay as they are.
    package func run(dataDirectory: String, logDirectory: String = "", progress: KineProgress) throws -> Result {
        let store: String = DataLayout(dataDirectory).store
        let files: SystemFileSystem = SystemFileSystem()
        let remedy: String = "Start the member, and export from its endpoint"
        guard try files.exists(store) else {
            throw TransferError("\(dataDirectory) is not the data directory of a member: \(store) is missing")
        }

        let saved: SavedSnapshot = try SavedSnapshot(
            path: store, checksHash: false, logDirectory: logDirectory, progress: progress.transfer)
        guard !saved.hasEtcdFormat else { throw TransferError("\(dataDirectory) is an etcd data directory. \(remedy)") }
        if let reason = saved.reasonForGap {
            throw TransferError("\(store) may lack the last writes: \(reason). \(remedy)")
        }

        return try run(saved, isOfStoppedMember: true, progress)
    }

    /// Exports a snapshot.
    package func run(_ saved: SavedSnapshot, progress: KineProgress) throws -> Result {
        try run(saved, isOfStoppedMember: false, progress)
    }

    private func run(_ saved: SavedSnapshot, isOfStoppedMember: Bool, _ progress: KineProgress) throws -> Result {
        let target: KineFileReplacement = try KineFileReplacement(path: path)
        let oldRevision: Int64 = try revision(ofOld: target.path, progress)

        try target.createPart()
        defer { target.discardPart() }
        var result: Result = try Self.withCopy(of: saved, in: target.directory) { store in
            let floor: Int64 = max(revisionAbove, replacesNewer ? oldRevision : 0)
            var result: Result = try Self.write(store, to: target.part, above: floor, progress)
            if isOfStoppedMember, try StateMachine.members(in: store).members.count > 1 {
                result.warnings.append(
                    "Warning: this member has peers. If they ran longer than it did, their last writes are missing.")
            }
            return result
        }

        guard oldRevision <= result.revision else {
            throw Self.refusal(
                "\(target.path) is at revision \(oldRevision), above the store's \(saved.image.currentRevision), so it "
                    + "has writes that the store lacks")
        }

        let written: KineFile = try KineFile(path: target.part, progress: progress)
        guard written.keyCount == result.keyCount, written.revision == result.revision else {
            throw TransferError("\(target.part) does not read back as it was written: check the disk")
        }

        result.keptDirectory = try target.finish()
        return result
    }

    /// Calls `body` with a temporary copy of the store. The error for a full disk is replaced, because the store's own
    /// message would point to the wrong disk.
    private static func withCopy(of saved: SavedSnapshot, in directory: String, _ body: (Store) throws -> Result) throws
        -> Result
    {
        do { return try saved.withStore(in: directory, body) } catch StoreError.noSpace {
            throw TransferError("the disk of \(directory) is full")
        }
    }

    /// The revision of the file that will be replaced; 0 if there is none.
    private func revision(ofOld path: String, _ progress: KineProgress) throws -> Int64 {
        try KineFile.checkUnused(path)
        let files: SystemFileSystem = SystemFileSystem()
        guard try files.exists(path), try files.size(path) > 0, !KineBlock.isBlock(path) else { return 0 }

        do { return try KineFile(path: path, progress: progress).revision } catch {
            guard replacesNewer else { throw Self.refusal("\(error)") }
            return 0
        }
    }

    private static func refusal(_ reason: String) -> TransferError {
        TransferError(
            "\(reason). To continue, move aside that file and all files whose names begin with its name, or add "
                + "--replace to `martletctl migrate to-kine`")
    }

    // MARK: Rows

    private static func write(
        _ store: Store, to path: String, above floor: Int64, _ progress: KineProgress
    ) throws -> Result {
        var ttlSeconds: [LeaseID: Int64] = [:]
        for entry in store.metaEntries(prefix: MetaKeys.leasePrefix) {
            let lease: LeaseRecord = try LeaseRecord(decoding: entry.value)
            ttlSeconds[lease.id] = lease.ttlSeconds
        }

        var result: Result = Result()
        result.revision = max(store.currentRevision, floor, try volatileRevision(of: store))
        guard result.revision <= revisionMax else {
            throw TransferError("no revision is left above \(result.revision)")
        }

        let table: KineTableWriter = try KineTableWriter(path: path)
        var taken: Set<Int64> = []
        try forEachKey(of: store, from: Bytes([0]), to: Bytes([0])) { pair, count in
            let isLeftOut = leftOutKeys.contains(Bytes(copying: pair.key)) || pair.key.starts(with: leftOutPrefix.utf8)
            if isLeftOut { return }

            var row: KineTableWriter.Row = KineTableWriter.Row(
                revision: pair.modRevision, key: pair.key, value: pair.value, createRevision: pair.createRevision,
                ttlSeconds: ttlSeconds[LeaseID(pair.lease)] ?? 0)
            // A transaction gives its keys one revision, but kine has one row for each revision.
            if !taken.insert(row.revision).inserted {
                result.revision += 1
                row.revision = result.revision
            }

            try table.insert(row)
            result.keyCount += 1
            if row.ttlSeconds > 0 { result.expiringKeyCount += 1 }
            progress.update("writing", done: result.keyCount, total: count, unit: "keys")
        }

        // kine's own row takes one more revision.
        result.revision += 1
        try table.finish(at: result.revision)
        return result
    }

    /// A revision above all that a volatile store beside this one has served; 0 without such a store.
    package static func volatileRevision(of store: Store) throws -> Int64 {
        var revision: Int64 = 0
        try forEachKey(of: store, from: Bytes(utf8: VolatileUse.key), to: Bytes()) { pair, _ in
            guard let first = Int64(String(decoding: pair.value, as: UTF8.self)), first <= revisionMax else {
                throw TransferError("\(VolatileUse.key) holds no revision: run `\(VolatileUse.releaseCommand)`")
            }
            revision = first + volatileRevisionsMax
        }
        return revision
    }

    /// Passes the current keys of a range to `body`, in key order, each with the number of keys in the range.
    package static func forEachKey(
        of store: Store, from key: Bytes, to end: Bytes, _ body: (KeyValueView, _ count: Int) throws -> Void
    ) throws {
        let reader: StoreReader = try store.makeReader()
        var plan: RangePlan = try RangeQuery.with(key: key, end: end) { (query) throws(StoreError) in
            try reader.plan(query)
        }
        let count: Int = plan.rowCount

        while true {
            let sizeBytes: Int = plan.prepareSlice(maxBytes: sliceBytes)
            if sizeBytes == 0 { return }

            let slice: UnsafeMutableRawBufferPointer = .allocate(byteCount: sizeBytes, alignment: 1)
            defer { slice.deallocate() }
            try plan.writeSlice(into: slice)
            for pair in try RangeResponseView(decoding: UnsafeRawBufferPointer(slice)).keyValues {
                try body(pair, count)
            }
        }
    }
}
