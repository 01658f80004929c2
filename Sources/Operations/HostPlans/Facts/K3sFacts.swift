import MartletPrimitives

/// The k3s of a host: its settings as k3s combines them, and what its directory holds.
package struct K3sFacts: Sendable {
    /// One setting of k3s.
    package struct Setting: Equatable, Sendable {
        /// A later source overrides an earlier one.
        package enum Source: Sendable {
            case variable
            case file
            case flag
        }

        /// The file or the unit that contains the setting.
        package let origin: String
        /// The name as in `config.yaml`, without a trailing `+`.
        package let name: String
        /// The value, or the elements of a list. For a setting that names a token file, the value is that file's
        /// content.
        package var values: [String]
        package var source = Source.file
        /// True if the values extend an earlier list, as with `name+:` and with flags.
        package var appends = false
        /// True if it is in a file that martletctl writes.
        package var isOwn = false

        package init(origin: String, name: String, values: [String]) {
            self.origin = origin
            self.name = name
            self.values = values
        }

        package init(origin: String, name: String, value: String) {
            self.init(origin: origin, name: name, values: [value])
        }

        package var value: String { values.joined(separator: " ") }

        /// False if the value is empty, or is one of Go's or YAML's spellings of false.
        package var isOn: Bool { !["", "false", "f", "0", "no", "n", "off"].contains(value.lowercased()) }
    }

    package static let unitOrigin = "the unit k3s.service"
    /// The shared settings that are also saved in the recovery file, where 0.5.0 expects them.
    static let sharedNames = ["agent-token", "secrets-encryption", "secrets-encryption-provider"]

    /// The path of the k3s binary; nil if k3s has no unit.
    package var program: String?
    /// The version, such as `1.36.1`; empty if it is unknown.
    package var version = ""
    package var settingsFile = HostPath.k3sSettings
    /// All settings. A later one overrides an earlier one.
    package var settings: [Setting] = []
    /// The secret of the token in the server's directory.
    package var token: String?
    /// True if k3s has a SQLite database and no embedded etcd, which it would prefer.
    package var hasSQLite = false
    /// The cluster in SQLite or in the embedded etcd; nil if it cannot be read now.
    package var cluster: ClusterFacts?
    /// True if a file in the place of SQLite keeps k3s from starting without Martlet.
    package var isSQLiteBlocked = false
    /// Nil unless k3s has the data of an embedded etcd. It then runs that etcd, whatever its settings say.
    package var etcd: EtcdFacts?
    /// True if a directory in the place of a file keeps k3s from creating an etcd.
    package var isEtcdBlocked = false
    /// True if `leave` has taken this server out of an etcd.
    package var hadEtcd = false
    /// The address of the interface that `flannel-iface` names.
    package var interfaceAddress: String?
    /// The user's own files in k3s' directory `manifests`, by their paths from there.
    package var manifests: [String] = []
    /// The files that the settings `token-file` and `agent-token-file` name.
    package var tokenFiles: [String] = []
    /// The user's files in k3s' directories `db`, `cred` and `tls`, by their paths from `server`. A setting of this
    /// host, or of a server whose settings it is to get, names each.
    package var usersFiles: [String] = []
    /// True if k3s serves, or has left its kubeconfig.
    package var hasRun = false
    /// The cluster UID that k3s reports while it does not use Martlet; nil if k3s was not asked, or has not responded.
    package var servedUID: String?
    /// True if the user's variables set the timers of k3s' own election.
    package var hasElectionVariables: Bool = false
    /// A unit that the installer has made with `INSTALL_K3S_NAME`.
    package var renamedUnit: String?

    package init() {}

    /// The version followed by a space; empty if the version is unknown.
    var versionPrefix: String { version.isEmpty ? "" : version + " " }

    /// Returns the effective setting with this name.
    package func setting(_ name: String) -> Setting? { settings.last { $0.name == name } }

    /// Returns the setting that would be effective without martletctl's files.
    func handMade(_ name: String) -> Setting? { settings.last { $0.name == name && !$0.isOwn } }

    /// The command that resets this server's embedded etcd. In a shell, k3s lacks the flags and variables of its unit.
    package var clusterReset: String {
        let names: [String] = ["config", "data-dir", "node-name", "node-ip", "flannel-iface", "disable-agent"]
        let ofUnit: [String] = names.compactMap(handMade)
            .filter { $0.source != .file }.map { shellWord("--\($0.name)=\($0.value)") }
        // Without this flag, the restore of k3s 1.22 looks for its token in the current directory.
        let dataDirectory: [String] = handMade("data-dir") == nil ? ["--data-dir=" + HostPath.k3sData] : []
        return (["k3s", "server", "--cluster-reset"] + dataDirectory + ofUnit).joined(separator: " ")
    }

    /// The elements of a list, as k3s gets them.
    package func list(_ name: String) -> [String] {
        settings.filter { $0.name == name }.reduce([]) { ($1.appends ? $0 : []) + $1.values }
    }

    /// The settings that make a server run only etcd, or only the control plane.
    package var partialRoles: [Setting] { ["disable-etcd", "disable-apiserver"].compactMap(setting).filter(\.isOn) }

    package var dataDirectory: String {
        guard let path = setting("data-dir")?.value, !path.isEmpty else { return HostPath.k3sData }
        // A service runs in the root directory.
        return "/" + path.split(atByte: "/").joined(separator: "/")
    }

    /// The datastore endpoints; empty for k3s' own SQLite or etcd. The URL of a database may contain a password.
    package var endpoints: [String] {
        (setting("datastore-endpoint")?.value ?? "").split(separator: ",").map(\.trimmed)
    }

    /// True if the API server keeps some resources in the store with this URL.
    package func hasOverride(to url: String) -> Bool {
        list("kube-apiserver-arg").contains { $0.split { $0 == "#" || $0 == "," }.dropFirst().contains(url[...]) }
    }

    /// True if k3s reads the setting after this file of martletctl.
    func overrides(_ setting: Setting, _ file: HostFile) -> Bool {
        var layout = HostLayout()
        layout.k3sSettings = settingsFile

        // k3s reads its files in the order of their names.
        let isInLaterFile = setting.source == .file && setting.origin > layout.path(file)
        return setting.source == .flag || isInLaterFile
    }

    /// False if the user's arguments would hide Martlet's, or Martlet's the user's.
    var canKeepLeasesInMemory: Bool {
        let lists = settings.filter { $0.name == "kube-apiserver-arg" && !$0.isOwn }
        if lists.contains(where: { !$0.appends && overrides($0, .k3sTLS) }) { return false }

        let hasOverrides = lists.flatMap(\.values).contains {
            $0.drop { $0 == "-" }.hasPrefix("etcd-servers-overrides=")
        }

        // Before 1.24, k3s keeps only the last occurrence of a repeated argument.
        let numbers = version.split(separator: ".").compactMap { Int($0) }
        let keepsRepeatedArguments = numbers.count >= 2 && (numbers[0], numbers[1]) >= (1, 24)
        return !hasOverrides || keepsRepeatedArguments
    }

    /// The setting by which the user gives k3s a token. `token-file` overrides `token`, wherever each is set.
    package var handMadeToken: Setting? {
        ["token-file", "token"].compactMap(handMade).first { !$0.value.trimmed.isEmpty }
    }

    package var handMadeSecret: String? { handMadeToken.map { HostRecord.secret(ofK3sToken: $0.value.trimmed) } }
}
