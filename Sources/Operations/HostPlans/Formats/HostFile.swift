import MartletPrimitives

/// The files that martletctl writes. `HostLayout` has their paths on a host.
package enum HostFile: String, CaseIterable, Sendable {
    case record = "/etc/martlet/host.conf"
    case settings = "/etc/martlet/setup.env"
    case dropIn = "/etc/systemd/system/martlet.service.d/00-setup.conf"
    /// The host's own copy of the recovery file.
    case identity = "/etc/martlet/backup-identity.txt"
    case recovery = "/root/martlet-recovery.key"
    /// A recovery file that `join` or `restore` hands to `setup`.
    case inheritance = "/etc/martlet/inherited.key"
    /// The arguments of an unfinished `join`.
    case invitation = "/etc/martlet/invitation"
    /// The marker of an unfinished command. See `Unfinished`.
    case unfinished = "/etc/martlet/unfinished"
    /// The flags of the unfinished command.
    case request = "/etc/martlet/request"
    /// The two units of `MetricsPort`.
    case metricsSocket = "/usr/local/lib/systemd/system/martlet-metrics.socket"
    case metricsProxy = "/usr/local/lib/systemd/system/martlet-metrics.service"
    case k3sTLS = "/etc/rancher/k3s/config.yaml.d/martlet-tls.yaml"
    case k3sOneServer = "/etc/rancher/k3s/config.yaml.d/martlet-one-server.yaml"
    case k3sVolatile = "/etc/rancher/k3s/config.yaml.d/martlet-volatile.yaml"
    /// Its content is `ElectionPlan.fileText`.
    case k3sElections = "/etc/rancher/k3s/config.yaml.d/martlet-elections.yaml"
    /// k3s' `kubectl` opens every file in `config.yaml.d`, so secrets are outside of it.
    case k3sToken = "/etc/rancher/k3s/martlet-token.env"
    case k3sAgentToken = "/etc/rancher/k3s/martlet-agent-token"
    /// The file in which 0.5.0 kept the token.
    case k3sEarlierToken = "/etc/rancher/k3s/config.yaml.d/martlet-token.yaml"
    /// This drop-in is outside `/etc` if possible, because there users and their tools manage their own drop-ins.
    case k3sDropIn = "/usr/local/lib/systemd/system/k3s.service.d/martlet.conf"
    /// The settings that this server has inherited from another. The file stays after `leave`, because the data may
    /// need them.
    case k3sShared = "/etc/rancher/k3s/config.yaml.d/martlet-shared.yaml"
    /// After `leave`, this file keeps `cluster-init` from converting SQLite to etcd, which would lower every revision.
    case k3sSQLite = "/etc/rancher/k3s/config.yaml.d/martlet-sqlite.yaml"
    /// This drop-in exists only while a server leaves k3s' etcd.
    case k3sNoRestart = "/run/systemd/system/k3s.service.d/zz-martlet-leave.conf"
    /// Users create these two files when they follow the manual's setup by hand.
    case k3sSocket = "/etc/rancher/k3s/config.yaml.d/martlet-socket.yaml"
    case k3sCluster = "/etc/rancher/k3s/config.yaml.d/martlet-cluster.yaml"

    /// The files that connect k3s to Martlet.
    static let k3sConnections: [HostFile] = [.k3sSocket, .k3sCluster, .k3sTLS]

    private static let overrides = ["coordination.k8s.io/leases", "/apiServerIPInfo", "/apiServerPeerIPInfo"]
        .map { "\($0)#\(HostPath.volatileSocket)" }.joined(separator: ",")

    package var isSecret: Bool {
        ![
            .dropIn, .unfinished, .k3sDropIn, .k3sTLS, .k3sOneServer, .k3sVolatile, .k3sShared, .k3sSQLite,
            .k3sNoRestart, .metricsSocket, .metricsProxy, .k3sElections,
        ].contains(self)
    }

    package var isOfSystemd: Bool {
        [.dropIn, .k3sDropIn, .k3sNoRestart, .metricsSocket, .metricsProxy].contains(self)
    }

    /// The file's path on a host whose `/usr/local` is read-only; nil for a file outside of it.
    package var fallbackPath: String? {
        switch self {
        // The user may have a `martlet.conf` of their own in this directory.
        case .k3sDropIn: "/etc/systemd/system/k3s.service.d/martlet-setup.conf"
        case .metricsSocket: "/etc/systemd/system/martlet-metrics.socket"
        case .metricsProxy: "/etc/systemd/system/martlet-metrics.service"
        default: nil
        }
    }

    /// Returns the content of `k3sDropIn` for a host that has `martletctl` at this path.
    static func k3sDropInText(martletctl: String) -> String {
        // The dash lets k3s start even if the command fails.
        let binary = unitWord("-" + martletctl)

        // A flag or a file of k3s overrides the variable, but this file would override the user's variable.
        return """
            # Written by martletctl. k3s gets the cluster's token, unless you give it one.
            [Service]
            ExecStartPre=-/bin/rm -f \(HostPath.k3sTokenLink)
            ExecStartPre=-/bin/sh -c '[ -n "$$K3S_TOKEN" ] || ln -s \(HostFile.k3sToken.rawValue) \(HostPath.k3sTokenLink)'
            EnvironmentFile=-\(HostPath.k3sTokenLink)
            ExecStartPre=\(binary) record-server --before-start
            ExecStartPost=\(binary) record-server

            """
    }

    /// The content of a file that is the same on all hosts with the package. Those for k3s have the lines of
    /// `manifests/deploy/k3s`.
    package var fixedText: String {
        switch self {
        case .dropIn:
            """
            # Written by martletctl. Later files override earlier ones, and the last holds flags for one start.
            [Service]
            EnvironmentFile=
            EnvironmentFile=\(HostFile.settings.rawValue)
            EnvironmentFile=-/etc/martlet/martlet.env
            EnvironmentFile=-/etc/default/martlet
            EnvironmentFile=-\(HostPath.oneTimeSettings)

            """
        case .k3sDropIn: Self.k3sDropInText(martletctl: InstallationFacts().martletctl)
        case .k3sTLS:
            """
            # Written by martletctl: the datastore is the Martlet on this machine. `martletctl leave` undoes it.
            datastore-endpoint: https://localhost:2379
            datastore-cafile: /var/lib/martlet/pki/ca.crt
            datastore-certfile: /var/lib/martlet/pki/client.crt
            datastore-keyfile: /var/lib/martlet/pki/client.key
            kube-apiserver-arg+:
              - etcd-servers=\(HostPath.socket)
              - etcd-cafile=
              - etcd-certfile=
              - etcd-keyfile=

            """
        case .k3sOneServer:
            """
            # Written by martletctl: a single server needs no elections. `martletctl invite` turns them on.
            kube-controller-manager-arg+:
              - leader-elect=false
            kube-scheduler-arg+:
              - leader-elect=false
            kube-cloud-controller-manager-arg+:
              - leader-elect=false

            """
        case .k3sVolatile:
            """
            # Written by martletctl: a single server keeps its Leases in memory. `martletctl invite` ends that.
            kube-apiserver-arg+:
              - etcd-servers-overrides=\(Self.overrides)

            """
        case .k3sSQLite:
            """
            # Written by martletctl: k3s stays on SQLite, also with cluster-init. `martletctl setup` removes this file.
            datastore-endpoint: sqlite://

            """
        case .k3sNoRestart:
            """
            # Written by martletctl: this server leaves etcd, and k3s must not start again after that.
            [Service]
            Restart=no

            """
        default: ""
        }
    }
}

