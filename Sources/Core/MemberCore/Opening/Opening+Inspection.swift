import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// Determines the condition of the store and the log. The only change to a file is the removal of a torn log tail.
extension Opening {
    /// - Parameter name: this member's name, according to its flags.
    /// - Throws: if the store cannot be used.
    func inspect(into disk: inout StartFacts.Disk, name: String) throws(StartError) {
        guard let cluster = store.meta(MetaKeys.cluster) else {
            guard applied.index == .zero else {
                throw StartError("\(backend.path) contains data but no cluster identity: it is not a Martlet store")
            }
            return inspectEmpty(into: &disk)
        }
        guard let clusterID = MetaKeys.parseBigEndian(cluster) else {
            throw StartError("the cluster identity in \(backend.path) is unreadable")
        }

        disk.store = .sound
        do throws(WALError) { disk.log = try inspectLog(of: clusterID, owner: &disk.logOwner) } catch {
            disk.log = StartFacts.Log(error)
        }

        // The member's ID comes from the log, or else from the repair note, or else from a unique name.
        let table: MemberTable = try finalTable()
        let named: [ClusterMember] = table.members.filter { $0.name == name }
        let noted: MemberID? = disk.noted?.clusterID == clusterID ? disk.noted?.memberID : nil
        let id: MemberID = disk.logOwner?.memberID ?? noted ?? (named.count == 1 ? named[0].id : .none)

        disk.stored = Membership(clusterID: clusterID, memberID: id, bootstrap: bootstrap, members: table.members)
        disk.storedIndex = finalTableIndex
        disk.hasUncommittedChange = hasUncommittedChange
        disk.hasRemovedMembers = !table.removed.isEmpty
        if disk.markers.contains(.forced) { disk.mayOthersHaveStarted = try mayOthersHaveStarted(besides: id) }
    }

    /// Inspects the log of a member whose store does not open.
    static func inspectLogAlone(
        _ options: MemberOptions, _ fileSystem: any FileSystem, into disk: inout StartFacts.Disk
    ) {
        // Only a lost store is repaired. Otherwise the log stays closed, because opening it would cut a torn tail.
        guard case .lost = disk.store else { return }
        do throws(WALError) {
            guard try WriteAheadLog.exists(in: options.logDirectory, fileSystem) else { return }
            disk.logOwner = try RepairRules(logDirectory: options.logDirectory, fileSystem).metadata
            disk.log = .sound
        } catch { disk.log = StartFacts.Log(error) }
    }

    private func inspectEmpty(into disk: inout StartFacts.Disk) {
        let lost = StartFacts.Store.lost("\(logDirectory) contains a log but \(backend.path) is empty")
        do throws(WALError) {
            guard let origin = try WriteAheadLog.origin(in: logDirectory, fileSystem) else { return }
            disk.logOwner = origin.metadata

            // The log of a member that waits for its first snapshot begins before entry 1.
            if origin.start != .zero { disk.store = lost }

            let file: WriteAheadLog = try openLog(after: origin.start.index)
            let isUntouched: Bool =
                origin.start == Bootstrap.position && file.lastIndex == Bootstrap.position.index
                && file.hardState.term == Bootstrap.position.term
            if origin.start == .zero {
                disk.log = .waiting
            } else if isUntouched {
                disk.store = .empty
                disk.log = .untouched
            } else {
                disk.log = .sound
            }
        } catch { disk.log = StartFacts.Log(error) }
    }

