import MartletPrimitives

/// All that a plan knows about a host.
package struct HostFacts: Sendable {
    /// The host name as the kernel reports it.
    package var fullHostName = ""
    /// The first label of the host name, in lower case.
    package var hostName = ""
    /// The addresses of the network interfaces. The first is that of the default route.
    package var addresses: [String] = []
    /// The current time, in seconds since 1970.
    package var now: Int64 = 0
    /// The contents of martletctl's files. A missing file has no entry.
    package var files: [HostFile: String] = [:] {
        didSet {
            if files[.settings] != oldValue[.settings] { fileSettings = Settings(text: files[.settings] ?? "") }
            if files[.record] != oldValue[.record] { record = files[.record].map { HostRecord(text: $0) } }
        }
    }
    /// Plans consult these two files very often, so they are parsed when `files` changes.
    private var fileSettings = Settings()
    package private(set) var record: HostRecord?
    /// The backup keys in each recovery file in `files`.
    package var keys: [HostFile: [RecoveryFile.Key]] = [:]
    /// The contents of the files that the service's settings name, by their paths.
    package var attachments: [String: String] = [:]
    /// The service's settings that the user has written, in the order in which they override each other.
    package var handMade: [(file: String, settings: Settings)] = []
    /// The variables of the unit and its drop-ins. The files override them.
    package var unitSettings = Settings()
    /// The arguments of the service's command that the packaged unit lacks.
    package var extraArguments: [String] = []
    package var installation = InstallationFacts()
    package var installed: Set<Unit> = []
    package var enabled: Set<Unit> = []
    /// The units that run or are starting.
    package var running: Set<Unit> = []
    /// Nil if the data directory holds no member.
    package var store: StoreFacts?
    package var k3s = K3sFacts()
    /// The checksums of this host's copies of the files in a `ServerRecord`, by their paths.
    var checksums: [String: String] = [:]
    package var disks = DiskFacts()
    /// The backup directories that the command may choose, by their paths.
    package var directories: [String: DirectoryFacts] = [:]
    /// The peer URLs of other members at which something listens.
    package var responding: Set<String> = []
    /// For `join`: the members that stay in the inviting cluster. Nil unless that cluster has this member's CA.
    package var membersOfInviter: Set<UInt64>?
    /// The ports that Martlet needs and on which another process listens.
    package var takenPorts: [Int] = []
    package var hasSQLiteLibrary = true
    package var hasCurlLibrary = true
    /// A random key and a random token. They are drawn beforehand, so that plans stay pure functions.
    package var freshKey = RecoveryFile.Key(secret: "", recipient: "")
    package var freshToken = ""

    package init() {}

    /// The settings with which the member would start now.
    package var settings: Settings {
        handMade.reduce(ownSettings) { $0.overridden(by: $1.settings) }
    }

    package func recoveryFile(_ file: HostFile) -> RecoveryFile? {
        files[file].map { RecoveryFile(text: $0, keys: keys[file] ?? []) }
    }

    /// The tokens of k3s that this host has, or has had.
    package var k3sTokens: [String] {
        let files = [HostFile.identity, .recovery, .inheritance].compactMap(recoveryFile)
        return ([k3s.token, k3s.handMadeSecret].compactMap { $0 } + files.flatMap(\.k3sTokens)).distinct
    }

    package var layout: HostLayout {
        var layout = HostLayout()
        layout.k3sSettings = k3s.settingsFile
        layout.k3sData = k3s.dataDirectory
        layout.log = logArgument ?? settings[Settings.logDirectory] ?? unitSettings[Settings.logDirectory] ?? ""
        layout.filesAtFallbackPath = installation.filesAtFallbackPath
        return layout
    }

    private var logArgument: String? {
        let words = extraArguments.flatMap { $0.hasPrefix("-") ? $0.split(separator: "=", maxSplits: 1) : [$0[...]] }
        return zip(words, words.dropFirst()).reversed().first { ["--wal-dir", "-wal-dir"].contains($0.0) }.map {
            String($0.1)
        }
    }

    /// The backups' keys that this host has.
    package var allKeys: [RecoveryFile.Key] {
        [HostFile.identity, .inheritance, .recovery].flatMap { keys[$0] ?? [] }.distinct
    }

    package var memberName: String { settings[Settings.name] ?? hostName }

    /// The name of this host's Node.
    package var nodeName: String { k3s.setting("node-name")?.value ?? fullHostName.lowercased() }

    /// The address that k3s uses for its Node and its etcd, and so the one at which the other servers reach this host.
    var nodeAddress: String? {
        let given = k3s.list("node-ip").flatMap { $0.split(separator: ",") }.map(\.trimmed)
        return given.first(where: addresses.contains) ?? k3s.interfaceAddress ?? addresses.first
    }

    /// False for an IP address that is not this host's. A name is not looked up.
    func mayHave(_ address: String) -> Bool { !MemberURL.isNumeric(address) || addresses.contains(address) }

    /// The location to which the member sends its backups; nil unless a command has set up this host.
    package var backupLocation: String? {
        record.map { record in settings[Settings.location].flatMap { $0.isEmpty ? nil : $0 } ?? record.backupLocation }
    }

    /// False if the member encrypts its backups only for keys that this host lacks.
    package var canReadOwnBackups: Bool {
        let recipients: [String] = Settings.recipients(in: settings[Settings.recipients])
        return recipients.isEmpty || allKeys.isEmpty || allKeys.contains { recipients.contains($0.recipient) }
    }

    /// The service's settings without the user's environment files: martletctl's file, and the unit's backup settings.
    var ownSettings: Settings {
        let backups = Settings(
            unitSettings.values.filter { $0.key.hasPrefix("ETCD_BACKUP_") || $0.key.hasPrefix("AWS_") })
        return backups.overridden(by: fileSettings)
    }

    /// True if k3s has a configuration file that connects it to Martlet.
    package var isK3sAttached: Bool { HostFile.k3sConnections.contains { files[$0] != nil } }

    /// The datastore in which k3s has a cluster of its own.
    var k3sOwnDatastore: K3sDatastore? {
        if k3s.etcd != nil { return .etcd }
        return k3s.hasSQLite && !isK3sAttached ? .sqlite : nil
    }

    var hasK3sOwnData: Bool { k3sOwnDatastore != nil }
    var k3sDatastoreName: String { k3s.etcd == nil ? "SQLite" : "etcd" }

    /// False if k3s is absent, or is stopped and disabled.
    var isK3sWanted: Bool { installed.contains(.k3s) && (enabled.contains(.k3s) || running.contains(.k3s)) }

    var titleOfK3sData: String {
        k3s.cluster?.title(now: now) ?? "the cluster in \(k3s.etcd == nil ? layout.sqlite : layout.etcd)"
    }
    var titleOfStore: String { store?.cluster?.title(now: now) ?? "the data in \(HostPath.data)" }

    /// True if the URL leads to this host.
    package func isOwn(_ url: String) -> Bool {
        guard let host = MemberURL.host(of: url) else { return true }
        if MemberURL.isLoopback(host) || addresses.contains(host) { return true }
        return hasOwnSettings && url == settings[Settings.peerURL]
    }
}

