import Backups
import Glibc
package import HostPlans
import Primitives
import SystemIO
import ToolSupport
import YAML

/// Collects the findings about this host, and changes nothing.
package enum HostLook {
    private static let k3sShortFlags = ["-t": "token", "-s": "server", "-d": "data-dir", "-c": "config"]
    private static let k3sVariables = [
        "K3S_TOKEN": "token", "K3S_TOKEN_FILE": "token-file", "K3S_URL": "server", "K3S_CLUSTER_INIT": "cluster-init",
        "K3S_CONFIG_FILE": "config", "K3S_DATA_DIR": "data-dir", "K3S_DATASTORE_ENDPOINT": "datastore-endpoint",
        "K3S_AGENT_TOKEN": "agent-token", "K3S_AGENT_TOKEN_FILE": "agent-token-file",
    ]

    /// - Parameters:
    ///   - folders: The backup locations that the command's arguments name.
    ///   - k3sTokens: The tokens that they bring.
    package static func findings(folders: [String?] = [], k3sTokens: [String] = []) async throws -> HostFindings {
        var host = HostFindings()
        host.hostName = HostNetwork.hostName
        host.addresses = HostNetwork.addresses
        host.now = Int64(UTCTime.now)
        try addFiles(to: &host)
        var serves = false
        for unit in Unit.allCases {
            let state = try UnitState(unit)
            if state.isInstalled { host.installed.insert(unit) }
            if state.isEnabled { host.enabled.insert(unit) }
            if state.isRunning { host.running.insert(unit) }
            if unit == .martlet { try addService(state, to: &host) }
            if unit == .martlet { serves = state.isActive }
            if unit == .k3s { try addK3s(state, to: &host.k3s) }
        }
        host.store = try await StoreLook.findings(isRunning: serves, k3sTokens: host.k3sTokens + k3sTokens)
        if !host.running.contains(.martlet) {
            host.takenPorts = [2379, 2380].filter { HostNetwork.listens("127.0.0.1", port: $0) }
        }
        // The host's present location is left alone, because it may hang.
        let present = host.files[.record].map { HostRecord(text: $0).backupLocation }
        for case let path? in folders + [host.settings[Settings.location]].filter({ $0 != present })
        where path.hasPrefix("/") {
            host.folders[path] = BackupFolders.findings(path)
        }
        host.hasSQLiteLibrary = dlopen("libsqlite3.so.0", RTLD_LAZY) != nil
        host.hasCurlLibrary = dlopen("libcurl.so.4", RTLD_LAZY) != nil
        host.freshKey = try key(AgeIdentity(bytes: AgeIdentity.randomBytes()))
        host.freshToken = AgeIdentity.randomBytes().hex()
        return host
    }

    /// Adds the findings that need no systemd.
    package static func addFiles(to host: inout HostFindings) throws {
        for file in HostFile.allCases { host.files[file] = try HostFiles.read(file.rawValue) }
        for file in [HostFile.identity, .recovery, .inheritance] {
            host.keys[file] = try host.files[file].map { try keys(in: $0, of: file.rawValue) }
        }
        let token = try HostFiles.read(HostRecord.k3sTokenPath).map(HostRecord.secret(ofK3sToken:))
        host.k3s.token = token?.isEmpty == false ? token : nil
        host.k3s.hasSQLite = HostFiles.exists(HostPath.sqlite)
        host.k3s.hasEmbeddedEtcd = HostFiles.exists(HostPath.k3sServer + "/db/etcd/member")
    }

    /// The private keys in a recovery file. Throws if a line is damaged, because a rewrite would lose it.
    package static func keys(in text: String, of path: String) throws -> [RecoveryFile.Key] {
        try text.split(whereSeparator: \.isNewline).map(\.trimmed).filter { !$0.isEmpty && !$0.hasPrefix("#") }.map {
            guard let identity = AgeIdentity(text: $0) else {
                throw CommandError.failure("\(path) is damaged, or is not a recovery file: take a copy of that file")
            }
            return try key(identity)
        }
    }

    private static func key(_ identity: AgeIdentity) throws -> RecoveryFile.Key {
        RecoveryFile.Key(secret: identity.text, recipient: try identity.recipientText())
    }

    private static func addService(_ state: UnitState, to host: inout HostFindings) throws {
        host.unitSettings = state.environment
        host.extraArguments = state.command.dropFirst().filter { $0 != "--default-data-dir=" + HostPath.data }
        for path in state.environmentFiles where ![HostFile.settings.rawValue, HostPath.oneTimeSettings].contains(path)
        {
            if let text = try HostFiles.read(path) { host.handMade.append((path, Settings(text: text))) }
        }
        for path in Settings.attachments.compactMap({ host.settings[$0] }) {
            host.attachments[path] = try HostFiles.read(path)
        }
    }

    /// Reads k3s' settings in the order in which they override each other.
    private static func addK3s(_ state: UnitState, to k3s: inout K3sFindings) throws {
        func add(_ origin: String, _ name: String, _ value: String) throws {
            let value = name.hasSuffix("token-file") ? try HostFiles.read(value) ?? "" : value
            let name = name == "agent-token-file" ? "agent-token" : name
            k3s.settings.append(K3sFindings.Setting(origin: origin, name: name, value: value))
        }
        let files = try state.environmentFiles.map { ($0, Settings(text: try HostFiles.read($0) ?? "")) }
        for (origin, settings) in [(K3sFindings.unitOrigin, state.environment)] + files {
            for (variable, name) in k3sVariables.sorted(by: { $0.key < $1.key }) {
                if let value = settings[variable] { try add(origin, name, value) }
            }
        }
        let folder = HostPath.k3sSettings + ".d"
        let names = ((try? SystemFileSystem().list(folder)) ?? []).filter {
            $0.hasSuffix(".yaml") || $0.hasSuffix(".yml")
        }
        for path in [HostPath.k3sSettings] + names.map({ "\(folder)/\($0)" }) where HostFile(rawValue: path) == nil {
            let text = try HostFiles.read(path) ?? ""
            let members: [YAMLNode.Member]
            do { members = try YAMLNode.documents(in: text).first?.members() ?? [] } catch {
                throw CommandError.failure("k3s cannot read \(path): \(error)")
            }
            for member in members where member.value.text != "" {
                let texts: [String] = (member.value.elements ?? [member.value]).compactMap(\.text)
                try add(path, member.name, texts.joined(separator: " "))
            }
        }
        let command = state.command
        for (position, word) in command.enumerated() where word.hasPrefix("-") {
            let flag = String(word.prefix { $0 != "=" })
            let next = flag == "--secrets-encryption" ? "true" : command.dropFirst(position + 1).first ?? ""
            let value = flag == word ? next : String(word.dropFirst(flag.count + 1))
            try add(K3sFindings.unitOrigin, k3sShortFlags[flag] ?? String(flag.drop { $0 == "-" }), value)
        }
        k3s.renamedUnit = (try? SystemFileSystem().list("/etc/systemd/system"))?.first {
            $0.hasPrefix("k3s-") && $0.hasSuffix(".service") && Unit(rawValue: $0) == nil
        }
        guard let program = command.first else { return }
        // The first line is such as `k3s version v1.36.1+k3s1 (0123abcd)`.
        let words = try Program.attempt([program, "--version"]).output.split(whereSeparator: \.isWhitespace)
        let version = words.first { $0.hasPrefix("v1.") }?.dropFirst().prefix { $0.isNumber || $0 == "." }
        k3s.version = String(version ?? "")
    }
}
