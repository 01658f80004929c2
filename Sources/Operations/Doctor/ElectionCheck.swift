import MartletDiagnosis
import MartletHostPlans

/// The rule for a cluster of several servers in which the user has turned an election off.
struct ElectionCheck {
    let host: HostFacts
    /// The saved settings of the present members. Only a server with k3s has some.
    let records: [ServerRecord]

    var findings: [Finding] {
        let others = records.filter { $0.name != host.memberName }
        let serverCount = others.count + (host.k3s.program == nil ? 0 : 1)
        let places = host.disabledElections(beside: others)
        guard serverCount > 1, !places.isEmpty else { return [] }

        let finding = Finding(
            .warning, .electionsOff,
            "The cluster has several servers, but k3s has leader-elect=false: \(places.joined(separator: "; ")).",
            why: "Two schedulers or controllers act at once. They can overfill a node, or create too many pods.",
            remedy: "Remove that argument, and run this on its server:",
            command: "systemctl daemon-reload && systemctl restart k3s")
        return [finding]
    }
}
