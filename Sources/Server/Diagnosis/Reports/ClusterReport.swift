/// All members of a cluster, as one observer sees them.
package struct ClusterReport: Report {
    package var id = ""
    /// Identifies the cluster's history, because a restored cluster may have the ID of the old one; empty if unknown.
    package var bootstrap = ""
    /// The ID of the member that collected the reports; empty if a tool collected them.
    package var observer = ""
    package var members: [ObservedMember] = []

    package init() {}

    /// The most up-to-date report. Members that know a leader rank first, then the highest term and commit index win.
    var newest: MemberReport? {
        var best: MemberReport?

        func rank(_ of: MemberReport) -> (Int, Int, Int) { (of.leader.isEmpty ? 0 : 1, of.term, of.commitIndex) }
        for member in members {
            if let report = member.report, best.map({ rank($0) < rank(report) }) ?? true { best = report }
        }
        return best
    }

    /// Returns whether the leader sees this member receive the writes that it has missed.
    package func isCatchingUp(_ member: ObservedMember) -> Bool {
        members.contains { $0.report?.peersCatchingUp.contains(member.id) == true }
    }

    package mutating func list(_ field: inout ReportFields) {
        field("id", &id)
        field("founding", &bootstrap)
        field("observer", &observer)
        field("members", &members)
    }
}

/// A member and its response to the observer.
package struct ObservedMember: Report {
    package var id = ""
    /// Empty until the member has started for the first time.
    package var name = ""
    package var isLearner = false
    /// True for a member that runs without k3s, and gives a cluster of two servers its third vote.
    package var isStoreOnly: Bool = false
    /// True for a store-only member that runs in a container.
    package var isContainer: Bool = false
    /// The peer URLs in the cluster's member list.
    package var peerURLs: [String] = []
    package var clientURLs: [String] = []
    package var responds = false
    /// The member's clock minus the observer's.
    package var clockOffsetSeconds: Double?
    /// The largest possible error of the offset.
    package var clockErrorSeconds = 0.0
    /// Nil if the member does not respond, or has its console turned off.
    package var report: MemberReport?

    package init() {}

    package init(id: String, name: String, isLearner: Bool, peerURLs: [String] = [], clientURLs: [String] = []) {
        self.id = id
        self.name = name
        self.isLearner = isLearner
        self.peerURLs = peerURLs
        self.clientURLs = clientURLs
    }

    /// The text by which findings refer to the member.
    package var title: String { name.isEmpty ? id : name }

    /// Estimates the offset of the member's clock. `asked` and `responded` are the observer's times of request and
    /// response.
    package mutating func compareClock(_ time: Double, asked: Double, responded: Double) {
        clockOffsetSeconds = time - (asked + responded) / 2
        clockErrorSeconds = abs(responded - asked) / 2
    }

    package mutating func list(_ field: inout ReportFields) {
        field("id", &id)
        field("name", &name)
        field("isLearner", &isLearner)
        field("isStoreOnly", &isStoreOnly)
        field("isContainer", &isContainer)
        field("peerURLs", &peerURLs)
        field("clientURLs", &clientURLs)
        field("answers", &responds)
        field("clockOffsetSeconds", &clockOffsetSeconds)
        field("clockErrorSeconds", &clockErrorSeconds)
        field("report", &report)
    }
}
