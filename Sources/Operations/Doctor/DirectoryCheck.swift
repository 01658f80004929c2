import Glibc
import MartletDataTransfer
import MartletDiagnosis
import MartletIOInterfaces
import MartletLMDBStore
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport
import MartletWriteAheadLog
import Synchronization

/// Examines the data directory of a stopped member. It repairs nothing, and leaves no file behind.
package struct DirectoryCheck {
    /// Receives the current step, and its figures.
    package typealias Progress = (_ step: String, _ done: Int?, _ total: Int?, _ unit: String) -> Void

    private static let probeSyncsMax = 200
    private static let probeSeconds = 5.0

    private let data: DataDirectory
    private let storePath: String
    private let logDirectory: String
    private let quotaBytes: Int64

    private var files: SystemFileSystem { SystemFileSystem() }
    private var directory: String { data.layout.directory }
    private var subject: String { "Data directory \(directory)" }

    /// - Parameter logDirectory: `--wal-dir`; empty if it is not given.
    package init(directory: String, logDirectory: String, quotaBytes: Int64) throws {
        data = DataDirectory(directory, logDirectory: logDirectory)
        (storePath, self.logDirectory) = try data.placesToRead()
        self.quotaBytes = quotaBytes
    }

    package func run(_ progress: Progress) throws -> Verdict {
        let owner = DirectoryOwner(of: data)
        return try owner.act { try examineFiles(progress, isForOwner: owner.isOtherUser) }
    }

    private func examineFiles(_ progress: Progress, isForOwner: Bool) throws -> Verdict {
        switch try data.content() {
        case .nothing: throw CommandError.failure("\(directory) is not a data directory of Martlet")
        case .etcd: return try examineEtcd(progress)
        case .martlet, .earlierMartlet: break
        }
        guard try files.exists(storePath) else { return damagedStore("\(storePath) is missing") }

        let isLockNew = try !files.exists(data.layout.lock)
        let lock: AnyObject
        do {
            lock = try lockDirectory(isForOwner: isForOwner)
        } catch {
            guard error.errno == EWOULDBLOCK else { throw error }
            throw CommandError.failure("a member runs on \(directory): examine it with --endpoints")
        }
        defer {
            if isLockNew { try? files.remove(data.layout.lock) }
            withExtendedLifetime(lock) {}
        }

        do {
            progress("opening the store", nil, nil, "")
            // LMDB would initialise an empty file as a new store.
            guard try files.size(storePath) > 0 else { return damagedStore("\(storePath) is empty") }

            var options = LMDBOptions()
            options.isReadOnly = true
            let backend = try LMDBBackend.open(path: storePath, options: options)
            defer { backend.close() }
            return try examine(try Store.open(backend: backend), progress)
        } catch let error as StoreError {
            guard case .corrupted(let revision, let detail, _, _) = error else { throw error }
            return damagedStore((revision.map { "revision \($0.main): " } ?? "") + detail)
        }
    }

    /// Keeps a member out while the result lives. The owner of a write-protected copy cannot open its lock file.
    private func lockDirectory(isForOwner: Bool) throws(IOError) -> AnyObject {
        do {
            return try data.lock()
        } catch {
            guard isForOwner, error.errno == EACCES else { throw error }
            return try AdvisoryLock(parentDirectory(of: storePath), isShared: true)
        }
    }

    private func examineEtcd(_ progress: Progress) throws -> Verdict {
        progress("reading etcd's files", nil, nil, "")
        guard let found = try EtcdImport.examine(data) else {
            throw CommandError.failure("etcd runs on \(directory): examine it with --endpoints")
        }
        return Verdict(
            subject: "\(subject): member \(found.member) of etcd, revision \(found.revision), \(found.records) records "
                + "read. Martlet can convert it.",
            notChecked: ["everything but the structure of the files (they are etcd's)"])
    }

    private func examine(_ store: Store, _ progress: Progress) throws -> Verdict {
        let reader = try store.makeReader()
        let verified = try verifyRecords(of: store, with: reader, progress)

        progress("reading the log", nil, nil, "")
        let log: WALExamination
        do { log = try WriteAheadLog.examine(in: logDirectory, files, after: store.appliedIndex) } catch {
            if error.code == .failed { throw error }
            guard error.code != .notFound else {
                throw CommandError.failure(
                    "\(logDirectory) contains no log: if the member has --wal-dir, give that flag here too. If the "
                        + "log is lost, a member of a cluster recovers at its next start")
            }
            return damagedLog("\(error)")
        }
        if let mismatch = mismatch(log, store) { return damagedLog(mismatch) }

        let identity = StateMachine.Identity(clusterID: log.metadata.clusterID, memberID: log.metadata.memberID)
        let machine = try StateMachine(store: store, lessor: Lessor(), identity: identity)
        let state = machine.published.withLock { $0 }
        let leases = machine.lessor.counters

        var verdict = Verdict(notChecked: ["quorum, clocks, certificates, flags and watches (the member is stopped)"])
        var report = MemberReport()
        report.store = StoreReport(store, quotaBytes: quotaBytes)
        report.store.leases = leases.leases
        report.store.leasedKeys = leases.attachedKeys
        report.alarms = state.alarms.filter { $0.kind != .diskFull }.map {
            AlarmReport(member: $0.member.description, kind: $0.kind == .corrupt ? "CORRUPT" : "NOSPACE")
        }
        report.disk.freeBytes = Int(clamping: try min(files.freeBytes(storePath), files.freeBytes(logDirectory)))

        progress("timing the disk", nil, nil, "")
        do { try timeSyncs(&report.disk) } catch { verdict.notChecked.append("the disk's speed (\(error))") }

        let cluster = clusterReport(of: state.members, ownID: identity.memberID, report: report)

        progress("summing up keys", nil, nil, "")
        var examination = Examination(cluster, usage: try usage(of: ScannedStore(store, reader: reader)))
        // Only a cluster with a CA of its own records its members' keys.
        let hasOwnAuthority = state.members.contains { !$0.key.isEmpty }
        if state.removed.contains(identity.memberID) {
            reportRemoval(hasOwnAuthority: hasOwnAuthority, to: &examination)
        }
        try checkStartMarkers(&examination)
        if let fault = store.opening.catalogFault {
            examination.add(
                .warning, .unusableCatalog, "The store's catalog cannot be used: \(fault).",
                why: "No data is lost, but the start reads all records. The disk may be failing.",
                remedy: "Start the member, which writes the catalog again. If this finding stays, replace the member:",
                command: "martletctl member \(hasOwnAuthority ? "replace" : "remove") \(identity.memberID)")
        }

        examination.checkData()
        verdict.findings = examination.findings
        verdict.subject =
            "\(subject): member \(identity.memberID), revision \(report.store.revision), \(verified) records verified, "
            + "\(log.entryCount) more entries in the log."
        return verdict
    }

    /// Describes the stored cluster, in which only the examined member has a report.
    private func clusterReport(of members: [ClusterMember], ownID: MemberID, report: MemberReport) -> ClusterReport {
        var cluster = ClusterReport()
        cluster.members = members.filter { $0.id != ownID }.map {
            ObservedMember(id: $0.id.description, name: $0.name, isLearner: $0.isLearner)
        }

        let name = members.first { $0.id == ownID }?.name ?? ""
        var own = ObservedMember(id: ownID.description, name: name, isLearner: false)
        own.report = report
        cluster.members.append(own)
        return cluster
    }

    private func reportRemoval(hasOwnAuthority: Bool, to examination: inout Examination) {
        examination.add(
            .critical, .memberRemoved, "The member was removed from its cluster.", why: "It refuses to start.",
            remedy: "Add it again with this command at a running member, and start it with an empty data "
                + "directory and the token or the settings that the command prints:",
            command: hasOwnAuthority
                ? "martletctl token create" : "martletctl member add NAME --learner --peer-urls URL")
    }

    /// Reads and verifies every record of the store, and returns their number.
    private func verifyRecords(of store: Store, with reader: StoreReader, _ progress: Progress) throws -> Int {
        var cursor: Revision?
        var verified = 0
        repeat {
            cursor = try reader.scrub(after: cursor, maxRecords: 1000, verified: &verified)
            progress("verifying", verified, store.numbers().versions, "records")
        } while cursor != nil
        return verified
    }

    /// Adds a finding for each marker in the log's directory that keeps the member from starting or from voting.
    private func checkStartMarkers(_ examination: inout Examination) throws {
        if try StartMarkers(in: logDirectory, files).has(.duplicate) {
            examination.addDuplicateDisk()
        } else if try LostLog(in: logDirectory, files).isRecovering() {
            examination.add(
                .warning, .recovering, "The member has lost its log, and has not recovered yet.",
                why: "It may lack acknowledged writes, and does not vote.",
                remedy: "Start it and the other members:", command: "systemctl start martlet")
        }

        if try StartMarkers(in: logDirectory, files).has(.displaced) {
            examination.add(
                .critical, .displaced,
                "The member has bootstrapped a new cluster, although an existing cluster still lists it.",
                why: "Its disk was empty or not mounted. It refuses to start, and keeps the writes that "
                    + "it has accepted.",
                remedy: "The last error in its log names your choices:", command: "journalctl -u martlet -n 20")
        }

        if try StartMarkers(in: logDirectory, files).has(.superseded) {
            examination.add(
                .critical, .superseded, "The member's cluster has been restored on another host.",
                why: "It refuses to start alongside the restored cluster, and keeps its files.",
                remedy: "The last error in its log names your choices:", command: "journalctl -u martlet -n 20")
        }

        if try StartMarkers(in: logDirectory, files).has(.outgrown) {
            examination.add(
                .critical, .outgrown, "The member's files are an old disk image from before it had peers.",
                why: "It refuses to start alongside the cluster that has grown from that data, and keeps its files.",
                remedy: "The last error in its log names your choices:", command: "journalctl -u martlet -n 20")
        }
    }

    /// Returns why an intact log does not match the store's applied index and term; nil if they match.
    private func mismatch(_ log: WALExamination, _ store: Store) -> String? {
        func number(_ key: Bytes) -> UInt64? { store.meta(key).flatMap(MetaKeys.parseBigEndian) }
        if let cluster = number(MetaKeys.cluster), cluster != log.metadata.clusterID {
            return "it belongs to a different cluster than the store"
        }

        // If the store is a newly installed snapshot, the server resets the log at startup.
        if number(MetaKeys.installed) == store.appliedIndex.rawValue { return nil }

        let endsTooEarly = log.lastIndex < store.appliedIndex
        let hasOtherTerm = (log.term ?? store.appliedTerm) != store.appliedTerm
        guard endsTooEarly || hasOtherTerm else { return nil }
        return "it lacks entry \(store.appliedIndex.rawValue), which the store has applied"
    }

    private func usage(of store: ScannedStore) throws -> UsageReport? {
        let scan = UsageScan(of: store, scope: .all, grouping: .resources(root: "/registry/"))
        while true {
            if let report = try scan.step(store) { return report as? UsageReport }
        }
    }

    /// Appends to a temporary file beside the log, and syncs each write.
    private func timeSyncs(_ disk: inout DiskReport) throws {
        let path = "\(logDirectory)/doctor-\(getpid())"
        let file = try files.open(path, .createExclusive)
        try files.remove(path)
        let block = [UInt8](repeating: 1, count: 2048)
        let clock = SystemClock()
        try file.preallocate(block.count * Self.probeSyncsMax)

        var times: [Double] = []
        while times.count < Self.probeSyncsMax,
            times.count < DiskReport.operationsMin || times.reduce(0, +) < Self.probeSeconds
        {
            let start = clock.now()
            try block.withUnsafeBytes { try file.write($0, at: times.count * block.count) }
            try file.syncData()
            times.append(Double(clock.now() - start) / 1e9)
        }

        disk.recentSyncs = times.count
        disk.syncP99Seconds = times.sorted()[(times.count - 1) * 99 / 100]
    }

    private func damagedStore(_ detail: String) -> Verdict {
        damage(.damagedStore, "The store is damaged: \(detail).")
    }

    private func damagedLog(_ detail: String) -> Verdict {
        damage(.damagedLog, "The log cannot be used: \(detail).")
    }

    private func damage(_ rule: Rule, _ problem: String) -> Verdict {
        let log = logDirectory == data.layout.defaultLog ? "" : " --wal-dir " + shellWord(logDirectory)
        let finding = Finding(
            .critical, rule, problem, why: "The member cannot run on these files. Its disk may be failing.",
            remedy: "In a cluster, start the member: it repairs itself, or says why not. For a single member, restore "
                + "a backup, or rescue what is intact. If its disk accepts no more writes, leave out --replace, and "
                + "name an empty directory on a healthy disk in --data-dir:",
            command: "martletctl snapshot restore --salvage \(shellWord(directory)) --data-dir \(shellWord(directory))"
                + "\(log) --replace")
        return Verdict(subject: subject + ".", findings: [finding], notChecked: ["everything after the damage"])
    }
}