/// The facts about this host's member, its cluster and its data.
package struct StoreFacts: Sendable {
    /// A member of the cluster.
    package struct Member: Equatable, Sendable {
        package var id: UInt64
        package var name: String
        package var peerURL: String
        package var isLearner = false
        package var isStoreOnly: Bool = false
        /// True for a store-only member that no host command manages.
        package var isContainer: Bool = false
        /// Its version of Martlet, if it was asked and has responded.
        package var release: String?

        package init(id: UInt64, name: String, peerURL: String, isLearner: Bool = false) {
            self.id = id
            self.name = name
            self.peerURL = peerURL
            self.isLearner = isLearner
        }

        package var title: String { name.isEmpty ? peerURL : name }
    }

    /// The facts that are read from a running member.
    package struct Contents: Sendable {
        package var keyCount: Int64 = 0
        package var hasK3sData = false
        /// This host's k3s tokens that decrypt the k3s data in the store.
        package var fittingK3sTokens: [String] = []
        package var hasKubernetesData = false
        package var hasVolatileMark = false
        package var recipient: String?
        /// The saved server settings that this host's backup keys can authenticate and decrypt.
        package var servers: [ServerRecord] = []

        package init() {}
    }

    /// This member as the cluster lists it; nil if it was removed, or is unknown.
    package var own: Member?
    package var others: [Member] = []
    /// The other members that may run k3s.
    package var otherServers: [Member] { others.filter { !$0.isStoreOnly } }
    /// The other member that is store-only. A cluster has at most one, except while it is being replaced.
    var storeOnlyMember: Member? { others.first(where: \.isStoreOnly) }
    /// True if a majority has confirmed the members. Otherwise they are from this host's disk.
    package var hasQuorum = false
    /// Nil unless this member serves.
    package var contents: Contents?
    package var revision: Int64?
    /// Nil if the data cannot be read now.
    package var cluster: ClusterFacts?
    /// True if the member has certificates of a cluster with join tokens.
    package var isEnrolled = false
    /// True if another host responds as this member at its recorded address.
    package var isCopy = false

    package init() {}
}

