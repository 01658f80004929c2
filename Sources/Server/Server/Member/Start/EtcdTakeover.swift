import Logging
import MartletDataTransfer
import MartletEtcdFormats
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport

/// Converts a data directory of etcd when the server starts on it.
enum EtcdTakeover {
    private static let lockPoll = Duration.milliseconds(100)
    private static let progressNanoseconds: UInt64 = 2_000_000_000
    private static let v2Note = "keys of etcd's v2 API are not converted: they stay in etcd's files"
    private static let clusterNote =
        "members of Martlet and of etcd cannot talk to each other: this member serves when a majority runs Martlet"

    /// Completes interrupted work, and moves the files of an earlier release. Returns whether the directory then
    /// contains etcd's files or Martlet's. The caller holds the directory's lock.
    static func settle(_ configuration: ServerConfiguration, logger: Logger) throws -> StartFacts.Layout {
        for step in try configuration.directory.settle() { logger.warning("\(step)") }
        try refuseDefaultOfEtcd(configuration)
        return try configuration.directory.content() == .etcd ? .etcd : .ours
    }

    /// Converts a data directory that has etcd's files. The caller holds its lock.
    static func run(_ configuration: ServerConfiguration, logger: Logger) async throws {
        let directory = configuration.effectiveDataDirectory
        do {
            if try convert(configuration, logger) { return }
            logger.warning("waiting for etcd to release the data directory", metadata: ["data-dir": "\(directory)"])
            repeat { try await Task.pause(for: lockPoll) } while try !convert(configuration, logger)
        } catch { throw StartError("cannot convert etcd's data directory: \(error)") }
    }

    /// Reads and checks all of etcd's files, and describes their conversion. Writes nothing.
    static func dryRun(_ configuration: ServerConfiguration) throws -> String {
        let directory = configuration.effectiveDataDirectory
        try refuseDefaultOfEtcd(configuration)
        guard try configuration.directory.content() == .etcd else {
            return "\(directory) contains no etcd data. A start would convert nothing."
        }

        guard let opened = try open(configuration) else { throw StartError("etcd runs on \(directory): stop it first") }
        defer { withExtendedLifetime(opened) {} }
        let source = opened.source
        let store = source.store

        var records = 0
        var bytes = 0
        try store.forEachRecord { record, _ in
            records += 1
            bytes += record.count
        }

        let counts = store.counts
        var text = """
            A start would convert \(directory), and keep etcd's files in a subdirectory.
            member:  \(source.identity.memberID) of cluster \(source.identity.clusterID.hex()), \
            version \(store.clusterVersion ?? "not decided")
            store:   revision \(store.currentRevision), records \(records), leases \(counts.leases), \
            users \(counts.users), roles \(counts.roles), alarms \(store.alarms.count), \
            members \(store.members.members.count)
            log:     \(source.entries.count) more entries after index \(store.applied.index)
            disk:    \(bytes / 1_000_000) MB of records to copy, \
            \(try SystemFileSystem().freeBytes(configuration.layout.snap) / 1_000_000) MB free
            """

        for fault in try OwnCertificates.check(configuration, source) { text += "\nwarning: " + fault }
        if source.hasV2Keys { text += "\nwarning: " + v2Note }
        if store.members.members.count > 1 { text += "\nwarning: " + clusterNote }
        return text
    }

    /// Converts the directory. Returns false, without a change, while etcd still runs on it.
    private static func convert(_ configuration: ServerConfiguration, _ logger: Logger) throws -> Bool {
        let clock = SystemClock()
        let start = clock.now()
        guard let opened = try open(configuration) else { return false }
        for fault in try OwnCertificates.check(configuration, opened.source) { logger.warning("\(fault)") }

        let copyStart = clock.now()
        let sizeBytes = opened.source.store.sizeBytes
        func report(copiedBytes: Int) {
            var metadata: Logger.Metadata = ["copied-bytes": "\(copiedBytes)", "db-size-bytes": "\(sizeBytes)"]
            let elapsed = Double(clock.now() - copyStart) / 1e9
            // The file's size includes free pages, which are not copied.
            if let seconds = remainingSeconds(done: copiedBytes, total: sizeBytes, elapsedSeconds: elapsed) {
                metadata["remaining-at-most"] = "\(Int(seconds.rounded(.up)))s"
            }
            logger.info("converting etcd's data directory", metadata: metadata)
        }
        report(copiedBytes: 0)

        var reported = start
        let result = try opened.run { copiedBytes in
            guard clock.now() - reported >= progressNanoseconds else { return }
            reported = clock.now()
            report(copiedBytes: copiedBytes)
        }

        logger.info(
            "converted etcd's data directory; remove the old files when you no longer need them",
            metadata: [
                "old-files": "\(result.keptDirectory)", "revision": "\(result.revision)",
                "undecided-entries": "\(result.undecidedEntries)",
                "took": "\(GoDuration(nanoseconds: Int64(clock.now() - start)).description)",
            ])
        if opened.source.hasV2Keys { logger.warning("\(v2Note)") }
        if result.memberCount > 1 { logger.warning("\(clusterNote)") }
        return true
    }

    private static func open(_ configuration: ServerConfiguration) throws -> EtcdImport? {
        let hasher = PasswordHasher(cost: configuration.bcryptCost)
        return try EtcdImport(
            configuration.directory,
            options: EtcdDirectory.Options(learnersMax: configuration.learnersMax) {
                hasher.hash(Bytes(Array($0.array.prefix(PasswordHasher.passwordBytesMax))))
            })
    }

    /// Throws if `--data-dir` is not given and only etcd's default directory has data. Martlet's default differs, so
    /// the member would start empty and ignore that data.
    private static func refuseDefaultOfEtcd(_ configuration: ServerConfiguration) throws {
        let files = SystemFileSystem()
        let etcdDefault = configuration.name + ".etcd"
        guard configuration.dataDirectory.isEmpty, try files.isDirectory(etcdDefault),
            try configuration.directory.content() == .nothing
        else { return }
        throw StartError("etcd's default data directory \(etcdDefault) exists: name it or another one with --data-dir")
    }
}
