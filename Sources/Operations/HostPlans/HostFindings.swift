import Primitives

/// All that a plan knows about a host.
package struct HostFindings: Sendable {
    package var hostName = ""
    /// The addresses of the network interfaces. The first is that of the default route.
    package var addresses: [String] = []
    /// In seconds since 1970.
    package var now: Int64 = 0
    /// The contents of those that exist.
    package var files: [HostFile: String] = [:]
    /// The keys in the recovery files among them.
    package var keys: [HostFile: [RecoveryFile.Key]] = [:]
    /// The contents of the files that the service's settings name, by their paths.
    package var attachments: [String: String] = [:]
    /// The service's settings that the user has written, in the order in which they override each other.
    package var handMade: [(file: String, settings: Settings)] = []
    /// The variables of the unit and its drop-ins. The files override them.
    package var unitSettings = Settings()
    /// The arguments of the service's command that the packaged unit lacks.
    package var extraArguments: [String] = []
    package var installed: Set<Unit> = []
    package var enabled: Set<Unit> = []
    /// The units that run or are starting.
    package var running: Set<Unit> = []
    /// Nil if the data directory holds no member.
    package var store: StoreFindings?
    package var k3s = K3sFindings()
    /// The backup folders that the command may choose, by their paths.
    package var folders: [String: FolderFindings] = [:]
    /// The peer URLs of other members at which something listens.
    package var answering: Set<String> = []
    /// Those of Martlet's ports that another program holds.
    package var takenPorts: [Int] = []
    package var hasSQLiteLibrary = true
    package var hasCurlLibrary = true
    /// Random values, for a plan that needs them.
    package var freshKey = RecoveryFile.Key(secret: "", recipient: "")
    package var freshToken = ""

    package init() {}

    package var unfinished: Unfinished? { files[.unfinished].map { Unfinished(text: $0) } }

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
        let handMade = k3s.handMadeToken.map { HostRecord.secret(ofK3sToken: $0.value) }
        return ([k3s.token, handMade].compactMap { $0 } + files.flatMap(\.k3sTokens)).distinct
    }

    var record: HostRecord? { files[.record].map { HostRecord(text: $0) } }

    var ownSettings: Settings {
        let backups = Settings(
            unitSettings.values.filter { $0.key.hasPrefix("ETCD_BACKUP_") || $0.key.hasPrefix("AWS_") })
        return backups.overridden(by: Settings(text: files[.settings] ?? ""))
    }

    var isK3sAttached: Bool { HostFile.k3sConnections.contains { files[$0] != nil } }

    /// True if k3s has a cluster of its own in SQLite.
    var isK3sOnSQLite: Bool { k3s.hasSQLite && !isK3sAttached }

    /// True if the URL leads to this host.
    package func isOwn(_ url: String) -> Bool {
        guard let host = MemberURL.host(of: url) else { return true }
        return MemberURL.isLoopback(host) || addresses.contains(host) || url == settings[Settings.peerURL]
    }
}

package struct StoreFindings: Sendable {
    /// A member of the cluster.
    package struct Member: Equatable, Sendable {
        package var id: UInt64
        package var name: String
        package var peerURL: String
        package var isLearner = false

        package init(id: UInt64, name: String, peerURL: String, isLearner: Bool = false) {
            self.id = id
            self.name = name
            self.peerURL = peerURL
            self.isLearner = isLearner
        }

        var title: String { name.isEmpty ? peerURL : name }
    }

    /// What a member that serves has told.
    package struct Contents: Sendable {
        package var keyCount: Int64 = 0
        package var hasK3sData = false
        /// Those of the tokens that this host knows that open those data.
        package var fittingK3sTokens: [String] = []
        package var hasKubernetesData = false
        package var hasVolatileMark = false
        package var recipient: String?

        package init() {}
    }

    /// This member as the cluster lists it; nil if it was removed, or is unknown.
    package var own: Member?
    package var others: [Member] = []
    /// True if a majority has confirmed the members. Otherwise they are from this host's disk.
    package var hasQuorum = false
    /// Nil unless this member serves.
    package var contents: Contents?
    package var revision: Int64?
    /// True if the member has certificates of a cluster with join tokens.
    package var isEnrolled = false

    package init() {}
}

package struct K3sFindings: Sendable {
    /// A setting of k3s that the user has made.
    package struct Setting: Sendable {
        /// A file, or the unit.
        package let origin: String
        /// As in `config.yaml`.
        package let name: String
        /// The elements of a list are separated by blanks.
        package let value: String

        package init(origin: String, name: String, value: String) {
            self.origin = origin
            self.name = name
            self.value = value
        }
    }

    package static let unitOrigin = "the unit k3s.service"
    /// A server without the cluster's values of these cannot read the Secrets, or ends at its second start.
    static let sharedNames = ["agent-token", "secrets-encryption", "secrets-encryption-provider"]

    /// Such as `1.36.1`; empty if it is unknown.
    package var version = ""
    package var settings: [Setting] = []
    /// The secret of the token in the server's folder.
    package var token: String?
    package var hasSQLite = false
    package var hasEmbeddedEtcd = false
    /// A unit that the installer has made with `INSTALL_K3S_NAME`.
    package var renamedUnit: String?

    package init() {}

    /// Earlier versions keep only the last of repeated arguments, so Martlet's overrides would replace the user's.
    var canKeepLeasesInMemory: Bool {
        let numbers = version.split(separator: ".").compactMap { Int($0) }
        let hasOverrides = settings.flatMap { $0.value.split(separator: " ") }.contains {
            $0.drop { $0 == "-" }.hasPrefix("etcd-servers-overrides=")
        }
        return !hasOverrides || numbers.count >= 2 && (numbers[0], numbers[1]) >= (1, 24)
    }

    /// The hand-made values of `sharedNames`.
    var sharedSettings: [String: String] {
        let shared = settings.filter { Self.sharedNames.contains($0.name) }.map { ($0.name, $0.value.trimmed) }
        return Dictionary(shared) { $1 }
    }

    package var handMadeToken: Setting? { settings.last { $0.name == "token" || $0.name == "token-file" } }
}

package struct FolderFindings: Sendable {
    /// Why the service cannot use the folder, with the remedy.
    package var problem: String?
    package var isOnStoreDisk = false
    package var isOnNetwork = false

    package init() {}
}
