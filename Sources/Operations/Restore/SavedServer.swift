import MartletHost
import MartletHostPlans
import MartletMVCC

/// What one state of the backups contains about k3s and its servers.
struct SavedServer {
    private(set) var records: [ServerRecord] = []
    private var bootstrapKeys: [String] = []
    private var nodes: [StoredNode] = []
    private var secrets = EncryptedSecrets()

    init() {}

    init(_ store: Store, keys: [RecoveryFile.Key]) throws {
        records = try Self.records(in: store, keys: keys)
        try store.forEach(prefix: "/bootstrap/") { key, _ in bootstrapKeys.append(key) }
        try store.forEach(prefix: "/registry/minions/") { _, value in nodes += [StoredNode(value)].compactMap { $0 } }
        secrets = try EncryptedSecrets(store)
    }

    static func records(in store: Store, keys: [RecoveryFile.Key]) throws -> [ServerRecord] {
        var records: [ServerRecord] = []
        try store.forEach(prefix: HostKey.servers) {
            records += [ServerRecords.open($1, at: $0, with: keys)].compactMap { $0 }
        }
        return records
    }

    /// Adds the facts about k3s to `backup`. The saved server settings can lag behind a rotation, so the token and the
    /// Secrets' keys may also come from later settings, from the recovery files, and from this host.
    func describe(in backup: inout BackupFacts, later: [ServerRecord], files: [RecoveryFile], on host: HostFacts) {
        backup.hasK3sData = !bootstrapKeys.isEmpty
        let tokens = files.flatMap(\.k3sTokens) + host.k3sTokens + (records + later).flatMap(\.tokens)
        backup.k3sToken = tokens.first { bootstrapKeys.contains(StoreInspector.bootstrapKey(of: $0)) }
        backup.serverNodes = nodes.filter(\.isServer).map(\.name)
        backup.agentNodes = nodes.filter { !$0.isServer }.map(\.name)
        var server = ServerRecord.choose(from: records.isEmpty ? later : records, for: host.memberName)
        server?.revertNetworks(unlessIn: host.k3s.handMadeShared)

        // Later settings do not tell which release wrote this state.
        for record in records where !record.release.isEmpty { backup.k3sReleases[record.name] = record.release }
        backup.upgrade = K3sUpgrade.latest(in: records)

        func policies(_ texts: [String: String]) -> [ServerRecord.File] {
            texts.sorted { $0.key < $1.key }.map { ServerRecord.File(.policy, $0.key, Array($0.value.utf8)) }
        }
        let all = [server].compactMap { $0 } + records + later
        let recorded = all.flatMap(\.files).filter { $0.role == .policy } + all.flatMap(\.earlierKeyFiles)
        let (keys, file) = secrets.keys(
            among: policies(host.attachments) + recorded + files.flatMap { policies($0.attachments) })

        if keys == .inData { server?.settings[SharedSettings.encryption] = ["true"] }
        if let file { server?.encrypt(with: file) }
        if keys == .inService, server?.keyFile == nil, let lost = server?.earlierKeyFiles.first {
            server?.encrypt(with: lost)
        }
        backup.secrets = keys
        backup.server = server
    }
}

extension ServerRecord {
    /// Makes this file the API server's `encryption-provider-config`.
    fileprivate mutating func encrypt(with file: File) {
        let list = "kube-apiserver-arg"
        let argument = "encryption-provider-config="
        let earlier = shared.entries[SharedSettings.encryptionFile]
        guard earlier != file.path || !files.contains(file) else { return }

        files = [file] + files.filter { $0.path != earlier && $0.path != file.path }
        settings[list] =
            (settings[list] ?? []).filter { !$0.drop { $0 == "-" }.hasPrefix(argument) } + [argument + file.path]
    }
}
