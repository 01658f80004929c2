/// The facts that a trial restore has found in the requested backup.
package struct BackupFacts: Sendable {
    package enum Source: Sendable {
        /// The backups that the members write.
        case members
        /// A directory of `backup save`.
        case savedSnapshots
        case file
    }

    package var source = Source.members
    /// True for a snapshot of k3s' embedded etcd.
    package var isWrittenByEtcd = false
    /// The file in which the user can give this host the token of such a snapshot.
    package var k3sSettingsFile = ""
    /// A selection that keeps naming the same moment when newer backups arrive.
    package var choice = BackupSelection()
    package var location: String {
        get { choice.location }
        set { choice.location = newValue }
    }
    /// The settings for a bucket.
    package var settings = Settings()
    /// The moment in words, such as "revision 7 of 2026-01-31T12:00:00Z".
    package var moment = ""
    package var revision: Int64 = 0
    package var history = ""
    /// The newest revision in any backup at the location.
    package var newestRevision: Int64 = 0
    package var newestSeconds: Int64 = 0
    /// The reasons why this may not be the backup that the user wants.
    package var warnings: [String] = []
    /// The lines about newer data at the cluster's backup location, if the user restores from elsewhere.
    package var newerData: [Line] = []
    package var hasSeveralHistories = false
    package var members: [StoreFacts.Member] = []
    /// A summary of the data, such as "612 keys, 4 namespaces".
    package var contents = ""
    package var cluster = ClusterFacts()
    package var hasK3sData = false
    /// The known token that decrypts k3s' data; nil if none does.
    package var k3sToken: String?

    /// The saved server settings that this host would get. They are those of the restored moment, with the keys that
    /// decrypt its Secrets.
    package var server: ServerRecord?
    /// The release of k3s on each server at the restored moment, by the server's name.
    package var k3sReleases: [String: String] = [:]
    /// The latest upgrade of k3s before the restored moment.
    package var upgrade: K3sUpgrade?
    package var upgradeOrders = UpgradeOrders()
    package var secrets = SecretKeys.notEncrypted
    package var serverNodes: [String] = []
    package var agentNodes: [String] = []

    package init() {}

    /// The lines that say which of k3s' settings and files a restore on a new machine would bring back.
    package var outlook: [Line] {
        guard hasK3sData else { return [] }
        guard let server else {
            return [
                Line(
                    "server",
                    "the backup contains no saved server settings: a new machine would lack k3s' settings and files")
            ]
        }

        let files = server.files.count { $0.role != .machine }
        let own = server.machineSettings.keys.sorted() + server.files.filter { $0.role == .machine }.map(\.path)
        let brought =
            "k3s \(server.release) of \(server.name); shared settings: \(server.shared.entries.count), files: \(files)"
        var lines = [Line("server", brought)]

        if !own.isEmpty {
            lines.append(Line("server", "a new machine gets only a copy of: " + own.joined(separator: ", ")))
        }
        if let upgrade, source == .members {
            let text = "from \(upgrade.oldRelease) to \(upgrade.newRelease) was the last of k3s: see --before-upgrade"
            lines.append(Line("upgrade", text))
        }
        return lines + server.leftOut.map { Line("warning", "a new machine would lack \($0)") }
    }

    package var summary: [Line] {
        var lines = [Line("backup", "\(moment), in \(location)"), Line("content", contents)]
        lines.append(Line("members", members.map(\.title).joined(separator: ", ")))
        if hasK3sData {
            lines.append(Line("k3s", textOfToken))
            lines.append(Line("version", textOfReleases))
        }
        if let text = secrets.text { lines.append(Line("Secrets", text)) }
        return lines + warnings.map { Line("warning", $0) } + newerData
    }

    var textOfToken: String {
        if k3sToken != nil { return "the token decrypts its data" }

        let lack = "no known token decrypts its data"
        guard isWrittenByEtcd else { return "\(lack): give the newest recovery file with --key" }
        return "\(lack). The old server had it in /var/lib/rancher/k3s/server/token. Set it as `token: TOKEN` in "
            + "\(k3sSettingsFile), and repeat this command without restarting k3s"
    }

    private var textOfReleases: String {
        let servers = k3sReleases.sorted { $0.key < $1.key }
        guard let first = servers.first else { return "the backup does not say which version of k3s wrote it" }
        if servers.allSatisfy({ $0.value == first.value }) { return "k3s \(first.value)" }
        return servers.map { "k3s \($0.value) on \($0.key)" }.joined(separator: ", ")
    }
}

/// Whether a backup's Secrets can be decrypted.
package enum SecretKeys: Equatable, Sendable {
    case notEncrypted
    /// k3s keeps its own keys in its data.
    case inData
    /// The keys are in the API server's encryption configuration file.
    case inFile(path: String)
    /// The keys are in a KMS plugin, which no backup contains.
    case inService
    case missing(names: [String])

    package var isMissing: Bool { if case .missing = self { true } else { false } }

    var text: String? {
        switch self {
        case .notEncrypted: nil
        case .inData: "can be decrypted: k3s has their keys in its data"
        case .inFile(let path): "can be decrypted with the keys of \(path)"
        case .inService: "need the KMS plugin that has encrypted them, which the backups lack"
        case .missing(let names):
            "cannot be decrypted: no saved encryption-provider-config has the key \(names.joined(separator: ", "))"
        }
    }
}
