import Diagnosis
import EtcdAPI

/// The state of one member in a sample.
struct MemberSample: Sendable {
    var member: Etcdserverpb_Member
    /// Nil when the member did not answer.
    var status: Etcdserverpb_StatusResponse?
    /// The report from the member's console, or else built from its status and metrics; nil if the member did not
    /// answer.
    var report: MemberReport?
    var isMartlet = false
    /// The reason why the member did not answer; else empty.
    var error = ""
    /// Round trip time on an open connection, nanoseconds.
    var roundTripNanoseconds: Int64?
    /// Durations of the WAL's syncs since the member's start; nil without console and metrics.
    var syncs: LatencyHistogram?
    /// Time of the answer on the monotonic clock, nanoseconds.
    var time: UInt64

    init(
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
struct ClusterSample: Sendable {
    private(set) var members: [MemberSample]

    init(members: [MemberSample]) {
        self.members = members.sorted { a, b in
            (a.member.name.isEmpty ? 1 : 0, a.member.name, a.member.id)
                < (b.member.name.isEmpty ? 1 : 0, b.member.name, b.member.id)
        }
    }

    subscript(id: UInt64) -> MemberSample? { members.first { $0.member.id == id } }

    /// The leader according to the member with the highest term.
    var leader: MemberSample? {
        let newest = members.compactMap(\.status).filter { $0.leader != 0 }.max { $0.raftTerm < $1.raftTerm }
        return newest.flatMap { self[$0.leader] }
    }
}
