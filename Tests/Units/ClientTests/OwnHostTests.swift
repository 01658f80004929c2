import Foundation
import MartletDiagnosis
import MartletRepository
import Testing

@testable import MartletDoctor
@testable import MartletHost
@testable import martletctl

/// What martletctl takes from the files of its host.
@Suite final class OwnHostTests {
    private let root = NSTemporaryDirectory() + "own-host-\(UUID())"
    private static let unit = "/lib/systemd/system/martlet.service"
    private static let socket = "unix:///run/martlet/martlet.sock"

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ path: String, _ text: String = "") throws {
        let file = URL(fileURLWithPath: root + path)
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(text.utf8).write(to: file)
    }

    private func install() throws {
        try write(Self.unit, Repository.text(of: "manifests/deploy/systemd/martlet.service"))
    }

    private func form(
        _ line: String, tool: ToolName = .martletctl, _ environment: [String: String] = [:]
    ) throws -> ArgumentForm {
        let words = line.split(separator: " ").map(String.init)
        return try ArgumentForm(words, tool: tool, host: OwnHost(root: root), environment: { environment[$0] })
    }

    private func line(_ line: String, tool: ToolName = .martletctl, _ environment: [String: String] = [:]) throws
        -> String
    {
        try form(line, tool: tool, environment).arguments.joined(separator: " ")
    }

    @Test("a host that setup made gives its member, unless an endpoint is named or the tool stands in for etcdctl")
    func endpoint() throws {
        try write("/etc/martlet/host.conf", "CACERT=/ca\nCERT=/crt\nKEY=/key\n")

        #expect(try line("get k") == "get k --cacert /ca --cert /crt --key /key --endpoints https://localhost:2379")
        #expect(
            try line("get k --cert a --key b")
                == "get k --cert a --key b --cacert /ca --endpoints https://localhost:2379")

        #expect(try line("get k --endpoints e") == "get k --endpoints e")
        #expect(try line("get k", ["ETCDCTL_ENDPOINTS": "e"]) == "get k --endpoints e")
        #expect(try line("get k -d example.com") == "get k --discovery-srv example.com")
        #expect(try line("get k", tool: .etcdctl) == "get k")
        #expect(try line("migrate from-kine host:1") == "migrate from-kine host:1")
    }

    @Test("it gives the backups' location and key, and the bucket's settings for that location only")
    func backups() throws {
        try install()
        try write("/etc/martlet/host.conf", "BACKUP_TO=s3://b/p\nIDENTITY=/identity\n")
        try write("/identity")
        try write("/etc/default/martlet", "ETCD_BACKUP_S3_REGION='far'\nAWS_ACCESS_KEY_ID=id\nETCD_NAME=n\n")

        #expect(try line("backup verify --endpoints e") == "backup verify s3://b/p --identity /identity --endpoints e")
        #expect(try form("backup list").variables == ["ETCD_BACKUP_S3_REGION": "far", "AWS_ACCESS_KEY_ID": "id"])
        #expect(try form("backup list", ["AWS_ACCESS_KEY_ID": "own"]).variables == ["ETCD_BACKUP_S3_REGION": "far"])
        #expect(try form("backup list s3://other").variables.isEmpty)
        #expect(try !line("backup list /there --identity mine").contains("/identity"))

        #expect(try line("undelete ns shop --to-time t").contains("--from s3://b/p"))
        #expect(try !line("undelete ns shop --to-time t --endpoints e").contains("--from"))
        #expect(try line("deleted").contains("--backups s3://b/p"))
        #expect(try !form("deleted").variables.isEmpty)
        #expect(try line("changes --since 2h").contains("--backups s3://b/p"))
        #expect(try line("resource history cm a --since 2h").contains("--backups s3://b/p"))
        #expect(try !line("deleted --from f").contains("s3://"))
        #expect(try !line("deleted --endpoints e").contains("s3://"))
        #expect(try line("resource history cm a").contains("--backups s3://b/p"))
        #expect(try !line("snapshot restore").contains("s3://"))
    }

    @Test("on another host only doctor reads the service's settings, and only if the default endpoint is closed")
    func settings() throws {
        #expect(try line("doctor") == "doctor")

        try install()
        #expect(try line("doctor") == "doctor")

        try write("/etc/default/martlet", "# a remark\nETCD_LISTEN_CLIENT_URLS=\"\(Self.socket)\"\n")
        #expect(try line("doctor") == "doctor --endpoints \(Self.socket)")
        #expect(try line("get k") == "get k")

        try write("/etc/systemd/system/martlet.service.d/own.conf", "[Service]\nEnvironmentFile=/etc/last\n")
        try write("/etc/last", "ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:4001,\(Self.socket)\nETCD_DATA_DIR=/d\n")
        #expect(try line("doctor") == "doctor --endpoints \(Self.socket)")

        try write("/d/pki/client.key")
        #expect(try line("doctor").hasSuffix("--key /d/pki/client.key --endpoints https://localhost:4001"))
        #expect(OwnHost(root: root).serves(["127.0.0.1:4001"]))
        #expect(!OwnHost(root: root).serves(["192.0.2.1:4001"]))
    }

    private func findings(backupTo: String = "a location", openURLs: [String] = []) -> [Finding] {
        var report = MemberReport()
        report.flags = [FlagReport(name: "backup-to", value: backupTo)]
        report.access.openURLs = openURLs

        var cluster = ClusterReport()
        cluster.members = [ObservedMember(id: "1", name: "pi1", isLearner: false, clientURLs: ["https://pi1:2379"])]
        cluster.members[0].report = report

        return HostChecks(cluster: cluster, host: OwnHost(root: root), k3s: OwnHost(root: root).k3s).findings
    }

    @Test("backups, ports and the boot are notes, and warnings on a host that setup made")
    func checks() throws {
        try install()
        let found = findings(backupTo: "none", openURLs: ["http://localhost:2379"])
        #expect(found.map(\.rule) == ["no-backup", "open-port", "not-enabled"])
        #expect(found.allSatisfy { $0.severity == .note })

        try write("/etc/martlet/host.conf", "K3S_TOKEN=old\n")
        #expect(findings().map(\.severity) == [.warning])

        try write("/etc/systemd/system/multi-user.target.wants/martlet.service")
        try write("/etc/systemd/system/timers.target.wants/martlet-backup.timer")
        #expect(findings(backupTo: "none").isEmpty)
    }

    @Test("k3s' datastore is read from its files, and a flag in its unit wins")
    func k3s() throws {
        try install()
        try write("/etc/systemd/system/multi-user.target.wants/martlet.service")
        let unit = "/etc/systemd/system/k3s.service"
        try write(unit, "ExecStart=/usr/local/bin/k3s \\\n    server \\\n\n")
        #expect(findings().map(\.rule) == ["k3s-elsewhere"])

        try write("/etc/rancher/k3s/config.yaml", "# only a remark\n")
        for name in ["martlet-tls.yaml", "martlet-volatile.yaml"] {
            try write("/etc/rancher/k3s/config.yaml.d/" + name, Repository.text(of: "manifests/deploy/k3s/" + name))
        }
        #expect(findings().map(\.command) == ["systemctl enable martlet-volatile"])

        try write("/etc/systemd/system/multi-user.target.wants/martlet-volatile.service")
        try write("/etc/rancher/k3s/config.yaml.d/z.yml", "datastore-endpoint: https://pi2:2379,https://pi1:2379\n")
        #expect(findings().isEmpty)

        try write(
            unit, "ExecStart=/usr/local/bin/k3s \\\n  server \\\n\t'--datastore-endpoint' \\\n\t'mysql://u:pw@db' \\\n")
        let problem = try #require(findings().first).problem
        #expect(problem.contains("the unit k3s.service names"))
        #expect(!problem.contains("pw"))
    }
}
