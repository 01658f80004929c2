import MartletBackups
import MartletDataTransfer
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletSystemIO
import MartletToolSupport

/// Reads a single snapshot file. Only the content says what kind of snapshot it is.
extension BackupInspector {
    static func isFile(_ location: String) -> Bool {
        location.hasPrefix("/") && HostFiles.exists(location)
            && (try? SystemFileSystem().isDirectory(location)) == false
    }

    /// Throws for a directory that contains no backups but other files, such as k3s' own snapshots.
    static func checkNoLooseFiles(in location: String) throws {
        guard location.hasPrefix("/") else { return }
        let names = HostFiles.names(in: location)
        guard !names.isEmpty, names.allSatisfy({ BackupName($0) == nil }) else { return }

        let advice = "\(location) has no backups. To restore a snapshot in it, name the file"
        guard let newest = SavedSnapshot.newestFile(in: location) else {
            throw CommandError.failure("\(advice): martletctl restore \(shellWord(location + "/FILE"))")
        }
        throw CommandError.failure("\(advice), such as the newest: martletctl restore \(shellWord(newest))")
    }

    func readFile(_ request: RestoreRequest, on host: HostFacts, into backup: inout BackupFacts) throws -> SavedServer {
        let path = backup.location
        guard request.toTime == nil, request.toRevision == nil, request.chain == nil, !request.isBeforeUpgrade else {
            throw CommandError.badArguments(
                "\(path) is a snapshot of one moment: omit --to-time, --to-revision, --before-upgrade and --chain")
        }
        if identities.isEmpty, AgeReader.isEncrypted(path) {
            throw CommandError.failure(
                "\(path) is encrypted: give its private key or the recovery file with --key FILE")
        }

        let server = try AgeReader.withContent(of: path, identities: identities, in: Self.scratchParent) { content in
            let saved = try Self.open(content, named: path)
            if saved.isWrittenByEtcd, host.k3s.etcd != nil { throw Self.adviceOnReset(with: path, for: host.k3s) }
            backup.isWrittenByEtcd = saved.isWrittenByEtcd
            backup.k3sSettingsFile = host.k3s.settingsFile

            return try saved.withStore(in: Self.scratchParent) { store in
                let history = BackupLineage(at: .zero) { store.meta($0) }.history ?? saved.image.clusterID
                backup.history = history.hex(width: 16)
                backup.moment = try Self.moment(of: store).description
                return try read(store, into: &backup)
            }
        }

        if let wanted = request.history, UInt64(wanted, radix: 16) != UInt64(backup.history, radix: 16) {
            throw CommandError.failure("\(path) belongs to history \(backup.history), and not to \(wanted)")
        }
        backup.source = .file
        backup.choice.history = backup.history
        backup.newestRevision = backup.revision
        return server
    }

    private static func open(_ content: String, named path: String) throws -> SavedSnapshot {
        do { return try SavedSnapshot(path: content, checksHash: true) } catch {
            throw CommandError.failure("\(path) is not a complete snapshot: \(error)")
        }
    }

    /// A k3s that still has its embedded etcd restores that etcd itself, and `setup` then checks and moves the cluster.
    /// This advice suits no other host, because k3s ignores `--cluster-reset` beside a datastore endpoint.
    private static func adviceOnReset(with path: String, for k3s: K3sFacts) -> CommandError {
        .failure(
            "\(path) is not a Martlet backup, but a snapshot of k3s' etcd. Let k3s restore it, and then move the "
                + "cluster:\n  systemctl stop k3s; \(k3s.clusterReset) "
                + "--cluster-reset-restore-path=\(shellWord(path))\n"
                + "  systemctl start k3s; martletctl setup\nThe details are in "
                + InstallationInspector.manual.etcdTrouble)
    }
}
