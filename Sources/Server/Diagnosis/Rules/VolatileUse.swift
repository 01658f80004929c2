/// The evidence about a volatile store, and the rules that judge it. A volatile store is a second server that keeps
/// Kubernetes' Leases in memory, beside the durable store.
///
/// Leases in a volatile store are seen by one machine only. A second API server would elect leaders of its own.
package struct VolatileUse: Equatable, Sendable {
    /// A volatile store puts this key, its mark, into its durable store at every start. The value is the first revision
    /// after that start. Backups contain the mark too, so it does not prove that a volatile store is in use.
    package static let key = "/martlet/volatile-store"
    /// The key in which a volatile store names its socket, unless that has always been `defaultSocket`.
    package static let socketKey = "/martlet/volatile-socket"
    package static let defaultSocket = "unix:///run/martlet-volatile/martlet.sock"
    /// The last command of turning the volatile store off.
    package static let releaseCommand = "martletctl del " + key
    package static let turningOff: String =
        "To turn it off, remove martlet-volatile.yaml from k3s' config.yaml.d, restart k3s, disable the service "
        + "martlet-volatile, and run `\(releaseCommand)`"

    /// The store's own quota leaves more than this free, so other files have taken the rest.
    private static let freeBytesMin = 4 << 20

    /// The free space of the volatile store's file system; nil if it is unknown.
    package var freeBytes: Int?
    package var memberCount = 1
    /// The number of API servers that announce their address in the durable store.
    package var durableAPIServerCount = 0
    /// The number of ready Nodes with the label of a control plane.
    package var serverNodeCount = 0
    /// Why the volatile store does not respond; nil if it does.
    package var failure: String?
    /// The volatile store's alarms and other errors.
    package var errors: [String] = []
    /// Whether k3s' settings send the Leases to the volatile store; nil on a host without k3s.
    package var isNamedByK3s: Bool?
    /// True if the volatile store's service is enabled, or its socket was left behind.
    package var hasTraces = false
    /// True on a host that `martletctl setup` has configured.
    package var isSetUp = false

    package init() {}

    /// The finding for a durable store that has the mark, or whose k3s names a volatile store.
    package var finding: Finding? {
        guard let failure else { return sharingFinding ?? errorFinding }

        let isInUse = isNamedByK3s ?? (hasTraces && durableAPIServerCount == 0)
        guard isInUse else { return leftoverMarkFinding }
        // A volatile store refuses to start beside a cluster.
        if memberCount > 1 { return sharingFinding }

        return Finding(
            .critical, .volatileStoreDown, "The volatile store of the Leases does not respond: \(failure).",
            why: "An API server that keeps its Leases there cannot start, and its controllers stop.",
            remedy: "Start it. If that fails, journalctl -u martlet-volatile has the reason:",
            command: "systemctl enable --now martlet-volatile")
    }

    private var sharingFinding: Finding? {
        var signs: [String] = []
        if memberCount > 1 { signs.append("the cluster has \(memberCount) members") }
        if serverNodeCount > 1 { signs.append("\(serverNodeCount) Nodes are servers") }
        if durableAPIServerCount > 0 { signs.append("an API server keeps its Leases in the durable store") }
        guard !signs.isEmpty else { return nil }

        let advice = sharingAdvice
        return Finding(
            .critical, .volatileStoreShared,
            "A volatile store keeps Leases for one machine, but \(signs.joined(separator: ", and ")).",
            why: "Servers that do not share their Leases each elect a leader, and both change the same objects.",
            remedy: advice.remedy, command: advice.command)
    }

    /// The advice never suggests a command that stops the volatile store while k3s needs it.
    private var sharingAdvice: (remedy: String, command: String) {
        if isSetUp, memberCount > 1 || isNamedByK3s == false {
            return ("This gives k3s and the stores matching settings:", "martletctl setup")
        }
        if isSetUp {
            return (
                "If another server uses this store, run martletctl invite here, and its command there. Otherwise "
                    + "delete the Nodes of former servers, which this lists:", "k3s kubectl get nodes"
            )
        }

        let steps =
            "With one k3s server, put martlet-volatile.yaml into its config.yaml.d, and delete the Nodes of former "
            + "servers. With several, remove that file and martlet-one-server.yaml from each, restart k3s, and then run"
        return isNamedByK3s == true
            ? (steps + " the doctor again. This lists the Nodes:", "k3s kubectl get nodes")
            : (steps + ":", "systemctl disable --now martlet-volatile && " + Self.releaseCommand)
    }

    private var errorFinding: Finding? {
        guard !errors.isEmpty else { return nil }
        if let freeBytes, freeBytes < Self.freeBytesMin { return fullRunFinding }

        return Finding(
            .critical, .volatileStoreFails,
            "The volatile store of the Leases reports: \(errors.joined(separator: "; ")).",
            why: "With NOSPACE, existing Leases are still renewed, but a controller that needs a new one cannot start. "
                + "With other errors, nodes count as down and controllers stop.",
            remedy: "For NOSPACE, delete unused Leases, or move all to disk with martletctl setup --leases disk. Its "
                + "log has the details:",
            command: "journalctl -u martlet-volatile -n 100")
    }

    private var fullRunFinding: Finding {
        Finding(
            .critical, .volatileStoreFails,
            "The file system of the volatile store is full, and the store reports: \(errors.joined(separator: "; ")).",
            why: "Without any free space, no Lease can be renewed. Nodes then count as down, and controllers stop.",
            remedy: "Delete or truncate the files that fill /run, such as a container's log. This lists the largest:",
            command: "du -ahx /run | sort -h | tail")
    }

    private var leftoverMarkFinding: Finding {
        Finding(
            .note, .volatileMarkLeft, "The store has the mark of a volatile store, but none is in use.",
            why: "That is normal after a restore on a new host. A single member with the mark refuses a second one.",
            remedy: "To keep the Leases in memory again, run martletctl setup. Otherwise remove the mark:",
            command: Self.releaseCommand)
    }
}
