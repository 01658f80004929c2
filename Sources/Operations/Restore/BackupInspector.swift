import FoundationEssentials
import Glibc
package import MartletBackups
import MartletClient
import MartletDataTransfer
import MartletHost
package import MartletHostPlans
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport
import MartletTransportSecurity

/// Restores backups into a scratch directory, to see what they hold. It changes no backup.
package struct BackupInspector {
    /// `/tmp` may be small, or in memory.
    static let scratchParent = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/var/tmp"
    private static let counted = [
        ("namespaces", "namespaces"), ("minions", "nodes"), ("pods", "pods"), ("secrets", "Secrets"),
    ]

    private var locationSettings = LocationSettings()
    private let keys: [RecoveryFile.Key]
    let identities: [AgeIdentity]

    /// - Parameter settings: The service's, which name the location.
    package init(_ settings: Settings, keys: [RecoveryFile.Key]) {
        self.keys = keys
        identities = keys.compactMap { AgeIdentity(text: $0.secret) }

        locationSettings.address = settings[Settings.location] ?? ""
        locationSettings.s3Endpoint = settings["ETCD_BACKUP_S3_ENDPOINT"] ?? ""
        locationSettings.s3Region = settings["ETCD_BACKUP_S3_REGION"] ?? locationSettings.s3Region
        locationSettings.s3CAFile = settings["ETCD_BACKUP_S3_CA_FILE"] ?? ""
        locationSettings.s3CredentialsFile = settings["ETCD_BACKUP_S3_CREDENTIALS_FILE"] ?? ""
        locationSettings.s3UsesVirtualHost = ["true", "t", "1"].contains(
            settings["ETCD_BACKUP_S3_VIRTUAL_HOST"]?.lowercased())

        for (name, value) in settings.values where name.hasPrefix("AWS_") { setenv(name, value, 1) }
    }

    /// Checks that the location is writable, by writing a small file and removing it.
    package func checkWriting() throws {
        let location = try locationSettings.openWaiting()
        let name = "martlet-check." + AgeIdentity.randomBytes().prefix(4).hex()
        var content: Bytes? = Bytes(Array("check\n".utf8))
        try location.write(name) { content.take() }

        // The removal may fail, because an access key may be meant only to add files.
        try? location.remove(name)
    }

    package func archive(history: String? = nil, chain: String? = nil) throws -> BackupArchive {
        let archive = try BackupArchive(
            try locationSettings.openWaiting(), address: locationSettings.address, identities: identities, chain: chain,
            history: history)
        archive.scratchParent = Self.scratchParent
        return archive
    }

    /// The request that restores this moment as the only member of a cluster.
    package func restore(_ choice: BackupSelection, into directory: String, name: String, peerURL: String) throws
        -> SnapshotRestore
    {
        var restore = SnapshotRestore(source: locationSettings, dataDirectory: directory)
        restore.target = try Self.target(of: choice)
        restore.history = Self.isFile(choice.location) ? nil : choice.history
        restore.chain = choice.chain
        restore.identities = identities
        restore.replaces = true
        restore.name = name
        restore.peerURLs = peerURL
        restore.initialCluster = "\(name)=\(peerURL)"
        return restore
    }

    /// True if the newest state of a history has the key.
    package func hasKey(_ key: String, history: UInt64?) throws -> Bool {
        try archive(history: history?.hex(width: 16)).withState(at: .newest, warn: { _ in }) { saved, _, _ in
            try saved.withStore(in: Self.scratchParent) { $0.count(prefix: key) > 0 }
        }
    }

    /// Reads the state that a request would restore, and returns what the plan of the restore needs to know about it.
    package static func facts(_ request: RestoreRequest, on host: HostFacts) throws -> BackupFacts {
        let files =
            [request.key].compactMap { $0 } + [.identity, .recovery, .inheritance].compactMap(host.recoveryFile)
        var backup = BackupFacts()
        backup.settings = files.reversed().reduce(Settings()) { $0.overridden(by: $1.settings) }
            .overridden(by: host.settings.shared)

        let present: String? = host.backupLocation
        guard let location = request.location ?? present ?? backup.settings[Settings.location] else {
            throw CommandError.badArguments(
                "no backup location is configured on this host. As root, give the location and the recovery file: "
                    + "martletctl restore LOCATION --key FILE")
        }
        backup.choice.location = location

        var settings = backup.settings
        settings[Settings.location] = location
        if settings.hasBucket { ServiceEnvironment.adoptProxyOfMember() }

        // A new machine lacks the files that the settings name for a bucket, so they are taken from the recovery file.
        let scratch = try TemporaryDirectory("bucket", in: scratchParent)
        defer { scratch.remove() }
        for name in Settings.attachments {
            guard let path = settings[name], !HostFiles.exists(path), let text = request.key?.attachments[path] else {
                continue
            }
            try SecretFile.write(Array(text.utf8), to: scratch.path(name), isSecret: true)
            settings[name] = scratch.path(name)
        }

        let inspector = BackupInspector(settings, keys: files.flatMap(\.keys))
        if isFile(location) {
            let saved = try inspector.readFile(request, on: host, into: &backup)
            saved.describe(in: &backup, later: [], files: files, on: host)
        } else {
            if request.location != nil { try checkNoLooseFiles(in: location) }
            try inspector.readLocation(request, files: files, on: host, into: &backup)
        }

        let usual = [present, request.key?.settings[Settings.location]].compactMap { $0 }.distinct
        backup.newerData = usual.filter { $0 != location }.flatMap { inspector.newerData(than: backup, at: $0) }
        return backup
    }

    private func newerData(than backup: BackupFacts, at location: String) -> [Line] {
        // A new machine cannot have the backups that were on the old machine's own disk.
        let isLost = location == HostPath.localBackups && HostFiles.names(in: location).isEmpty
        guard !isLost, let history = UInt64(backup.history, radix: 16) else { return [] }

        var settings = locationSettings
        settings.address = location
        return NewerBackups(
            settings: settings, identities: identities, history: history, revision: backup.newestRevision
        )
        .lines()
    }

    private func readLocation(
        _ request: RestoreRequest, files: [RecoveryFile], on host: HostFacts, into backup: inout BackupFacts
    ) throws {
        let archive = try archive(history: request.history, chain: request.chain)
        if files.isEmpty, archive.chains.allSatisfy({ $0.snapshots.allSatisfy(\.isEncrypted) }) {
            throw CommandError.failure("the backups are encrypted: give the recovery file with --key FILE")
        }

        let origin = backup.settings[Settings.location] ?? backup.location
        let split = Self.textOfSplit(reading: backup.location, writtenTo: origin)
        var saved: SavedServer
        do {
            saved = try read(archive, request, into: &backup)
            if request.isBeforeUpgrade {
                saved = try readBeforeUpgrade(request, newest: saved, on: host, into: &backup)
            }
        } catch let error as TransferError {
            guard let split, host.store?.others.isEmpty != true else { throw error }
            throw CommandError.failure("\(error)\nIn a cluster, \(split). Try the same command on the other hosts")
        }

        let hadOthers = backup.members.count > 1 || host.store?.others.isEmpty == false
        if let split, hadOthers, backup.source == .members {
            backup.warnings.append("\(split). The other hosts may have later writes")
        }

        saved.describe(in: &backup, later: [], files: files, on: host)
        let isWhole = backup.k3sToken != nil && backup.server != nil && !backup.secrets.isMissing
        guard backup.hasK3sData, !isWhole, backup.revision < backup.newestRevision else { return }

        // The chosen state lacks the token, the server settings or the Secrets' keys. The newest state may contain
        // them.
        let later = try? self.archive(history: backup.choice.history)
            .withState(at: .newest, warn: { _ in }) { state, _, _ in
                try state.withStore(in: Self.scratchParent) { try SavedServer.records(in: $0, keys: keys) }
            }
        saved.describe(in: &backup, later: later ?? [], files: files, on: host)
    }

    /// Replaces the facts of the newest state by those of the last moment before the latest upgrade of k3s.
    private func readBeforeUpgrade(
        _ request: RestoreRequest, newest server: SavedServer, on host: HostFacts, into backup: inout BackupFacts
    ) throws -> SavedServer {
        let newest = backup
        let earlier = try Self.requestBeforeUpgrade(request, newest: newest, records: server.records, on: host)
        do {
            let saved = try read(try archive(history: earlier.history, chain: earlier.chain), earlier, into: &backup)
            // The history was chosen for the newest state, so the doubts about that choice still apply.
            backup.warnings = (newest.warnings + backup.warnings).distinct
            backup.hasSeveralHistories = backup.hasSeveralHistories || newest.hasSeveralHistories
            return saved
        } catch let error as TransferError {
            throw TransferError(
                "the moment before the upgrade of k3s cannot be restored: \(error)\nIf the cluster was restored since "
                    + "the upgrade, choose the earlier history with --history. `martletctl backup list` shows it")
        }
    }

    /// A note that each member wrote its backups to its own disk; nil if they had a common location. A local copy of a
    /// shared directory is complete, and gets no note.
    private static func textOfSplit(reading location: String, writtenTo origin: String) -> String? {
        let isLocal = origin == location && MountTable().isOfThisHost(HostFiles.resolved(location))
        return isLocal || origin == HostPath.localBackups ? HostPlan.textOfSplitBackups(in: origin) : nil
    }

    /// The revision of a store, with the time that its data shows.
    static func moment(of store: Store) throws -> BackupMoment {
        BackupMoment(
            revision: store.currentRevision, seconds: try store.lastRenewalSeconds() ?? BackupMoment.unknownSeconds)
    }

    func read(_ store: Store, into backup: inout BackupFacts) throws -> SavedServer {
        backup.revision = store.currentRevision
        backup.members = try store.metaEntries(prefix: MetaKeys.memberPrefix).map {
            StoreFacts.Member(try MemberCodec.decode($0.value))
        }

        let counts = Self.counted.map { (name: $0.1, count: store.count(prefix: "/registry/\($0.0)/")) }
        let parts = counts.filter { $0.count > 0 }.map { "\($0.name): \($0.count)" }
        backup.contents = (["keys: \(store.count(prefix: ""))"] + parts).joined(separator: ", ")
        backup.cluster = try store.cluster()
        backup.upgradeOrders = try store.upgradeOrders()
        return try SavedServer(store, keys: keys)
    }

    private func read(_ archive: BackupArchive, _ request: RestoreRequest, into backup: inout BackupFacts) throws
        -> SavedServer
    {
        var server = SavedServer()
        if let text = request.toTime, try GivenTime(text, flag: "--to-time", now: UTCTime.now).isRelative {
            try archive.checkClock(now: UTCTime.now)
        }
        let target = try Self.target(of: BackupSelection(toTime: request.toTime, toRevision: request.toRevision))

        var doubts: [RestoreWarning] = []
        var ageWarnings: [String] = []
        try archive.withState(at: target, doubt: { doubts.append($0) }) { saved, moment, title in
            backup.moment = moment.description
            let chain = archive.chains.first { $0.title == title }
            backup.history = chain?.history?.hex(width: 16) ?? ""
            backup.source = chain?.snapshots.first?.isOfTimer == true ? .savedSnapshots : .members

            try saved.withStore(in: Self.scratchParent) { store in
                server = try read(store, into: &backup)
                // The snapshot of a stopped member may be named after the time at which it was saved.
                let isOfStoppedMember = saved.image.memberID == .none
                guard isOfStoppedMember else { return }

                let dated = try Self.moment(of: store)
                backup.moment = dated.description
                guard !dated.hasTime, moment.hasTime else { return }
                ageWarnings.append(
                    "this snapshot was saved from a stopped member at \(UTCTime.text(moment.seconds)). Its data may be "
                        + "older")
            }
        }

        let end = archive.histories.first { $0.id?.hex(width: 16) == backup.history }?.end
        backup.newestRevision = end?.revision ?? backup.revision
        backup.newestSeconds = Int64(end?.seconds ?? 0)
        backup.warnings = doubts.map(\.text) + ageWarnings
        let isForked = doubts.contains { $0.kind == .forked }
        backup.hasSeveralHistories = isForked || (archive.histories.count > 1 && !doubts.isEmpty)

        backup.choice.history = backup.history.isEmpty ? nil : backup.history
        backup.choice.chain = request.chain
        if case .revision(let revision) = target { backup.choice.toRevision = revision }
        if case .time(let seconds) = target { backup.choice.toTime = UTCTime.text(seconds) }
        return server
    }

    private static func target(of request: BackupSelection) throws -> BackupTarget {
        if let revision = request.toRevision { return .revision(revision) }
        guard let text = request.toTime else { return .newest }
        return .time(try GivenTime(text, flag: "--to-time", now: UTCTime.now).seconds)
    }
}
