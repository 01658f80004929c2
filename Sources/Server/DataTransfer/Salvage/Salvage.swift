import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletWire
import MartletWriteAheadLog

/// Creates a new data directory from what is intact in a stopped member's store and log. The source is only read.
///
/// The newest record of each key goes into a temporary store. A damaged one is looked up in the log (`ValueSearch`).
/// The rest of the log is applied (`SalvageReplay`), and the result is restored like any store. Its history may have
/// holes, so it counts as compacted.
package final class Salvage {
    private static let commitBytes = 4 << 20

    package private(set) var report = SalvageReport()

    private let files = SystemFileSystem()
    private let logDirectory: String
    private let file: (any File)?
    private let source: LMDBSalvage
    /// True if nothing of the store can be used, so that the log is applied to an empty one.
    private var isStoreLost = false
    private let lock: AdvisoryLock?
    private let progress: TransferProgress
    /// The newest record of each key.
    private var newest: [Bytes: LMDBSalvage.Record] = [:]
    /// The log after the store's last entry, by index.
    private var tail: [LogIndex: (entry: Entry, isIntact: Bool)] = [:]
    private var lastIndex = LogIndex.zero
    /// The keys whose values came from a put in the log that may have been refused.
    private var uncertainKeys = Set<Bytes>()

    /// Examines the store.
    ///
    /// - Parameters:
    ///   - path: a data directory, its directory `member`, or its store.
    ///   - logDirectory: the member's `--wal-dir`; empty if it has none.
    ///   - target: the directory whose data the result is going to replace, if any. The caller holds its lock.
    package init(
        of path: String, logDirectory: String, replacing target: DataDirectory?, progress: @escaping TransferProgress
    ) throws {
        var paths = try Self.paths(path, logDirectory)
        let storeDirectory = parentDirectory(of: files.resolved(paths.store))
        let isInPlace =
            target.map { [files] in files.resolved($0.layout.store) == files.resolved(paths.store) } ?? false
        if let target, isInPlace, logDirectory.isEmpty { paths.log = target.log }

        // The member would start with its old log and the new store.
        if let target, isInPlace, !logDirectory.isEmpty, target.logFlag.isEmpty,
            files.resolved(paths.log) != files.resolved(target.log)
        {
            throw TransferError(
                "--replace must replace the member's log too: give --wal-dir \(logDirectory) instead of "
                    + "--salvage-wal-dir. If that is only a copy, keep the flag and add --wal-dir \(target.log)")
        }

        self.logDirectory = paths.log
        self.progress = progress
        let needsLock = try !isInPlace && files.isDirectory(storeDirectory)
        lock = needsLock ? try AdvisoryLock(storeDirectory, isShared: true) : nil
        let file = try files.isReachable(paths.store) ? try files.openSkippingDamage(paths.store) : nil
        self.file = file

        progress("examining the store", 0, nil)
        let start = (try? WriteAheadLog.origin(in: paths.log, files))?.start
        let found = try file.flatMap { file in
            try LMDBSalvage(fileBytes: try file.size(), logStart: start?.index) {
                try file.read(count: $0.count, at: $0.lowerBound)
            }
        }

        if let found {
            source = found
        } else if let start, try files.isDirectory(path) {
            source = LMDBSalvage(emptyAt: start)
            isStoreLost = true
        } else {
            let problem = file == nil ? "does not exist" : "is not a store of Martlet, or too little of it is left"
            throw TransferError("there is nothing to salvage: \(paths.store) \(problem)")
        }

        for record in source.records { newest[record.listed.key] = record }
    }

    private static func paths(_ path: String, _ logFlag: String) throws -> (store: String, log: String) {
        let files = SystemFileSystem()
        let inMember = path + "/snap/" + SnapshotInstall.storeFileName
        let paths: (store: String, log: String)
        if try files.isReachable(inMember) {
            paths = (inMember, path + "/wal")
        } else if try files.isDirectory(path) {
            try refuseMixture(in: DataLayout(path))
            paths = try DataDirectory(path, logDirectory: logFlag).placesToRead()
        } else {
            paths = (path, parentDirectory(of: path) + "/../wal")
        }

        guard logFlag.isEmpty else {
            guard try WriteAheadLog.exists(in: logFlag, files) else { throw TransferError("\(logFlag) holds no log") }
            return (paths.store, logFlag)
        }
        return paths
    }

    /// Throws if an interrupted restore has left a mixture of files, which `DirectoryReplacement` has not rolled back.
    private static func refuseMixture(in layout: DataLayout) throws {
        let marker = layout.earlierRestorePart
        guard try SystemFileSystem().isReachable(marker) else { return }
        throw TransferError(
            "an interrupted restore has moved files of \(layout.directory) to the directory "
                + "\(DirectoryReplacement.keptPrefix)TIME that \(marker) names. Rerunning that restore with the same "
                + "--wal-dir and user puts them back. If it does not, replace the new files with them, remove "
                + "\(marker), and salvage again")
    }

    /// Creates the new data directory, and completes `report`.
    ///
    /// - Parameters:
    ///   - scratch: the directory for the temporary store; nil for the system's.
    ///   - complete: can change the plan once the rescued store is open.
    package func restore(
        _ plan: DataDirectoryRestore.Plan, scratch: String?,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void
    ) throws -> DataDirectoryRestore.Result {
        let directory = try TemporaryDirectory("salvage", in: scratch)
        defer { directory.remove() }
        var options = LMDBOptions()
        options.isSyncOff = true
        let backend = try LMDBBackend.open(path: directory.path(SnapshotInstall.storeFileName), options: options)
        // The open file outlives its name, so no copy of the keys remains, even after a crash.
        directory.remove()

        try rebuild(in: backend)
        var plan = plan
        var saved = try SavedSnapshot(
            backend, named: "the salvaged store", clusterID: 0, memberID: .none, progress: progress)
        guard saved.image.appliedIndex > .zero else {
            throw TransferError("there is nothing to salvage: the store holds no data")
        }

        // The old backups may have what is lost here, so the new cluster must not count as their successor
        // (`Ancestor`).
        if !report.isComplete { saved.image.appliedIndex = Bootstrap.position.index }

        try complete(saved, &plan)
        plan.marksCompacted = true
        return try saved.restore(plan)
    }

    private func rebuild(in backend: any Backend) throws {
        let placeholder = Bytes((0..<32).map { _ in UInt8.random(in: 0...255) })
        let fallbacks = try copyRecords(into: backend, try readLog(), placeholder: placeholder)
        var batch = PersistBatch()
        batch.meta = metaEntries()
        try backend.commit(batch)

        progress("applying the log", 0, nil)
        var replay = try SalvageReplay(
            backend, placeholder: placeholder, fallbacks: fallbacks, uncertain: uncertainKeys)
        let isLogWhole = source.summary.appliedIndex == Bootstrap.position.index
        replay.lacksWrites = source.unknownCount > 0 || isStoreLost && !isLogWhole
        replay.lacksMeta = !source.metaGaps.isEmpty || isStoreLost

        if isStoreLost {
            let lost = isLogWhole ? "that came from a restore or a conversion" : "from before the log's first entry"
            report.warnings.append(
                "the store is lost, so this is only what the log has: all keys, leases and users \(lost) are missing, "
                    + "and authentication may be off")
        }
        if source.unknownCount > 0 {
            report.warnings.append(
                "the keys of \(source.unknownCount) damaged records are not known for sure: keys that are not listed "
                    + "may be missing, have an older value, or be back after their deletion")
        }
        if replay.memberCount > 1 {
            report.warnings.append("the member was one of \(replay.memberCount): the others may have later writes")
        }

        try applyTail(&replay)
        try replay.finish(&report)
    }

    // MARK: The log

    /// Fills `tail`, and searches the earlier entries for the values of damaged records.
    private func readLog() throws -> ValueSearch {
        progress("reading the log", 0, nil)
        var search = ValueSearch(newest: newest)
        guard try WriteAheadLog.exists(in: logDirectory, files) else {
            report.warnings.append(
                "\(logDirectory) holds no log, so up to \(StoreTurn.lagText) of writes may be missing; "
                    + "--salvage-wal-dir names another directory")
            return search
        }

        let summary = source.summary
        let isSearchNeeded = newest.values.contains { $0.place == nil }
        var highest = LogIndex.zero
        let log = try LogSalvage(in: logDirectory, files, open: files.openSkippingDamage) { entry, isIntact in
            // An entry that repeats an index replaces the log from that index on.
            if entry.index <= highest { tail = tail.filter { $0.key < entry.index } }
            highest = entry.index
            if entry.index <= summary.appliedIndex {
                if isIntact, isSearchNeeded { search.add(entry) }
            } else if entry.term >= summary.appliedTerm || !isIntact {
                // Entries of an older term were replaced by the snapshot that this store came from.
                tail[entry.index] = (entry, isIntact)
            }
        }

        if let own = source.meta[MetaKeys.cluster].flatMap(MetaKeys.parseBigEndian),
            let other = log.metadata?.clusterID, own != other
        {
            throw TransferError("the log in \(logDirectory) belongs to another cluster than the store: move it aside")
        }

        lastIndex = log.lastIndex
        if !log.knowsEnd { report.warnings.append("the log may have lost its end, and with it the last writes") }
        return search
    }

    private func applyTail(_ replay: inout SalvageReplay) throws {
        var damagedCount = 0
        var missingCount = 0
        var index = source.summary.appliedIndex
        while index < lastIndex {
            index = index.advanced(by: 1)
            let found = tail.removeValue(forKey: index)
            if let found, found.isIntact {
                try replay.apply(found.entry)
                continue
            }

            try replay.skip(found?.entry)
            if found == nil { missingCount += 1 } else { damagedCount += 1 }
        }

        if damagedCount > 0 {
            report.warnings.append(
                "damaged entries of the log were left out (\(damagedCount)): their keys are listed as far as they can "
                    + "be read")
        }
        if missingCount > 0 {
            report.warnings.append(
                "entries of the log are lost (\(missingCount)): the keys that they wrote or deleted are unknown, and "
                    + "are not listed")
        }
    }

    // MARK: The store

    /// Copies the newest record of each key. Returns the keys that got a placeholder, and their last known values.
    private func copyRecords(
        into backend: any Backend, _ search: ValueSearch, placeholder: Bytes
    ) throws -> [Bytes: Bytes?] {
        var fallbacks: [Bytes: Bytes?] = [:]
        // The newest intact record of each damaged key since its creation.
        var earlier: [Bytes: LMDBSalvage.Record] = [:]
        var batch = PersistBatch()

        for (number, record) in source.records.enumerated() {
            let listed = record.listed
            guard let last = newest[listed.key], !last.listed.version.isTombstone else { continue }
            guard last.listed.revision == listed.revision else {
                let isSameKey = listed.version.createRevision == last.listed.version.createRevision
                if last.place == nil, record.place != nil, isSameKey { earlier[listed.key] = record }
                continue
            }

            let bytes: Bytes
            if let place = record.place {
                bytes = try read(place, of: record)
            } else if let match = search.match(for: listed, applied: source.summary.appliedIndex) {
                bytes = listed.encoded(value: match.value)
                if !match.isCertain { uncertainKeys.insert(listed.key) }
                report.repairedCount += 1
            } else {
                bytes = listed.encoded(value: placeholder)
                fallbacks.updateValue(try earlier[listed.key].flatMap(value), forKey: listed.key)
            }

            batch.imageRecords.append(
                ImageRecord(revision: listed.revision, isTombstone: false, frame: bytes, start: 0, count: bytes.count))
            batch.recordBytes += bytes.count

            guard batch.recordBytes >= Self.commitBytes else { continue }
            try backend.commit(batch)
            batch = PersistBatch()
            progress("copying", number, source.records.count)
        }

        try backend.commit(batch)
        return fallbacks
    }

    /// Reads a record that was intact, and checks it again, because a failing disk may return other bytes this time.
    private func read(_ place: Range<Int>, of record: LMDBSalvage.Record) throws -> Bytes {
        let bytes = try file?.read(count: place.count, at: place.lowerBound) ?? Bytes()
        let checksum = bytes.withUnsafeBytes { RecordChecksum.of(record.listed.revision, isTombstone: false, $0) }
        guard checksum == record.checksum else {
            throw TransferError("the store has changed at offset \(place.lowerBound) while it was read: try again")
        }
        return bytes
    }

    private func value(of record: LMDBSalvage.Record) throws -> Bytes? {
        try record.place.map { try read($0, of: record) }?.withUnsafeBytes {
            Bytes(copying: try KeyValueView(decoding: $0).value)
        }
    }

    private func metaEntries() -> [MetaChange] {
        func isDamaged(_ prefix: Bytes) -> Bool { source.metaGaps.contains { $0.mayHold(prefix) } }
        var meta = source.meta
        for entry in ImageRestart.firstEntries where meta[entry.key] == nil { meta[entry.key] = entry.value }

        if isDamaged(MetaKeys.leasePrefix) {
            report.warnings.append("leases may be lost: their keys stay, and do not expire")
        }
        if isDamaged("auth/") {
            report.warnings.append("users, roles or the authentication setting may be lost: check them before use")
        }

        // If the setting is lost, authentication is enabled, provided that the user root exists and can still log in.
        if meta[MetaKeys.authEnabled] == nil, isDamaged(MetaKeys.authEnabled), Self.hasRootUser(in: meta) {
            meta[MetaKeys.authEnabled] = Bytes([1])
            report.warnings.append("authentication is enabled, because the store no longer says whether it was")
        }

        return meta.sorted { $0.key < $1.key }.map { MetaChange(key: $0.key, value: $0.value) }
    }

    private static func hasRootUser(in meta: [Bytes: Bytes]) -> Bool {
        // A stored user begins with its name, as protobuf field 1.
        let root = Array("\n\u{4}root".utf8)
        return meta.contains {
            $0.key.array.starts(with: MetaKeys.authUserPrefix.array) && $0.value.array.starts(with: root)
        }
    }
}
