package import MartletDiagnosis
package import MartletEtcdAPI

/// The state of one member in a sample.
package struct MemberSample: Sendable {
    package var member: Etcdserverpb_Member
    /// Nil when the member did not respond.
    package var status: Etcdserverpb_StatusResponse?
    /// The report from the member's console, or else built from its status and metrics; nil if the member did not
    /// respond.
    package var report: MemberReport?
    package var isMartlet = false
    /// The reason why the member did not respond; else empty.
    package var error = ""
    /// The round-trip time on an open connection.
    package var roundTripNanoseconds: Int64?
    /// Durations of the WAL's syncs since the member's start; nil without console and metrics.
    package var syncs: LatencyHistogram?
    /// The time of the response on the monotonic clock, in nanoseconds.
    package var time: UInt64

    package init(
        member: Etcdserverpb_Member, status: Etcdserverpb_StatusResponse?, error: String = "",
        roundTripNanoseconds: Int64? = nil, syncs: LatencyHistogram? = nil, time: UInt64
    ) {
        self.member = member
        self.status = status
        report = status.map(MemberReport.init)
        self.error = error
        self.roundTripNanoseconds = roundTripNanoseconds
        self.syncs = syncs
        self.time = time
    }
}

/// The states of all members at one time, sorted by name. Members without a name come last.
package struct ClusterSample: Sendable {
    package private(set) var members: [MemberSample]

    package init(members: [MemberSample]) {
        self.members = members.sorted { a, b in
            (a.member.name.isEmpty ? 1 : 0, a.member.name, a.member.id)
                < (b.member.name.isEmpty ? 1 : 0, b.member.name, b.member.id)
        }
    }

    package subscript(id: UInt64) -> MemberSample? { members.first { $0.member.id == id } }

    /// The leader according to the member with the highest term.
    package var leader: MemberSample? {
        let newest = members.compactMap(\.status).filter { $0.leader != 0 }.max { $0.raftTerm < $1.raftTerm }
        return newest.flatMap { self[$0.leader] }
    }
}
