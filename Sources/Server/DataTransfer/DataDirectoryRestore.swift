package import MartletBackupCore
package import MartletIOInterfaces
import MartletLMDBStore
package import MartletMVCC
package import MartletMemberCore
package import MartletPrimitives
package import MartletStateMachine
package import MartletSystemIO
package import MartletWriteAheadLog

/// Creates the data directory of a member of a new cluster from a saved image.
///
/// All members of the new cluster are restored from the same image and plan; only `memberID` and the directories
/// differ. Their stores are therefore equal and start at entry 1 of term 1, as after a bootstrap (`Bootstrap.new`). The
/// new cluster ID is derived from the members, the image and the new revisions. So members of the old cluster, or
/// members restored from another image, cannot be mistaken for members of the new cluster.
///
/// Keys, revisions, leases, users, roles and alarms come from the image. The members are those of the plan.
///
/// Each directory may be a mount point, so the files are written directly into their final directories. The store is
/// named `restore.part` until it and the log are durable. A member does not start while that name exists.
package enum DataDirectoryRestore {
    /// The new member's name, cluster and directories.
    package struct Plan: Sendable {
        package var dataDirectory: String
        /// The log's directory; empty for `member/wal` inside the data directory.
        package var walDirectory = ""
        /// All members of the new cluster, including this one. None of them has started yet.
        package var members: [ClusterMember]
        package var memberID: MemberID
        /// Added to the image's revision; may be 0. Avoids reusing revisions that the old cluster issued after the
        /// image was taken.
        package var revisionBump: Int64
        /// Everything below the new revision counts as compacted: clients that watch or read at an older one are told
        /// so, and list again.
        package var marksCompacted: Bool
        /// A random number that salts the log's checksums.
        package var salt: UInt64
        package var log = WALOptions()
        /// True if `salt` goes into the cluster's ID too, so that no other restore has that ID. Only for one member.
        package var saltsClusterID = false
        /// False to leave out the final read of all records, which maps the whole store into memory.
        package var rereadsRecords = true
        /// The histories that end with this restore.
        package var ending = HistoryEnding()
        /// The peer URLs of the members that the replaced data knew. Those in the image are added (`FormerPeers`).
        package var formerPeerURLs: [String] = []
        /// A key whose presence `Result.hasSoughtKey` reports; empty for none.
        package var soughtKey = Bytes()
        /// The user as whom the files are written; nil for the owner of `dataDirectory`.
        package var owner: DirectoryOwner?

        package init(
            dataDirectory: String, members: [ClusterMember], memberID: MemberID, revisionBump: Int64,
            marksCompacted: Bool, salt: UInt64
        ) {
            self.dataDirectory = dataDirectory
            self.members = members
            self.memberID = memberID
            self.revisionBump = revisionBump
            self.marksCompacted = marksCompacted
            self.salt = salt
        }
    }

    /// The identity and the revisions of an image.
    package struct Image: Sendable, Equatable {
        package var clusterID: UInt64
        /// The member that the image was taken from; none if that is unknown.
        package var memberID: MemberID
        package var appliedIndex: LogIndex
        package var appliedTerm: Term
        package var currentRevision: Int64
        /// The revision of the last compaction; -1 if there was none.
        package var compactRevision: Int64

        package init(
            clusterID: UInt64, memberID: MemberID, appliedIndex: LogIndex, appliedTerm: Term, currentRevision: Int64,
            compactRevision: Int64
        ) {
            self.clusterID = clusterID
            self.memberID = memberID
            self.appliedIndex = appliedIndex
            self.appliedTerm = appliedTerm
            self.currentRevision = currentRevision
            self.compactRevision = compactRevision
        }
    }

    /// The identity and the revision of the new data directory.
    package struct Result: Sendable, Equatable {
        package var clusterID: UInt64
        package var currentRevision: Int64
        package var compactRevision: Int64
        /// True if the restored store has `Plan.soughtKey`.
        package var hasSoughtKey = false
    }

    /// Changes the image's meta entries before they are committed.
    package typealias Adjustment = (inout [MetaChange]) -> Void

    /// Creates the directory. After an error, the caller removes `DataLayout.restorePart` and the log.
    ///
    /// - Parameters:
    ///   - image: the description of the stream that `fill` restores.
    ///   - fill: restores the stream into the backend, and applies the adjustment before the meta entries are
    ///     committed.
    /// - Throws: if a step fails, or if the data directory already holds data.
    package static func run(
        _ plan: Plan, image: Image, fileSystem: SystemFileSystem, sha1: ClusterIdentity.SHA1,
        fill: (any Backend, Adjustment) throws -> Void
    ) throws(StartError) -> Result {
        try checkAbsent(plan, fileSystem)
        let restart = try restart(plan, image)
        var result = Result(
            clusterID: clusterID(plan, image, restart, sha1), currentRevision: restart.currentRevision,
            compactRevision: restart.compactRevision)

        let layout = DataLayout(plan.dataDirectory)
        let path = layout.restorePart
        try orStop { () throws(IOError) in try fileSystem.createDirectoryAndParents(layout.snap) }
        let imageURLs: [String] = try fillStore(at: path, plan, image, &result, restart, fill)

        try orStop { () throws(IOError) in
            // This is LMDB's lock file, which the server creates again.
            if try fileSystem.exists(path + "-lock") { try fileSystem.remove(path + "-lock") }
            try fileSystem.syncDirectory(layout.snap)
        }

        try createLog(plan, result, formerURLs: plan.formerPeerURLs + imageURLs, fileSystem)

        // The store gets its name last, which completes the restore.
        try orStop { () throws(IOError) in
            try fileSystem.rename(path, to: layout.store)
            try fileSystem.syncDirectory(layout.snap)
        }
        return result
    }

    /// Throws if a restore into the directory has started and not finished.
    package static func checkFinished(in dataDirectory: String, _ fileSystem: any FileSystem) throws(StartError) {
        let layout = DataLayout(dataDirectory)
        for part in [layout.restorePart, layout.earlierRestorePart] where (try? fileSystem.exists(part)) == true {
            throw StartError(
                "\(part) is left over from an interrupted restore: run `snapshot restore` again, with --replace")
        }
    }

    // MARK: Checks

    private static func checkAbsent(_ plan: Plan, _ fileSystem: any FileSystem) throws(StartError) {
        guard plan.members.contains(where: { $0.id == plan.memberID }) else {
            throw StartError("the member does not belong to the cluster")
        }

        try checkFinished(in: plan.dataDirectory, fileSystem)
        if !isEmpty(plan.dataDirectory, fileSystem) {
            throw StartError(
                "data-dir \"\(plan.dataDirectory)\" not empty or could not be read. Choose an empty directory, or "
                    + "stop its member and move the directory aside. To restore over the data of a stopped member, add "
                    + "--replace to `snapshot restore`")
        }
        if !plan.walDirectory.isEmpty, !isEmpty(plan.walDirectory, fileSystem) {
            throw StartError(
                "wal-dir \"\(plan.walDirectory)\" not empty or could not be read. Choose an empty directory, or stop "
                    + "its member and move the directory aside. To restore over the data of a stopped member, add "
                    + "--replace to `snapshot restore`")
        }
    }

    /// Returns whether the directory holds no data; false if it cannot be read. It may hold what remains after `member`
    /// was removed or emptied: the lock file, dangling symlinks, and the old files of a conversion or a restore.
    private static func isEmpty(_ path: String, _ fileSystem: any FileSystem) -> Bool {
        do throws(IOError) {
            guard try fileSystem.exists(path) else { return true }
            return try fileSystem.list(path).allSatisfy { name in
                if ["member", "snap", "wal", "store"].contains(name) { return isEmpty("\(path)/\(name)", fileSystem) }
                if name == "README" { return path.hasSuffix("/store") }
                if ["lost+found", "lock"].contains(name) { return true }

                let keptPrefixes = ["etcd-files", "martlet-files", DirectoryReplacement.keptPrefix]
                if keptPrefixes.contains(where: { name.hasPrefix($0) }) { return true }

                let isDanglingSymlink = (try? fileSystem.exists("\(path)/\(name)")) == false
                return isDanglingSymlink
            }
        } catch { return false }
    }

    private static func restart(_ plan: Plan, _ image: Image) throws(StartError) -> ImageRestart {
        let (revision, hasOverflowed) = image.currentRevision.addingReportingOverflow(plan.revisionBump)
        guard !hasOverflowed, plan.revisionBump >= 0 else {
            throw StartError("revision \(image.currentRevision) cannot be bumped by \(plan.revisionBump)")
        }
        return ImageRestart(
            appliedIndex: Bootstrap.position.index, appliedTerm: Bootstrap.position.term, currentRevision: revision,
            compactRevision: plan.marksCompacted ? revision : image.compactRevision)
    }

    private static func clusterID(
        _ plan: Plan, _ image: Image, _ restart: ImageRestart, _ sha1: ClusterIdentity.SHA1
    ) -> UInt64 {
        let members = ClusterIdentity.clusterID(members: plan.members.map(\.id), sha1: sha1)
        var numbers = [
            members, image.clusterID, image.appliedIndex.rawValue, image.appliedTerm.rawValue,
            UInt64(bitPattern: restart.currentRevision), UInt64(bitPattern: restart.compactRevision),
        ]

        if plan.saltsClusterID { numbers.append(plan.salt) }
        return sha1(numbers.flatMap(MetaKeys.bigEndian)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    // MARK: Steps

    /// Writes and verifies the new store. Returns the peer URLs of the image's members.
    private static func fillStore(
        at path: String, _ plan: Plan, _ image: Image, _ result: inout Result, _ restart: ImageRestart,
        _ fill: (any Backend, Adjustment) throws -> Void
    ) throws(StartError) -> [String] {
        var members: [ClusterMember] = []
        let clusterID: UInt64 = result.clusterID
        let backend = try orStop { () throws(StoreError) in try LMDBBackend.open(path: path) }
        defer { backend.close() }

        try orStop {
            try fill(backend) { meta in
                let alarms = meta.compactMap { inheritedAlarm($0.key, plan, image) }
                members = meta.filter { $0.key.array.starts(with: MetaKeys.memberPrefix.array) }
                    .compactMap { $0.value.flatMap { try? MemberCodec.decode($0) } }
                recordEnds(in: &meta, plan, image, clusterID)
                Ancestor.record(in: &meta, index: image.appliedIndex)
                replaceCluster(&meta, plan.members, clusterID)
                meta += alarms.map { MetaChange(key: $0, value: Bytes()) }
                restart.apply(to: &meta)
            }
        }

        // Opening the store verifies every record, so damage shows now and not at the member's start.
        var options = StoreOptions()
        if !plan.rereadsRecords { options.verifiedAtOpeningBytesMax = 0 }
        let store = try orStop { () throws(StoreError) in try Store.open(backend: backend, options: options) }
        guard store.appliedIndex == restart.appliedIndex, store.currentRevision == restart.currentRevision else {
            throw StartError("\(path): the restored store is not at the revision it should be")
        }
        do { _ = try StateMachine.members(in: store) } catch { throw StartError("\(path): \(error)") }

        let noEnd = UnsafeRawBufferPointer(start: nil, count: 0)
        result.hasSoughtKey =
            plan.soughtKey.count > 0 && plan.soughtKey.withUnsafeBytes { store.usage(key: $0, end: noEnd).keys } > 0
        return members.flatMap(\.peerURLs)
    }

    private static func recordEnds(in meta: inout [MetaChange], _ plan: Plan, _ image: Image, _ clusterID: UInt64) {
        let entry = EntryID(term: image.appliedTerm, index: image.appliedIndex)
        let lineage = BackupLineage(at: entry) { key in meta.first { $0.key == key }?.value }
        let ended = plan.ending.histories(restoring: lineage)

        meta.removeAll { $0.key == EndedHistory.metaKey }
        if ended.isEmpty { return }
        meta.append(MetaChange(key: EndedHistory.metaKey, value: EndedHistory.encode(ended, clusterID: clusterID)))
    }

    /// The key that an alarm of the image gets in the new cluster; nil for other keys and for alarms that are dropped.
    private static func inheritedAlarm(_ key: Bytes, _ plan: Plan, _ image: Image) -> Bytes? {
        guard key.array.starts(with: MetaKeys.alarmPrefix.array), let (kind, member) = MetaKeys.parseAlarm(key) else {
            return nil
        }

        switch AlarmKind(rawValue: kind) {
        case .noSpace:
            // One of the new members takes the alarm, and clears it when there is room.
            return plan.members.map(\.id).min().map { MetaKeys.alarm(kind, member: $0) }
        case .corrupt:
            // The alarm applies to all new members, unless the image is known to come from a healthy member.
            let isHealthy = member != .none && image.memberID != .none && member != image.memberID
            return isHealthy ? nil : MetaKeys.alarm(kind, member: .none)
        case .diskFull, nil: return nil
        }
    }

    private static func replaceCluster(
        _ meta: inout [MetaChange], _ members: [ClusterMember], _ clusterID: UInt64
    ) {
        let keys = [MetaKeys.cluster, MetaKeys.installed, MetaKeys.bootstrap, MetaKeys.terms, MetaKeys.downgrade]
        let prefixes = [MetaKeys.memberPrefix, MetaKeys.removedPrefix, MetaKeys.alarmPrefix]
        meta.removeAll { entry in
            keys.contains(entry.key) || prefixes.contains { entry.key.array.starts(with: $0.array) }
        }

        meta.append(MetaChange(key: MetaKeys.cluster, value: Bytes(MetaKeys.bigEndian(clusterID))))
        meta.append(MetaChange(key: MetaKeys.bootstrap, value: Bytes(MetaKeys.bigEndian(0))))
        for member in members {
            meta.append(MetaChange(key: MetaKeys.member(member.id), value: MemberCodec.encode(member)))
        }
    }

    private static func createLog(
        _ plan: Plan, _ result: Result, formerURLs: [String], _ fileSystem: SystemFileSystem
    ) throws(StartError) {
        let directory = plan.walDirectory.isEmpty ? DataLayout(plan.dataDirectory).defaultLog : plan.walDirectory
        let start = Bootstrap.position
        try orStop { () throws(IOError) in try fileSystem.createDirectoryAndParents(parentDirectory(of: directory)) }

        try orStop { () throws(WALError) in
            let log = try WriteAheadLog.create(
                in: directory, fileSystem,
                metadata: WALMetadata(clusterID: result.clusterID, memberID: plan.memberID), salt: plan.salt,
                start: start, hardState: HardState(term: start.term, commit: start.index), options: plan.log)
            try log.close()
        }

        // Only the old directory recorded whether --force-new-cluster was left in the settings. The marker keeps a
        // leftover flag from taking effect.
        try orStop { () throws(IOError) in try StartMarkers(in: directory, fileSystem).set(.forced) }

        let kept: [String] = plan.members.flatMap(\.peerURLs)
        try orStop {
            try FormerPeers.add(formerURLs.filter { !kept.contains($0) }, in: directory, fileSystem)
            // The command removes this marker if it tells the operator that the old members will stop.
            try StartMarkers(in: directory, fileSystem).set(.beside)
        }
    }
}
