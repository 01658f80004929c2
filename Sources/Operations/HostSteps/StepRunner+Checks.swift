import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletPrimitives
import MartletRestore
import MartletToolSupport
import MartletTransportSecurity
import NIOCore

/// The steps that test the result.
extension StepRunner {
    private static let backupSeconds = 120

    /// The member must serve its administrator, and nobody without a certificate.
    func checkClosed() async throws {
        _ = try await StoreConnector.withClient { try await $0.count(prefix: "/martlet/") }

        var anonymous = TLSConfiguration.client()
        anonymous.insecureSkipVerify = true
        for (url, tls) in [("http://localhost:2379", nil), ("https://localhost:2379", anonymous)] {
            guard let endpoint = Endpoint(url),
                let response = try? await HTTPClient.send(
                    HTTPClient.Request("/version"), to: endpoint, tls: tls, timeout: .seconds(10)),
                response.status == 200
            else { continue }
            throw CommandError.failure("\(url) responds to clients without a certificate: see `systemctl cat martlet`")
        }
    }

    func checkBucket(_ settings: Settings) async throws {
        do {
            try await ServiceEnvironment.asMember { try BackupInspector(settings, keys: []).checkWriting() }
        } catch {
            throw CommandError.failure(
                "\(error)\nThe service takes its proxy and its AWS variables from /etc/default/martlet, not from your "
                    + "shell.")
        }
    }

    /// Writes a key, and restores the backups with the host's recovery file until they contain that key.
    func trialRestore(_ settings: Settings) async throws {
        let location = settings[Settings.location] ?? ""
        let identity = HostFile.identity.rawValue
        let inspector = BackupInspector(
            settings, keys: try HostInspector.keys(in: try HostFiles.read(identity) ?? "", of: identity))

        let interval = Int(GoDuration(settings["ETCD_BACKUP_CHANGES_INTERVAL"] ?? "0")?.seconds.rounded(.up) ?? 0)
        // If backups are rare, the key would take too long to reach them. Any restorable backup passes then.
        let isFrequent = (1...60).contains(interval)

        let key = "/martlet/trial-" + AgeIdentity.randomBytes().prefix(8).hex()
        let (revision, isLeader) = try await StoreConnector.withClient { client in
            let status = try await client.status()
            return (try await client.set(key, to: [], forSeconds: 3600), status.leader == status.header.memberID)
        }

        var reason = "no backup has appeared"
        var tried: [BackupMoment] = []
        let hasPassed: Bool? = try await poll(forSeconds: isLeader ? Self.backupSeconds : 2 * interval + 5) {
            do {
                let histories = try inspector.archive().histories.sorted { $0.end.seconds > $1.end.seconds }
                for history in histories
                where !tried.contains(history.end) && (history.end.revision >= revision || !isFrequent) {
                    tried.append(history.end)
                    if try inspector.hasKey(isFrequent ? key : "", history: history.id) { return true }
                }
            } catch { reason = "\(error)" }
            return nil
        }

        try await StoreConnector.withClient { try await $0.remove(key) }
        guard hasPassed == true else {
            guard isLeader else {
                return Line("backups", "only the leader writes them, and its files are not in \(location) here").print()
            }
            throw CommandError.failure(
                "\(reason). Everything else is set up. `martletctl doctor` says why backups fail")
        }

        Self.reportBackups(settings, intervalSeconds: interval)
    }

    private static func reportBackups(_ settings: Settings, intervalSeconds interval: Int) {
        let location = settings[Settings.location] ?? ""
        let isOnStoreDisk = !settings.hasBucket && BackupDirectories.facts(location).isOnStoreDisk
        let disk: String
        if settings.hasBucket {
            disk = "in a bucket"
        } else if isOnStoreDisk {
            disk = "in \(location)"
        } else {
            disk = "on another disk"
        }

        Line(
            "backups",
            "\(interval > 0 ? "every \(interval) s" : "snapshots"), encrypted, \(disk); a trial restore passed"
        ).print()
        if isOnStoreDisk {
            Line(
                "backups",
                "are on the store's disk, and are lost if it fails. Choose another disk: martletctl setup "
                    + "--backup-to DIRECTORY"
            ).print()
        }
    }
}
