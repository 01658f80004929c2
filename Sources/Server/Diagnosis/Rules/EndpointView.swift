/// What one endpoint says about its cluster. The views of a client's endpoints must agree.
package struct EndpointView: Sendable {
    package var endpoint: String
    package var cluster = ""
    /// Identifies the cluster's history; see `ClusterReport.bootstrap`.
    package var bootstrap = ""
    package var member = ""
    /// The start of the member's process; nil if it is unknown.
    package var startTime: Double?
    /// The leader's ID; empty without a leader.
    package var leader = ""
    package var members: [String] = []

    package init(_ endpoint: String) { self.endpoint = endpoint }

    package init(_ endpoint: String, _ report: ClusterReport) {
        let own = report.members.first { $0.id == report.observer }?.report
        self.endpoint = endpoint
        cluster = report.id
        bootstrap = report.bootstrap
        member = report.observer
        startTime = own?.startTime
        leader = own?.leader ?? ""
        members = report.members.map(\.id)
    }

    /// The finding for the first two endpoints that do not serve the same data; nil if all agree.
    package static func finding(_ views: [EndpointView]) -> Finding? {
        for (index, one) in views.enumerated() {
            for other in views[(index + 1)...] {
                guard let evidence = one.difference(from: other) else { continue }
                return Finding(
                    .critical, .clustersDiffer,
                    "The endpoints \(one.endpoint) and \(other.endpoint) belong to different clusters: \(evidence).",
                    why: "A client that has both writes to either, and each cluster lacks the writes of the other.",
                    remedy: "Decide which cluster has the data that you want. Stop the members of the other, and let "
                        + "their hosts join again. This shows the revisions, with your endpoints as LIST:",
                    command: "martletctl endpoint status -w table --endpoints LIST")
            }
        }
        return nil
    }

    /// Describes the evidence that two endpoints belong to different clusters; nil if there is none.
    private func difference(from other: EndpointView) -> String? {
        if cluster != other.cluster { return "their IDs are \(cluster) and \(other.cluster)" }
        if !bootstrap.isEmpty, !other.bootstrap.isEmpty, bootstrap != other.bootstrap {
            return "they have the same ID but different histories, as after a restore"
        }
        if member == other.member, let startTime, let otherStart = other.startTime, startTime != otherStart {
            return "two processes run as the member \(member), as with a copied disk"
        }

        // During an election, the members of one cluster name different leaders, but know both.
        let leadersDiffer = !leader.isEmpty && !other.leader.isEmpty && leader != other.leader
        guard leadersDiffer else { return nil }
        let bothKnowBothLeaders = members.contains(other.leader) && other.members.contains(leader)
        guard !bothKnowBothLeaders else { return nil }
        return "each has a leader of its own, as after --force-new-cluster"
    }
}
