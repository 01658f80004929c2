import MartletDiagnosis
import MartletEtcdAPI
import MartletPrimitives
import MartletToolSupport
import Testing

@testable import MartletDoctor
@testable import martletctl

/// Tests the figures and the screen of `martletctl top`.
struct TopTests {
    private static let page = """
        # TYPE etcd_disk_wal_fsync_duration_seconds histogram
        etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 50
        etcd_disk_wal_fsync_duration_seconds_bucket{le="0.002"} 90
        etcd_disk_wal_fsync_duration_seconds_bucket{le="0.004"} 100
        etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 100
        etcd_disk_wal_fsync_duration_seconds_sum 0.1
        etcd_disk_wal_fsync_duration_seconds_count 100
        """

    @Test func quantiles() throws {
        let syncs = try #require(LatencyHistogram("etcd_disk_wal_fsync_duration_seconds", in: Self.page))
        #expect(syncs.quantile(0.5) == 0.001)
        #expect(syncs.quantile(0.7) == 0.0015)
        #expect(abs((syncs.quantile(0.99) ?? 0) - 0.0038) < 1e-9)
        #expect(syncs.since(syncs).quantile(0.99) == nil)

        #expect(LatencyHistogram("etcd_disk_wal_fsync_duration_seconds", in: "") == nil)
        #expect(LatencyHistogram("etcd_disk_wal_fsync", in: Self.page) == nil)

        // After a restart the member's counters begin at 0.
        let fresh = try #require(
            LatencyHistogram(
                "m",
                in:
                    "m_bucket{le=\"0.001\"} 1\nm_bucket{le=\"0.002\"} 1\nm_bucket{le=\"0.004\"} 1\nm_bucket{le=\"+Inf\"} 2"
            ))
        #expect(fresh.since(syncs) == fresh)
        // Above the last finite bound the exact value is unknown.
        #expect(fresh.quantile(0.99) == 0.004)
    }

    private func sample(
        _ id: UInt64, _ name: String, leader: UInt64 = 1, index: UInt64 = 0, applied: UInt64 = 0, revision: Int64 = 0,
        time: UInt64 = 0, errors: [String] = []
    ) -> MemberSample {
        var member = Etcdserverpb_Member()
        member.id = id
        member.name = name

        var status = Etcdserverpb_StatusResponse()
        status.header.memberID = id
        status.header.clusterID = 0xabc
        status.header.revision = revision
        status.leader = leader
        status.raftTerm = 4
        status.raftIndex = index
        status.raftAppliedIndex = applied
        status.errors = errors
        return MemberSample(member: member, status: status, time: time)
    }

    @Test func screen() {
        let before = ClusterSample(members: [sample(1, "a", revision: 100), sample(2, "b", revision: 100)])
        var down = sample(3, "c")
        down.status = nil
        down.error = "no route"
        var unstarted = sample(4, "")
        unstarted.status = nil
        let now = ClusterSample(members: [
            unstarted, down,
            sample(
                2, "b", index: 90, applied: 80, revision: 102, time: 2_000_000_000,
                errors: [
                    "memberID:2 alarm:NOSPACE ", "memberID:1 alarm:CORRUPT ", "etcdserver: no leader",
                ]),
            sample(1, "a", index: 100, applied: 100, revision: 300, time: 2_000_000_000),
        ])

        let lines = TopView(now, before: before, base: before).lines()
        #expect(
            lines == [
                "cluster abc   4 members, 2 responding   leader a, term 4   revision 300   NO QUORUM RESPONDS", "",
                "MEMBER  ID  ROLE       TERM  INDEX  APPLIED  LAG  DB SIZE  IN USE  WRITES/S  FSYNC P99  RTT  NOTES",
                "a       1   leader        4    100      100    0      0 B     0 B       100          -    -",
                "b       2   follower      4     90       80   20      0 B     0 B       1.0          -    -  "
                    + "ALARM NOSPACE, etcdserver: no leader",
                "c       3   down          -      -        -    -        -       -         -          -    -  no route",
                "-       4   unstarted     -      -        -    -        -       -         -          -    -",
            ])
    }
}
