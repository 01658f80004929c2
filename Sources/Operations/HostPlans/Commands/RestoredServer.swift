/// Compares this host's k3s with the one that wrote a backup: its version, and the settings and keys that the data
/// depends on.
struct RestoredServer {
    /// The shared settings that the restore gives back. A new server gets all of them from `ServerTransfer` instead.
    private(set) var settings: [String: String] = [:]
    /// The file with the Secrets' keys, if the restore must write it.
    private(set) var keyFile: ServerRecord.File?
    /// The lines for the plan, and for a rehearsal.
    private(set) var lines: [Line] = []

    init(_ request: RestoreRequest, from backup: BackupFacts, on host: HostFacts) {
        lines = backup.upgradeOrders.lines(areDropped: request.dropsUpgradePlans, release: backup.server?.release ?? "")

        guard let record = backup.server else { return }
        compareVersion(of: record, on: host)

        guard !host.isNewServer(of: backup) else { return }
        chooseSettings(of: record, for: backup.secrets, keepsOwn: request.keepsK3sSettings, on: host)
        if case .inFile = backup.secrets, let file = record.keyFile {
            chooseKeyFile(file, keepsOwn: request.keepsK3sSettings, on: host)
        }
    }

    private mutating func compareVersion(of record: ServerRecord, on host: HostFacts) {
        let installed = host.k3s.version
        guard !installed.isEmpty, !record.version.isEmpty, installed != record.version else { return }

        warn(
            "k3s \(installed) is installed, and would start on the data of k3s \(record.version). To run the backup's "
                + "version, first \(record.installationAdvice)")
    }

    private mutating func chooseSettings(
        of record: ServerRecord, for secrets: SecretKeys, keepsOwn: Bool, on host: HostFacts
    ) {
        let current = SharedSettings(host.k3s.recordedSettings)
        for (key, value) in current.lostValues(of: record.shared).sorted(by: { $0.key < $1.key }) {
            if SharedSettings.encryptionKeys.contains(key), secrets == .notEncrypted { continue }

            let isSetByUser = host.k3s.handMadeShared.entries[key] != nil
            if keepsOwn || isSetByUser || value.isEmpty {
                let difference = current.difference(key, from: record.shared, "in the backup")
                warn("\(difference). The data depends on the backup's value")
            } else {
                settings[key] = value
                let path = host.layout.path(.k3sShared)
                warn("k3s lacks \(key)=\(value), which the data depends on. The restore sets it in \(path)")
            }
        }
    }

    private mutating func chooseKeyFile(_ file: ServerRecord.File, keepsOwn: Bool, on host: HostFacts) {
        let path = SharedSettings(host.k3s.recordedSettings).entries[SharedSettings.encryptionFile] ?? file.path
        guard let content = file.content, host.checksums[path] != file.checksum else { return }

        let problem = "\(path) lacks a key that the backup's Secrets need"
        guard !keepsOwn else { return warn(problem) }
        keyFile = ServerRecord.File(.policy, path, content)
        warn("\(problem). The restore writes the saved keys there, and keeps the current file beside it")
    }

    private mutating func warn(_ text: String) { lines.append(Line("warning", text)) }
}

extension BackupFacts {
    /// The warnings about this host's k3s that the plan of the restore would have.
    package func warningsAboutK3s(_ request: RestoreRequest, on host: HostFacts) -> [Line] {
        RestoredServer(request, from: self, on: host).lines
    }
}