    private func inspectLog(of clusterID: UInt64, owner: inout WALMetadata?) throws(WALError) -> StartFacts.Log {
        guard let origin = try WriteAheadLog.origin(in: logDirectory, fileSystem) else {
            return .lost("\(logDirectory) contains no log although \(backend.path) belongs to a member")
        }
        guard origin.metadata.clusterID == clusterID else {
            return .unusable(
                "\(backend.path) is of cluster \(clusterID.hex()), but \(logDirectory) of cluster "
                    + "\(origin.metadata.clusterID.hex()): check that --data-dir and --wal-dir belong to the same "
                    + "member")
        }

        owner = origin.metadata
        let file: WriteAheadLog = try openLog(after: applied.index)
        if reachesStore(file) {
            guard file.firstIndex > LogIndex(1) else {
                return .unusable(
                    "\(logDirectory) was created by a version without clustering: save a snapshot with that version "
                        + "and restore it")
            }
            return file.lastIndex == Bootstrap.position.index ? .untouched : .sound
        }

        // The log need not reach a snapshot that was just installed. `continuedLog` resets it.
        if store.meta(MetaKeys.installed).flatMap(MetaKeys.parseBigEndian) == applied.index.rawValue { return .sound }

        log = nil
        let last: LogIndex = file.lastIndex
        let term: Term? = file.term(at: applied.index)
        try file.close()
        guard last >= applied.index else {
            return .lost(
                "\(logDirectory) ends at entry \(last.rawValue) but \(backend.path) has applied entry "
                    + "\(applied.index.rawValue): the log has lost its end")
        }
        return .unusable(
            "\(logDirectory) holds entry \(applied.index.rawValue) of term \(term?.rawValue ?? 0), but "
                + "\(backend.path) has applied it with term \(applied.term.rawValue): they do not belong together")
    }

    private func openLog(after index: LogIndex) throws(WALError) -> WriteAheadLog {
        if let log { return log.file }
        let (file, recovered) = try WriteAheadLog.open(in: logDirectory, fileSystem, after: index, options: options.log)
        log = Log(file: file, recovered: recovered)
        return file
    }

    /// The entries that will be applied to the store, if they are committed.
    var laterEntries: [Entry] { log.flatMap { reachesStore($0.file) ? $0.recovered.entries : nil } ?? [] }

    /// True if `finalTable` counts a change that the log does not record as committed.
    var hasUncommittedChange: Bool {
        let commit: LogIndex = log?.recovered.hardState.commit ?? .zero
        return laterEntries.contains { $0.kind == .configurationChangeV2 && $0.index > commit }
    }

    /// The index up to which `finalTable` includes every change. Uncommitted entries after the last change do not
    /// count, because a new leader may have replaced them with a change.
    private var finalTableIndex: LogIndex {
        let commit: LogIndex = log?.recovered.hardState.commit ?? .zero
        let last: Entry? = laterEntries.last { $0.index <= commit || $0.kind == .configurationChangeV2 }
        return last?.index ?? applied.index
    }

    /// The members once all entries of the log are applied.
    ///
    /// - Parameter keepsLeaving: true to leave out the removals that the log does not record as committed.
    func finalTable(keepsLeaving: Bool = false) throws(StartError) -> MemberTable {
        var table: MemberTable = try storedTable()
        let commit: LogIndex = log?.recovered.hardState.commit ?? .zero
        for entry in laterEntries where entry.kind == .configurationChangeV2 {
            guard let request = entry.payload.withUnsafeBytes({ MemberChange(decoding: $0) }) else { continue }
            if keepsLeaving, entry.index > commit, case .remove = request.change { continue }
            // A change that the table refuses here is also refused when it is applied.
            try? table.apply(request.change)
        }
        return table
    }

    func storedTable() throws(StartError) -> MemberTable {
        do { return try StateMachine.members(in: store) } catch { throw StartError("\(backend.path): \(error)") }
    }

    /// The cluster's bootstrap ID, or 0 if it is unknown. The search includes committed entries that are not applied
    /// yet, so that the member rejects messages of other bootstraps from the start.
    var bootstrap: UInt64 {
        guard let stored = StateMachine.bootstrap(in: store) else { return 0 }
        if stored != 0 { return stored }
        let commit: LogIndex = log?.recovered.hardState.commit ?? .zero
        for entry in laterEntries.prefix(while: { $0.index <= commit }) where entry.kind == .normal {
            let id: UInt64 = StateMachine.requestID(in: entry.payload)
            if id != 0 { return id }
        }
        return 0
    }
}

extension StartFacts.Log {
    fileprivate init(_ error: WALError) { self = RepairRules.isLoss(error) ? .lost("\(error)") : .unusable("\(error)") }
}
