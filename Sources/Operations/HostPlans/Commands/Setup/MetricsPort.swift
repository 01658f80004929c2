/// Keeps port 2381 serving metrics for a k3s with `etcd-expose-metrics`, on loopback and the node's address.
///
/// The member serves them on a Unix socket, and a socket unit forwards the port to it. If the member bound the port
/// itself, a taken port or a late VPN interface would keep it from starting. The unit starts and stops with the member,
/// so it never holds the port when k3s' etcd needs it.
package struct MetricsPort {
    package static let number = 2381
    static let setting = "ETCD_LISTEN_METRICS_URLS"
    static let memberURL = "unix://" + socketPath
    private static let socketPath = "/run/martlet/metrics.sock"

    /// The node's address; nil on a host without a network.
    private let address: String?

    /// Nil unless k3s' etcd has exposed its metrics, or would. The user's own metrics URLs win.
    init?(on host: HostFacts) {
        let k3s = host.k3s
        let hadPort = k3s.etcd != nil || k3s.hadEtcd || k3s.asksForEtcd || host.files[.metricsSocket] != nil
        let hasOwnURLs =
            (host.handMade.map(\.settings) + [host.unitSettings]).contains { $0[Self.setting] != nil }
            || host.extraArguments.contains { $0.drop { $0 == "-" }.hasPrefix("listen-metrics-urls") }
        guard k3s.setting("etcd-expose-metrics")?.isOn == true, hadPort, !hasOwnURLs else { return nil }
        address = host.nodeAddress
    }

    /// The addresses besides loopback at which this host's unit listens.
    package static func addresses(on host: HostFacts) -> [String] {
        Settings.assignments(in: host.files[.metricsSocket] ?? "").filter { $0.name == "ListenStream" }
            .compactMap { MemberURL.host(of: "http://" + $0.value) }.filter { !MemberURL.isLoopback($0) }
    }

    private var listeners: [String] {
        (["127.0.0.1"] + [address].compactMap { $0 }).map {
            $0.contains(":") ? "[\($0)]:\(Self.number)" : "\($0):\(Self.number)"
        }
    }

    var summary: Line {
        Line("metrics", "stay at \(listeners.joined(separator: " and ")), as etcd-expose-metrics asks")
    }

    /// For up to five seconds of a boot, systemd's child for the login prompt holds a copy of every socket. Without
    /// `ReusePort`, a restart of the member in that time would lose the port.
    var socketUnit: String {
        """
        # Written by martletctl, because k3s has etcd-expose-metrics.
        [Unit]
        Description=Martlet's metrics port
        PartOf=\(Unit.martlet.rawValue)
        [Socket]
        ReusePort=yes
        FreeBind=yes

        """ + listeners.map { "ListenStream=\($0)\n" }.joined()
    }

    static let proxyUnit = """
        # Written by martletctl, because k3s has etcd-expose-metrics.
        [Unit]
        Description=Forwarding of Martlet's metrics port
        Requires=\(Unit.metricsSocket.rawValue)
        PartOf=\(Unit.martlet.rawValue)
        [Service]
        User=martlet
        ExecStart=/lib/systemd/systemd-socket-proxyd \(socketPath)
        NoNewPrivileges=yes
        ProtectSystem=strict

        """
}