/// The other paths that martletctl knows.
package enum HostPath {
    package static let data = "/var/lib/martlet"
    package static let socket = "unix:///run/martlet/martlet.sock"
    static let volatileSocket = "unix:///run/martlet-volatile/martlet.sock"
    package static let oneTimeSettings = "/run/martlet-once.env"
    package static let localBackups = "/var/lib/martlet-backups"
    package static let k3sTokenLink = "/run/martlet-k3s.env"
    package static let lock = "/run/martlet-host.lock"
    package static let k3sData = "/var/lib/rancher/k3s"
    package static let k3sRegistries = "/etc/rancher/k3s/registries.yaml"
    package static let k3sKubeconfig = "/etc/rancher/k3s/k3s.yaml"
    package static let k3sSettings = "/etc/rancher/k3s/config.yaml"
}

/// The paths that depend on a host's settings.
package struct HostLayout: Equatable, Sendable {
    /// k3s' `--config`. k3s also reads the directory whose name is that with `.d`.
    package var k3sSettings = HostPath.k3sSettings
    /// k3s' `data-dir`.
    package var k3sData = HostPath.k3sData
    /// The member's `--wal-dir`; empty if it has none.
    package var log = ""
    /// The files that use their fallback path. See `InstallationFacts.filesAtFallbackPath`.
    var filesAtFallbackPath: Set<HostFile> = []

    package init() {}

    package var k3sServer: String { k3sData + "/server" }
    package var manifests: String { k3sServer + "/manifests" }
    package var sqlite: String { k3sServer + "/db/state.db" }
    package var etcd: String { k3sServer + "/db/etcd" }
    package var etcdSnapshot: String { k3sServer + "/etcd-before-leave.snapshot" }

    package func path(_ file: HostFile) -> String {
        if filesAtFallbackPath.contains(file), let path = file.fallbackPath { return path }

        guard file.rawValue.hasPrefix(HostPath.k3sSettings + ".d/") else { return file.rawValue }
        return k3sSettings + file.rawValue.dropFirst(HostPath.k3sSettings.count)
    }
}

/// The keys that martletctl uses in the store.
package enum HostKey {
    /// The namespace whose UID names a cluster.
    package static let systemNamespace = "/registry/namespaces/kube-system"
    /// The prefix of the saved server settings. The member's ID follows in hexadecimal.
    package static let servers = "/martlet/servers/"
    package static let volatileMark = "/martlet/volatile-store"
    /// Its value is an `EtcdOrigin`.
    package static let etcdOrigin = "/martlet/k3s-etcd"
    /// The backups' public key, in a cluster that had several members before its first `setup`.
    package static let recipient = "/martlet/backup-recipient"
}

/// The units of systemd that martletctl starts and stops.
package enum Unit: String, CaseIterable, Sendable {
    case martlet = "martlet.service"
    case volatileStore = "martlet-volatile.service"
    case doctorTimer = "martlet-doctor.timer"
    case backupTimer = "martlet-backup.timer"
    case metricsSocket = "martlet-metrics.socket"
    case k3s = "k3s.service"
    case k3sAgent = "k3s-agent.service"
}
