// Host: the one reader of this host's units, settings, disks and k3s. `doctor` and the setup commands both use it, and
// so cannot disagree. It also has the small tools for files, programs and the member that the steps share.
//
// Owner thread: the command's task. Calls block.
//
// Invariants:
// - The inspectors only collect facts. `MartletHostPlans` makes the decisions.
// - `HostInspector.files` and `OwnHost` need neither systemd nor a running member.
// - `HostInspector` does not access the current backup location unless a command names it, because a share may hang.

import Glibc
import MartletBackups
package import MartletHostPlans
import MartletKine
import MartletPrimitives
import MartletToolSupport

/// Collects the facts about this host, and changes nothing.
package enum HostInspector {
    /// - Parameters:
    ///   - directories: The backup locations that the command's arguments name.
    ///   - key: The recovery file that the arguments name.
    ///   - readsStoppedStore: False for a command that may meet a damaged store, and does not keep its data.
    package static func facts(
        directories: [String?] = [], key: RecoveryFile? = nil, readsStoppedStore: Bool = false
    ) async throws -> HostFacts {
        var host = try files()
        let saved = SetupRequest(savedOn: host)
        let key = key ?? saved.key
        let directories = directories + [saved.backupLocation].filter { $0 != host.record?.backupLocation }

        var active: Set<Unit> = []
        for unit in host.installed {
            let state = try UnitState(unit)
            if state.isRunning { host.running.insert(unit) }
            if state.isActive { active.insert(unit) }
        }

        try addK3s(to: &host, serves: active.contains(.k3s))
        host.disks = DiskInspector.facts(host.layout)
        if host.k3s.etcd != nil { await EtcdInspector.add(to: &host) }
        if !host.disks.isStoreTargetMissing {
            host.store = try await StoreInspector.facts(
                host.layout, isRunning: active.contains(.martlet), k3sTokens: host.k3sTokens + (key?.k3sTokens ?? []),
                keys: host.allKeys + (key?.keys ?? []))
            if let store = host.store, await StoreInspector.isCopy(store) { host.store?.isCopy = true }
        }

        for record in (host.store?.contents?.servers ?? [])
            + [host.recoveryFile(.inheritance)?.server].compactMap({ $0 })
        {
            try addFiles(of: record, to: &host)
        }

        if !host.running.contains(.martlet) {
            // k3s' etcd releases the ports when k3s is stopped, so they do not count as taken.
            let ports = host.k3s.etcd != nil && host.running.contains(.k3s) ? [] : [2379, 2380]
            host.takenPorts = ports.filter { HostNetwork.listens("127.0.0.1", port: $0) }
            let layout = host.layout
            if readsStoppedStore { host.store?.cluster = StoreInspector.clusterInFiles(layout) }
        }

        addDirectories(directories, to: &host)
        host.hasSQLiteLibrary = dlopen("libsqlite3.so.0", RTLD_LAZY) != nil
        host.hasCurlLibrary = dlopen("libcurl.so.4", RTLD_LAZY) != nil
        host.freshKey = try Self.key(AgeIdentity(bytes: AgeIdentity.randomBytes()))
        host.freshToken = AgeIdentity.randomBytes().hex()
        return host
    }

    /// Inspects the backup directories that the command may choose.
    private static func addDirectories(_ directories: [String?], to host: inout HostFacts) {
        // The host's present location is left alone, because it may hang.
        let present = host.record?.backupLocation
        for case let path? in directories + [host.settings[Settings.location]].filter({ $0 != present })
        where path.hasPrefix("/") {
            host.directories[path] = BackupDirectories.facts(path)
        }

        if let path = host.recoveryFile(.inheritance)?.settings[Settings.location], path.hasPrefix("/"),
            path != present, host.state.progress == .restored, host.directories[path] == nil
        {
            host.directories[path] = BackupDirectories.facts(path)
            // A problem with future backups must not keep a restored cluster down.
            host.directories[path]?.problem = nil
        }
    }

    /// The facts that need neither systemd nor the member.
    ///
    /// - Parameter root: A prefix for every path; empty except in tests.
    package static func files(root: String = "") throws -> HostFacts {
        var host = HostFacts()
        host.fullHostName = HostNetwork.fullHostName
        host.hostName = HostNetwork.hostName
        host.addresses = HostNetwork.addresses
        host.now = Int64(UTCTime.now)
        host.installation = InstallationInspector.facts(root: root)

        host.k3s = try K3sInspector.facts(root: root)
        host.k3s.interfaceAddress = host.k3s.setting("flannel-iface").flatMap {
            HostNetwork.addresses(of: $0.value).first
        }

        let layout = host.layout
        for file in HostFile.allCases { host.files[file] = try HostFiles.read(root + layout.path(file)) }
        for file in [HostFile.identity, .recovery, .inheritance, .request] {
            host.keys[file] = try host.files[file].map { try keys(in: $0, of: file.rawValue) }
        }

        for unit in Unit.allCases where ServiceSettings.isInstalled(unit.rawValue, root: root) {
            // An agent's unit may also be named k3s.service.
            let role: Unit = unit == .k3s && host.k3s.program == nil ? .k3sAgent : unit
            host.installed.insert(role)
            if ServiceSettings.isEnabled(unit.rawValue, root: root) { host.enabled.insert(role) }
        }

        try addService(ServiceSettings(Unit.martlet.rawValue, root: root), to: &host)
        return host
    }

    /// Completes the result of `files` with the other facts on which a restore's refusals depend, as far as they need
    /// neither systemd nor the member.
    package static func addingDisks(to files: HostFacts, root: String) -> HostFacts {
        var host = files
        if root.isEmpty { host.disks = DiskInspector.facts(host.layout) }
        return host
    }

    /// The facts that the state needs, as far as this user can read them. It starts no process.
    static func outline(root: String) -> HostFacts {
        var host = HostFacts()
        host.k3s = (try? K3sInspector.facts(root: root)) ?? K3sFacts()
        host.installation = InstallationInspector.facts(root: root)
        let layout = host.layout
        for file in HostFile.allCases { host.files[file] = try? HostFiles.read(root + layout.path(file)) }
        // A directory that this user cannot enter counts as a store.
        if access(root + HostPath.data + "/member", F_OK) == 0 || errno != ENOENT { host.store = StoreFacts() }
        return host
    }

    /// Notes which of a record's files this host has.
    package static func addFiles(of record: ServerRecord?, to host: inout HostFacts) throws {
        let layout = host.layout
        for path in (record?.files ?? []).map({ $0.path(on: layout) }) {
            // An unreadable file is noted as empty, so that it is not overwritten.
            host.note(file: path, HostFiles.exists(path) ? (try? HostFiles.bytes(path)) ?? [] : nil)
            let inServer = NamedFiles.usersPaths(of: path, in: layout.k3sServer, k3s: host.k3s)
            host.k3s.usersFiles = (host.k3s.usersFiles + inServer).distinct
        }
    }

    /// The private keys in a recovery file. Throws if a line is damaged, because a rewrite would lose it.
    package static func keys(in text: String, of path: String) throws -> [RecoveryFile.Key] {
        try Settings.lines(of: text).map(\.trimmed).filter { !$0.isEmpty && !$0.hasPrefix("#") }.map {
            guard let identity = AgeIdentity(text: $0) else {
                throw CommandError.failure(
                    "\(path) is damaged, or is not a recovery file: use another copy of the recovery file")
            }
            return try key(identity)
        }
    }

    private static func key(_ identity: AgeIdentity) throws -> RecoveryFile.Key {
        RecoveryFile.Key(secret: identity.text, recipient: try identity.recipientText())
    }

    private static func addService(_ service: ServiceSettings, to host: inout HostFacts) throws {
        // Reading the file again throws the error that names the cause.
        if let path = service.unreadable { _ = try HostFiles.read(path) }
        host.unitSettings = service.environment
        host.extraArguments = service.command.dropFirst().filter { $0 != "--default-data-dir=" + HostPath.data }
        host.handMade = service.files.filter {
            ![HostFile.settings.rawValue, HostPath.oneTimeSettings].contains($0.file)
        }

        for path in Settings.attachments.compactMap({ host.settings[$0] }) {
            host.attachments[path] = try HostFiles.read(path)
        }
        if let path = SharedSettings(host.k3s.recordedSettings).entries[SharedSettings.encryptionFile] {
            host.attachments[path] = try? HostFiles.read(path)
        }
    }

    private static func addK3s(to host: inout HostFacts, serves: Bool) throws {
        if let program = host.k3s.program {
            host.k3s.version = String(
                try K3sInspector.release(of: program).dropFirst().prefix { $0.isNumber || $0 == "." })
        }
        if serves { host.k3s.hasRun = true }
        host.k3s.usersFiles = NamedFiles(of: host).inServer

        guard host.k3s.hasSQLite, !host.isK3sAttached || host.state.progress != .idle else { return }
        // k3s may be writing the database, so the read is tried three times.
        for _ in 0..<3 where host.k3s.cluster == nil {
            host.k3s.cluster = KineFile.peek(at: host.layout.sqlite, key: HostKey.systemNamespace).map {
                ClusterFacts(namespace: $0.value, keyCount: Int64($0.keyCount))
            }
        }

        guard serves, !host.isK3sAttached else { return }
        host.k3s.servedUID = try? K3sInspector.servedUID(of: host.k3s, seconds: 5).get()
        if host.k3s.servedUID == "" { host.k3s.servedUID = nil }
    }
}