extension [StoreFacts.Member] {
    /// Returns the member whose ID is this word in hexadecimal, or else the members that have it as their name.
    package func matching(_ word: String) -> [StoreFacts.Member] {
        if let member = first(where: { $0.id == UInt64(word, radix: 16) }) { return [member] }
        return filter { $0.title == word }
    }
}

/// Identifies the Kubernetes cluster in a datastore or a backup.
package struct ClusterFacts: Equatable, Sendable {
    /// The UID of the namespace `kube-system`; nil for data without that namespace.
    package var uid: String?
    /// The creation of that namespace, in seconds since 1970.
    package var createdSeconds: Int64?
    package var keyCount: Int64 = 0
    /// Nil unless the data comes from k3s' embedded etcd.
    package var etcdOrigin: EtcdOrigin?

    package init(uid: String? = nil, createdSeconds: Int64? = nil, keyCount: Int64 = 0) {
        self.uid = uid
        self.createdSeconds = createdSeconds
        self.keyCount = keyCount
    }

    /// Returns a description such as "the cluster 3f2a9c1b (41 days old, 612 keys)".
    package func title(now: Int64) -> String {
        let size = counted(keyCount, "key")
        guard let uid else { return "data without a Kubernetes cluster (\(size))" }
        let units: [(seconds: Int64, name: String)] = [(86400, "day"), (3600, "hour"), (60, "minute"), (1, "second")]

        guard let created = createdSeconds, (0...max(0, now)).contains(created) else {
            return "the cluster \(uid.prefix(8)) (\(size))"
        }
        let unit = units.first { now - created >= 2 * $0.seconds } ?? units[3]
        return "the cluster \(uid.prefix(8)) (\(counted((now - created) / unit.seconds, unit.name)) old, \(size))"
    }
}

/// The disks of the store and of k3s.
package struct DiskFacts: Sendable {
    /// The target of `HostPath.data`, if that is a symlink.
    package var storeTarget: String?
    package var isStoreTargetMissing = false
    /// k3s' directory, if that is on another disk than the system and the store.
    package var k3sDirectory: String?
    /// An unused directory on that disk, outside of k3s' own, that the service can use.
    package var directoryBesideK3s: String?

    package init() {}
}

/// The facts about a directory for backups.
package struct DirectoryFacts: Sendable {
    /// Why the service cannot use the directory, with the remedy.
    package var problem: String?
    package var isOnStoreDisk = false
    package var isOnNetwork = false
    /// True if the directory is on a disk that no other host can share.
    package var isOfThisHost = false
    /// The mount point of the directory's disk. It is empty for the system disk, and nil if it is unknown.
    package var mountPoint: String?

    package init() {}
}
