import MartletClient
import MartletDiagnosis
import MartletHostPlans
import MartletPrimitives
import MartletTransport

/// The pod of the Helm chart or the plain manifests in which the doctor runs, as under `kubectl exec`. Its members are
/// named after their pods, and have neither systemd nor flags of their own, so their remedies differ.
package struct OwnPod {
    private typealias Advice = (remedy: String, command: String)

    private static let dataDirectory = "/var/lib/martlet/data"
    private static let metricsPort = 2381

    private let kubectl: String
    private let name: String
    private let statefulSet: String

    /// Returns nil outside of such a pod.
    package init?(environment: (String) -> String?) {
        guard let namespace = environment("ETCD_STATEFULSET_NAMESPACE"), let name = environment("POD_NAME"),
            let dash = name.lastIndex(of: "-")
        else { return nil }

        kubectl = "kubectl -n \(namespace)"
        self.name = name
        statefulSet = String(name[..<dash])
    }

    package var logCommand: String { logs(of: name) }

    /// A member that has had no quorum since its start responds only at its metrics port.
    func metricsEndpoints(beside endpoints: [Endpoint]) -> [Endpoint] {
        endpoints.compactMap { endpoint in
            guard case .tcp(let host, _) = endpoint.address else { return nil }
            return Endpoint("http://" + ServerAddress.join(host, Self.metricsPort))
        }
    }

    package func adapt(_ verdict: inout Verdict) { verdict.findings = verdict.findings.map(adapted) }

    func adapted(_ finding: Finding) -> Finding {
        var pod = name
        if !finding.member.isEmpty { pod = shellWord(finding.member) }

        var finding = finding
        if let advice = adviceOnMembers(finding, pod) ?? adviceOnValues(finding, pod) {
            finding.remedy = advice.remedy
            finding.command = advice.command
        } else {
            finding.command = translated(finding.command, about: pod)
        }
        return finding
    }

    /// Where a rule has several remedies, the command tells them apart.
    private func adviceOnMembers(_ finding: Finding, _ pod: String) -> Advice? {
        let startsService = finding.command.hasPrefix("systemctl ")
        let ofMajority = following("A majority is lost")
        // The pod of a dead node stays in Terminating, and keeps its claim from being deleted.
        let ofDeadNode = "If a pod's node is dead for good, switch it off, and run `kubectl delete node NODE`."
        let ofLostVolumes = "\(ofDeadNode) Keep all volumes. If two are lost, \(ofMajority)."

        switch Rule(rawValue: finding.rule) {
        case .unreachable:
            return ("\(ofLostVolumes) The log names the cause:", logs(of: pod))
        case .endpointUnreachable:
            return ("After its start, a member serves clients only once it has a quorum. See its log:", logCommand)
        case .quorumLost where startsService:
            return ("\(ofLostVolumes) Check the other pods:", listing)
        case .quorumAtRisk where startsService, .memberDown where startsService:
            let remedy = "If its volume is lost, \(following("Replace a volume")). This shows why the pod is down:"
            return ("\(ofDeadNode) \(remedy)", "\(kubectl) describe pod \(pod)")
        case .recovering where finding.severity == .critical:
            return (
                "Wait until all pods run. If two volumes are lost, and the backups are newer than the third, "
                    + "\(following("Restore a backup")). Otherwise this discards the writes that only those two had:",
                "\(kubectl) exec \(pod) -- martletctl member accept-data-loss --data-dir \(Self.dataDirectory)"
            )
        case .emptyDisk:
            return ("Before you accept a loss, check whether its old volume still exists:", "kubectl get pv")
        case .corrupt where finding.command.hasPrefix("martletctl member "):
            let remedy =
                "If the other volumes were restored from old copies, it alone has the later writes, so \(ofMajority). "
                + "Otherwise, unless it repairs itself, replace its volume:"
            return (remedy, "\(kubectl) delete pvc/data-\(pod) pod/\(pod)")
        case .corrupt where finding.command.hasPrefix("martletctl snapshot "):
            return ("Keep its volume. Without an intact majority, \(following("Restore a backup")):", listing)
        case .clusterSplit, .strangerDials, .duplicateMember:
            let remedy =
                "Keep all volumes. If the pods have different data, \(ofMajority). Otherwise stop the other process, "
                + "which the log names:"
            return (remedy, logs(of: pod))
        case .peerURLDead, .clientURLDead:
            return (
                "DNS may still have a pod's old address. If this lasts, check DNS, NetworkPolicies and the addresses:",
                "\(kubectl) get endpointslices -l kubernetes.io/service-name=\(statefulSet)"
            )
        default: return nil
        }
    }

    private func adviceOnValues(_ finding: Finding, _ pod: String) -> Advice? {
        let rollout = "\(kubectl) rollout status statefulset \(statefulSet)"

        switch Rule(rawValue: finding.rule) {
        case .flagsDiffer, .versionsDiffer, .backupWithheld:
            return ("An upgrade may not have reached all pods yet. This waits for it:", rollout)
        case .certificateEnds, .clientCertificateEnds:
            return ("To renew it, \(following("Certificates")). This lists the Secrets:", "\(kubectl) get secrets")
        case .noBackup:
            return ("To set backup.location, \(following("Backups")). Then wait for the pods:", rollout)
        case .backupLags, .backupOverdue:
            return ("Check the bucket and the values under backup. The log names the cause:", logs(of: pod))
        case .backupLocationFull:
            return ("Give the bucket more space, or lower backup.keep, upgrade, and wait for the pods:", rollout)
        case .backupOtherHistory where finding.severity == .warning:
            let remedy =
                "To get that data back, \(following("All volumes are lost")). This lists the backups, with "
                + "backup.location as PLACE:"
            return (remedy, translated(finding.command, about: pod))
        case .slowDisk:
            return ("Use a faster StorageClass. This shows the current one:", listing)
        case .codeNotLocked:
            let remedy = "To allow the lock, \(following("Lock the code in memory")). This shows the nodes:"
            return (remedy, "\(kubectl) get pods -o wide -l app=\(statefulSet)")
        default: return nil
        }
    }

    /// Commands for the pod's node, such as those for its clock and its kernel's log, stay as they are.
    private func translated(_ command: String, about pod: String) -> String {
        if command.hasPrefix("journalctl -u ") { return logs(of: pod) }
        if command.hasPrefix("systemctl restart ") { return "\(kubectl) delete pod \(pod)" }

        let words = command.split(separator: " ", omittingEmptySubsequences: false).map { word -> String in
            if word == "martletctl" { "\(kubectl) exec \(name) -- martletctl" } else { String(word) }
        }
        return words.joined(separator: " ")
    }

    private var listing: String { "\(kubectl) get pods,pvc -l app=\(statefulSet)" }

    private func logs(of pod: String) -> String { "\(kubectl) logs --tail 100 \(pod)" }

    private func following(_ section: String) -> String { "follow \"\(section)\" in the manual's page on Helm" }
}
