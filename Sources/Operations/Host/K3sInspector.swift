package import MartletHostPlans
import MartletKine
import MartletPrimitives
package import MartletToolSupport
import MartletYAML

/// Reads the k3s of this host, and changes nothing.
package enum K3sInspector {
    private static let shortFlags = ["t": "token", "s": "server", "d": "data-dir", "c": "config", "i": "node-ip"]
    /// The variables that k3s reads. Each stands for the setting of the same name, except these two.
    private static let renamedVariables = ["K3S_URL": "server", "K3S_CONFIG_FILE": "config"]
    private static let variables = [
        "K3S_TOKEN", "K3S_TOKEN_FILE", "K3S_URL", "K3S_CLUSTER_INIT", "K3S_CONFIG_FILE", "K3S_DATA_DIR",
        "K3S_DATASTORE_ENDPOINT", "K3S_DATASTORE_CAFILE", "K3S_DATASTORE_CERTFILE", "K3S_DATASTORE_KEYFILE",
        "K3S_AGENT_TOKEN", "K3S_AGENT_TOKEN_FILE", "K3S_NODE_NAME", "K3S_RESOLV_CONF", "K3S_SELINUX",
        "K3S_SYSTEM_DEFAULT_REGISTRY", "K3S_KUBECONFIG_MODE", "K3S_KUBECONFIG_OUTPUT",
    ]

    /// The facts that need no process.
    ///
    /// - Parameter root: A prefix for every path; empty except in tests.
    static func facts(root: String) throws -> K3sFacts {
        let unit = ServiceSettings(Unit.k3s.rawValue, root: root)

        // Reading the file again throws the error that names the cause.
        if let path = unit.unreadable { _ = try HostFiles.read(path) }

        var k3s = K3sFacts()
        let command = command(of: unit)
        if unit.hasUnit, !command.contains("agent") { k3s.program = command.first ?? "k3s" }

        let variables = variableSettings(of: unit)
        let flags = flagSettings(command.dropFirst())
        // `config` is the only setting whose variable overrides its flag.
        let named = [variables.last { $0.name == "config" }, flags.first { $0.name == "config" }]
        k3s.settingsFile = named.compactMap { $0?.value }.first { !$0.isEmpty } ?? HostPath.k3sSettings
        k3s.settings = variables + (try fileSettings(k3s.settingsFile, root: root)) + flags

        for index in k3s.settings.indices where k3s.settings[index].name.hasSuffix("token-file") {
            let path = k3s.settings[index].value
            if path.hasPrefix("/") { k3s.tokenFiles.append(path) }
            k3s.settings[index].values = [path.isEmpty ? "" : try HostFiles.read(root + path) ?? ""]
        }

        k3s.hasElectionVariables = (unit.usersNames + unit.files.flatMap(\.settings.values.keys)).contains {
            $0.hasPrefix("CATTLE_ELECTION_") || $0 == "CATTLE_DEV_MODE"
        }

        var layout = HostLayout()
        layout.k3sData = root + k3s.dataDirectory
        let token = try HostFiles.read(layout.k3sServer + "/token").map(HostRecord.secret(ofK3sToken:))
        k3s.token = token?.isEmpty == false ? token : nil
        k3s.isSQLiteBlocked = KineBlock.isBlock(layout.sqlite)
        k3s.etcd = HostFiles.exists(layout.etcd + "/member/wal") ? EtcdFacts() : nil
        k3s.hasSQLite = HostFiles.exists(layout.sqlite) && !k3s.isSQLiteBlocked && k3s.etcd == nil
        k3s.isEtcdBlocked = EtcdBlock.exists(on: layout)
        k3s.hadEtcd = HostFiles.exists(layout.etcdSnapshot)
        k3s.manifests = ServerInspector.manifests(in: layout.manifests)
        k3s.hasRun = HostFiles.exists(root + HostPath.k3sKubeconfig)
        k3s.renamedUnit = HostFiles.names(in: root + "/etc/systemd/system").first {
            $0.hasPrefix("k3s-") && $0.hasSuffix(".service") && Unit(rawValue: $0) == nil
        }

        return k3s
    }

    /// Returns k3s' command line, beginning with its binary, even if a shell starts it.
    private static func command(of unit: ServiceSettings) -> [String] {
        let isShell = ["sh", "bash"].contains(unit.command.first?.split(atByte: "/").last)
        let words = isShell ? unit.command.flatMap { Settings.words($0[...]) } : unit.command
        let own = words.drop { $0.split(atByte: "/").last != "k3s" }
        return own.isEmpty ? words : Array(own)
    }

    private static func variableSettings(of unit: ServiceSettings) -> [K3sFacts.Setting] {
        let sources = [(file: K3sFacts.unitOrigin, settings: unit.environment)] + unit.files
        return sources.flatMap { origin, settings in
            variables.compactMap { variable in
                guard let value = settings[variable] else { return nil }
                let plain = variable.dropFirst(4).lowercased().split(separator: "_").joined(separator: "-")
                var setting = K3sFacts.Setting(
                    origin: origin, name: renamedVariables[variable] ?? plain, value: value)
                setting.source = .variable
                setting.isOwn = origin == HostPath.k3sTokenLink
                return setting
            }
        }
    }

    static func flagSettings(_ words: ArraySlice<String>) -> [K3sFacts.Setting] {
        var settings: [K3sFacts.Setting] = []
        var rest = words
        while let word = rest.popFirst() {
            guard word.hasPrefix("-") else { continue }
            let parts = word.drop { $0 == "-" }.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = shortFlags[String(parts[0])] ?? String(parts[0])

            // A server takes no positional arguments, so a plain word after a flag is that flag's value.
            let hasNext = rest.first.map { !$0.hasPrefix("-") || name.hasSuffix("-arg") } ?? false
            let value: String
            if parts.count == 2 {
                value = String(parts[1])
            } else if hasNext {
                value = rest.removeFirst()
            } else {
                value = "true"
            }

            var setting = K3sFacts.Setting(origin: K3sFacts.unitOrigin, name: name, value: value)
            setting.source = .flag
            setting.appends = true
            settings.append(setting)
        }
        return settings
    }

    private static func fileSettings(_ main: String, root: String) throws -> [K3sFacts.Setting] {
        var layout = HostLayout()
        layout.k3sSettings = main
        let own = Set(HostFile.allCases.map(layout.path))
        let more = HostFiles.names(in: root + main + ".d").filter {
            $0.lowercased().hasSuffix(".yaml") || $0.lowercased().hasSuffix(".yml")
        }

        return try ([main] + more.map { "\(main).d/\($0)" }).flatMap { path -> [K3sFacts.Setting] in
            let bytes = try HostFiles.bytes(root + path) ?? []
            let entries: [(name: String, value: YAMLNode)]
            do { entries = try Self.entries(in: bytes) } catch {
                throw CommandError.failure("k3s cannot read \(path): \(error)")
            }

            return entries.map { entry in
                let appends = entry.name.hasSuffix("+")
                let name = String(entry.name.dropLast(appends ? 1 : 0))
                let values = (entry.value.elements ?? [entry.value]).compactMap(\.text).filter { !$0.isEmpty }
                var setting = K3sFacts.Setting(origin: path, name: shortFlags[name] ?? name, values: values)
                setting.appends = appends
                setting.isOwn = own.contains(path)
                return setting
            }
        }
    }

    /// k3s takes a file's entries one by one, so a key that is repeated with `+` appends each of its values.
    private static func entries(in bytes: [UInt8]) throws -> [(name: String, value: YAMLNode)] {
        guard let mapping = try YAMLNode.documents(in: try YAMLNode.text(decoding: bytes)).first else { return [] }
        let members = try mapping.members() ?? []

        let written: [(name: String, value: YAMLNode)] = (mapping.entries ?? []).compactMap { entry in
            members.first { $0.name == entry.key.text }.map { ($0.name, entry.value) }
        }
        let merged = members.filter { member in !written.contains { $0.name == member.name } }
        return merged.map { ($0.name, $0.value) } + written
    }

    // MARK: The k3s binary

    /// Returns the release, such as `v1.36.1+k3s1`; empty if it is unknown.
    static func release(of program: String) throws -> String {
        // The first line looks like `k3s version v1.36.1+k3s1 (0123abcd)`.
        let words = try Program.attempt([program, "--version"]).output.split(whereSeparator: \.isWhitespace)
        return String(words.first { $0.hasPrefix("v1.") } ?? "")
    }

    /// Runs k3s' kubectl.
    package static func kubectl(_ words: [String], of k3s: K3sFacts, seconds: Int = 20) throws
        -> (status: Int32, output: String)
    {
        // The server writes this file at each start, wherever `write-kubeconfig` points.
        let kubeconfig = k3s.dataDirectory + "/server/cred/admin.kubeconfig"
        let variables = [
            "KUBECONFIG": HostFiles.exists(kubeconfig) ? kubeconfig : "", "K3S_CONFIG_FILE": k3s.settingsFile,
            "K3S_DATA_DIR": k3s.dataDirectory,
        ]

        let usual = ["", HostPath.k3sSettings, HostPath.k3sData]
        return try Program.attempt(
            ["timeout", "\(2 * seconds + 30)", k3s.program ?? "k3s", "kubectl", "--request-timeout=\(seconds)s"]
                + words,
            settings: Settings(variables.filter { !usual.contains($0.value) }))
    }

    /// Returns the UID of the cluster that k3s serves, or kubectl's error.
    package static func servedUID(of k3s: K3sFacts, seconds: Int = 20) throws -> Result<String, CommandError> {
        let arguments = ["get", "namespace", "kube-system", "--output=jsonpath={.metadata.uid}"]
        let (status, output) = try kubectl(arguments, of: k3s, seconds: seconds)
        // kubectl may print warnings before the UID.
        let last = output.split(whereSeparator: \.isNewline).last ?? ""
        return status == 0 ? .success(String(last)) : .failure(.failure(output))
    }
}
