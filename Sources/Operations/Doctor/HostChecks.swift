import MartletDiagnosis
import MartletHost
import MartletHostPlans
import MartletTransport

/// The rules for what a store under Kubernetes needs besides running: backups, closed ports, the start at boot, and a
/// k3s that uses it. They are warnings on a host that `setup` made, because it has promised all that. Elsewhere they
/// are notes, because the operator may have other means, and scripts rely on the exit code.
struct HostChecks {
    static let rules: [Rule] =
        [.noBackup, .openPort, .notEnabled, .k3sElsewhere, .electionsOff] + ServerCheck.rules + LocationChecks.rules

    let cluster: ClusterReport
    /// Nil unless the examined endpoints lead to this host's service.
    let host: OwnHost?
    let k3s: K3sFacts?

    private var severity: Finding.Severity { host?.record == nil ? .note : .warning }

    var findings: [Finding] { [backups, ports, boot, datastore].compactMap { $0 } + location }

    private var location: [Finding] {
        guard let host, let record = host.record, !record.isStoreOnly else { return [] }
        let count: Int = cluster.members.count { !$0.isStoreOnly }
        return LocationChecks(record: record, mounts: MountTable(root: host.root), memberCount: count).findings
    }

    private var backups: Finding? {
        let locations = cluster.members.map { $0.report?.flags.first { $0.name == "backup-to" }?.value }
        guard locations.allSatisfy({ $0 == "none" }), !isEnabled("martlet-backup.timer") else { return nil }
        return Finding(
            severity, .noBackup, "No member writes backups.",
            why: "Unless another job saves snapshots, a failed disk or an accidental deletion loses the "
                + "cluster's objects.",
            remedy:
                "Give the members --backup-to, with a directory on another disk or a bucket as LOCATION. Under "
                + "systemd, this does it:",
            command: "martletctl setup --backup-to LOCATION")
    }

    private var ports: Finding? {
        let open = cluster.members.compactMap { member -> String? in
            guard let urls = member.report?.access.openURLs, !urls.isEmpty else { return nil }
            return "\(member.title) asks for no certificate or password at \(urls.joined(separator: " and "))"
        }
        guard !open.isEmpty else { return nil }

        return Finding(
            severity, .openPort, open.joined(separator: "; ") + ".",
            why: "Every local user, every pod on the host's network and whoever else reaches such a port can read and "
                + "change the Secrets.",
            remedy: "Let --listen-client-urls and --listen-peer-urls name only sockets, or https URLs that require a "
                + "certificate. Under systemd, this does it:",
            command: "martletctl setup")
    }

    private var boot: Finding? {
        guard let host, ServiceSettings.isInstalled(Unit.martlet.rawValue, root: host.root) else { return nil }
        let needsVolatile = k3s?.hasOverride(to: VolatileUse.defaultSocket) == true
        let units = (["martlet"] + (needsVolatile ? ["martlet-volatile"] : [])).filter { !isEnabled($0 + ".service") }
        guard !units.isEmpty else { return nil }

        return Finding(
            severity, .notEnabled, "This host does not start \(units.joined(separator: " and ")) at boot.",
            why: "After the next power cut, Kubernetes lacks this store.", remedy: "Run this as root:",
            command: "systemctl enable " + units.joined(separator: " "))
    }

    private var datastore: Finding? {
        guard let host, let k3s else { return nil }
        if k3s.etcd != nil {
            return Finding(
                severity, .k3sElsewhere, "The k3s of this host has an embedded etcd, which it prefers to this store.",
                why: "The two need the same ports, and that etcd is not in this store's backups.",
                remedy: "This shows both clusters, and lets you choose one:", command: "martletctl setup")
        }

        guard !host.serves(k3s.endpoints) else { return nil }
        let members = cluster.members.flatMap(\.clientURLs).compactMap { ServerURL(endpoint: $0) }
        let named = k3s.endpoints.compactMap { ServerURL(endpoint: $0) }
        guard !named.contains(where: { url in members.contains { $0.isSameServer(as: url) } }) else { return nil }

        let origin = k3s.endpoints.isEmpty ? nil : k3s.setting("datastore-endpoint")?.origin
        let cause = origin.map { "\($0) names another datastore" } ?? "it has no datastore-endpoint"
        return Finding(
            severity, .k3sElsewhere, "The k3s of this host is not set to use this store: \(cause).",
            why: k3s.isSQLiteBlocked && origin == nil
                ? "It does not start, because its data is in this store."
                : "Its objects are not in this store, and so not in this store's backups.",
            remedy: "Remove a setting that names another datastore, and then connect k3s:", command: "martletctl setup")
    }

    private func isEnabled(_ unit: String) -> Bool {
        host.map { ServiceSettings.isEnabled(unit, root: $0.root) } ?? false
    }
}
