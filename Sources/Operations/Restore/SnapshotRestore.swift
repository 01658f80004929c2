// Restore: creates a data directory from a snapshot, a backup location or a damaged directory. `snapshot restore` and
// the steps of `martletctl restore` both use it.
//
// Owner thread: the caller's. Calls block. Invariant: a failure leaves the directory as it was.

import Glibc
package import MartletBackups
package import MartletDataTransfer
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletMemberCore
package import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport
import MartletTransport
import MartletTransportSecurity

/// The request for a restore. Its fields have the meaning of the flags of `snapshot restore`.
package struct SnapshotRestore {
    /// The result of a restore. The caller prints it only when the work is done, because a write to a closed pipe would
    /// kill the process.
    package struct Outcome {
        package var memberID: MemberID
        package let result: DataDirectoryRestore.Result
        /// The lines about the source.
        package var report = ""
        /// The lines that say what is left to do.
        package var notes: [String] = []
        /// Says which revision was replaced by which; nil if nothing was replaced.
        package var replacement: String?
        package var warnings: [String] = []
        /// The directories with the replaced data.
        package var keptDirectories: [String] = []
        /// True if the source is the newest state of a backup location, and the operator has named no moment.
        var isNewestOfLocation = false
    }

    /// Receives a warning immediately, because it may explain a failure that follows.
    package typealias Warn = (String) -> Void

    private static let noteOfVolatileMark: String =
        "The backup is marked as using a volatile store for Leases, so the cluster refuses further members. Unless "
        + "this is a single server that keeps its Leases in memory, start the member and run `martletctl del "
        + "\(HostKey.volatileMark)`"

    package static let defaultName = "default"
    package static let defaultPeerURL = "http://localhost:2380"

    /// The backup location. Its address may also name a file, or with `salvages` a data directory.
    let source: LocationSettings
    let dataDirectory: String
    package var logDirectory = ""
    package var revisionBump: Int64 = BackupRetention.revisionBump
    package var target = BackupTarget.newest
    /// True if the target's time was counted from this machine's clock.
    package var isTimeRelative = false
    package var history: String?
    package var chain: String?
    package var identities: [AgeIdentity] = []
    package var checksHash = true
    package var replaces = false
    package var salvages = false
    package var salvageLogDirectory = ""
    package var name: String?
    package var initialCluster = ""
    package var initialClusterToken = "etcd-cluster"
    package var peerURLs: String?
    package var endsHistory = false
    package var ignoresRunningMembers = false
    /// A port that the caller has opened on this host. A connection to it does not show a running member.
    package var heldPort: Int?

    package init(source: LocationSettings, dataDirectory: String) {
        self.source = source
        self.dataDirectory = dataDirectory
    }

    package func run(progress: @escaping TransferProgress, warn: Warn) throws -> Outcome {
        var random = SystemRandomNumberGenerator()
        var plan = DataDirectoryRestore.Plan(
            dataDirectory: dataDirectory, members: [], memberID: .none, revisionBump: revisionBump,
            marksCompacted: revisionBump > 0, salt: random.next())
        plan.walDirectory = logDirectory
        plan.ending.endsRestored = endsHistory
        plan.soughtKey = Bytes(utf8: HostKey.volatileMark)

        var outcome = replaces ? try replaceData(plan, progress, warn) : try makeData(plan, progress, warn)
        if outcome.result.hasSoughtKey { outcome.notes.append(Self.noteOfVolatileMark) }
        return outcome
    }

    private func makeData(
        _ plan: DataDirectoryRestore.Plan, _ progress: @escaping TransferProgress, _ warn: Warn
    ) throws -> Outcome {
        var plan = plan
        let directory = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory)
        UnfinishedStore.removeOnSignal(DataLayout(plan.dataDirectory), logDirectory: directory.log)

        let name = name ?? Self.defaultName
        (plan.members, plan.memberID) = try members(
            initialCluster.isEmpty ? "\(name)=\(Self.defaultPeerURL)" : initialCluster, own: name,
            advertised: peerURLs ?? Self.defaultPeerURL)
        return try restore(plan, progress, warn)
    }

    /// The members of `--initial-cluster`, and the ID of this one.
    ///
    /// - Parameter advertised: Nil for the URLs that the list has for this member.
    func members(_ list: String, own name: String, advertised: String?) throws -> ([ClusterMember], MemberID) {
        let cluster = try InitialCluster(parsing: list)
        try cluster.validate(
            own: name, advertised: advertised.map { try ServerURL.list($0) } ?? cluster.urls(of: name) ?? [])

        func member(_ name: String, _ urls: [ServerURL]) -> ClusterMember {
            let urls = urls.map(\.description).sorted()
            let id = ClusterIdentity.memberID(peerURLs: urls, token: initialClusterToken, sha1: Digest.sha1)
            return ClusterMember(id: id, name: name, peerURLs: urls)
        }
        return (cluster.members.map(member), member(name, cluster.urls(of: name) ?? []).id)
    }

    /// - Parameter complete: Can change the plan once the snapshot is open.
    func restore(
        _ plan: DataDirectoryRestore.Plan, _ progress: @escaping TransferProgress, _ warn: Warn,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void = { _, _ in }
    ) throws -> Outcome {
        // The system's directory for temporary files may be small, or in memory.
        let parent = parentDirectory(of: plan.dataDirectory)
        let scratch = Environment.value("TMPDIR") == nil && access(parent, W_OK) == 0 ? parent : nil
        let log = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory).log
        try failingCommand { try TargetDisk(log).checkRoom(for: TargetDisk.logBytesMin) }

        if salvages { return try rescue(plan, scratch: scratch, progress, complete: complete) }
        guard salvageLogDirectory.isEmpty else { throw CommandError.badArguments("--salvage-wal-dir needs --salvage") }

        let isLocation = source.isURL || (try? SystemFileSystem().isDirectory(source.address)) == true
        if isLocation { return try restoreFromLocation(plan, scratch: scratch, progress, warn, complete: complete) }
        return try restoreFromFile(plan, scratch: scratch, progress, warn, complete: complete)
    }

    private func restoreFromFile(
        _ plan: DataDirectoryRestore.Plan, scratch: String?, _ progress: @escaping TransferProgress, _ warn: Warn,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void
    ) throws -> Outcome {
        let path = source.address
        guard target == .newest, chain == nil, history == nil else {
            throw CommandError.badArguments(
                "--to-revision, --to-time, --chain and --history need a backup location (a directory or a bucket), "
                    + "not a single file")
        }

        return try failingCommand {
            try AgeReader.withContent(of: path, identities: identities, in: scratch) {
                var saved = try SavedSnapshot(path: $0, checksHash: checksHash, progress: progress)

                if saved.hasEtcdFormat, !checksHash {
                    saved = Self.addingLog(to: saved, at: path, scratch: scratch, progress, warn)
                }
                if let reason = saved.reasonForGap {
                    warn(
                        "the store \(path) ends at revision \(saved.image.currentRevision), and may lack up to "
                            + "\(StoreTurn.lagText) of writes: \(reason)")
                }

                var plan = plan
                try complete(saved, &plan)
                return Outcome(memberID: plan.memberID, result: try saved.restore(plan))
            }
        }
    }

    private func restoreFromLocation(
        _ plan: DataDirectoryRestore.Plan, scratch: String?, _ progress: @escaping TransferProgress, _ warn: Warn,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void
    ) throws -> Outcome {
        let path = source.address
        let store = DataLayout(path).store
        if access(store, F_OK) == 0, (try? openArchive()) == nil {
            throw CommandError.failure(
                "\(path) is a data directory: give \(store) and --skip-hash-check, or --salvage if it is damaged")
        }

        source.warnings.forEach(warn)
        let archive = try openArchive()
        if isTimeRelative { try failingCommand { try archive.checkClock(now: UTCTime.now) } }
        archive.scratchParent = scratch
        archive.progress = progress
        if chain == nil, history == nil, let old = plan.ending.replaced {
            archive.replacedHistories = (old.history.map { [$0] } ?? []) + old.ancestors.map(\.history)
        }

        return try failingCommand {
            try archive.withState(at: target, warn: warn) { saved, moment, title in
                var plan = plan
                plan.ending.locationEnds = archive.ends
                // Clients may have seen the revisions after the restored one.
                let later = plan.revisionBump > 0 ? max(0, archive.newestRevision - moment.revision) : 0
                plan.revisionBump = min(plan.revisionBump, .max - later) + later

                try complete(saved, &plan)
                return Outcome(
                    memberID: plan.memberID, result: try saved.restore(plan),
                    report: "Restored \(moment) from \(title)\n", isNewestOfLocation: target == .newest)
            }
        }
    }

    /// Adds the writes that are only in the log of a stopped etcd. A snapshot stays as it is.
    private static func addingLog(
        to store: SavedSnapshot, at path: String, scratch: String?, _ progress: @escaping TransferProgress, _ warn: Warn
    ) -> SavedSnapshot {
        guard path.split(atByte: "/").last == "db" else { return store }

        let gap = "the store \(path) may lack etcd's last writes: "
        let resolvedPath = HostFiles.resolved(path)
        let storeSuffix = "/member/snap/db"
        do {
            guard resolvedPath.hasSuffix(storeSuffix) else { throw CommandError.failure("its log is not beside it") }
            guard let etcd = try StoppedEtcd(String(resolvedPath.dropLast(storeSuffix.count))) else {
                throw CommandError.failure("etcd is using it")
            }

            let copy = try etcd.copy(in: scratch, progress: progress)
            if copy.undecidedCount > 0 {
                warn(
                    gap
                        + "only the cluster can tell whether the last \(copy.undecidedCount) entries of its log are "
                        + "committed")
            }
            return copy.snapshot
        } catch {
            warn(gap + "\(error)")
            return store
        }
    }

    private func openArchive() throws(CommandError) -> BackupArchive {
        try failingCommand {
            try BackupArchive(
                try source.openWaiting(), address: source.address, identities: identities, chain: chain,
                history: history)
        }
    }
}

extension LocationSettings {
    /// Opens the location for a command, which may sleep between its attempts.
    package func openWaiting() throws -> any BackupLocation {
        try open(createsDirectory: false) { milliseconds in
            usleep(UInt32(milliseconds) * 1000)
            return false
        }
    }
}
