import MartletAuth
import MartletLeasing
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Synchronization

/// The metrics of the member itself: its Raft state, health, alarms and leases.
struct MemberMetrics: MetricsSection {
    let member: MemberID
    let status: MemberStatus
    let alarms: ActiveAlarms
    let lessor: Lessor
    let auth: PublishedAuth
    let metrics: ServerMetrics
    let logQueue: LogQueue
    /// `--quota-backend-bytes`; negative without a quota.
    let quotaBytes: Int64
    let version: ClusterVersion
    let featureGates: FeatureGates

    private var raft: RaftStatus { status.raft }
    private var applied: AppliedStatus { status.applied }

    func add(to page: inout MetricsPage) {
        addRaftState(to: &page)
        page.gauge(
            "etcd_server_quota_backend_bytes", "Quota on live bytes.", Double(max(0, quotaBytes)))

        addVersions(to: &page)
        page.family(
            "etcd_server_id", "This member's identity, in the label.", "gauge", [("server_id=\"\(member)\"", 1)])
        page.gauge(
            "etcd_debugging_auth_revision", "The current revision of auth store.",
            Int(auth.revision.load(ordering: .relaxed)))

        addHealth(to: &page)
        page.counter("etcd_server_health_success", "Successful health checks.", metrics.healthSuccess.current)
        page.counter("etcd_server_health_failures", "Failed health checks.", metrics.healthFailures.current)

        addWritePath(to: &page)

        page.counter(
            "etcd_server_read_indexes_failed_total", "Failed read indexes seen.", metrics.readIndexesFailed.current)
        page.counter(
            "etcd_server_slow_read_indexes_total", "Reads that waited for their index for over half a second.",
            metrics.slowReadIndexes.current)
        page.counter(
            "etcd_server_heartbeat_send_failures_total", "Heartbeats to other members that left late.",
            metrics.heartbeatSendFailures.current)

        page.counter(
            "etcd_server_learner_promote_successes", "Learners promoted while this member led.",
            metrics.learnerPromotions.current)
        page.family(
            "etcd_server_learner_promote_failures", "Refused promotions while this member led, by reason.", "counter",
            metrics.learnerPromotionFailures.current.map { ("Reason=\"\($0.label)\"", Double($0.count)) })

        page.counter(
            "martlet_log_dropped_lines_total", "Log lines lost because the sink was slow.",
            logQueue.droppedCount)
        let alarms = alarms.current
        page.family(
            "etcd_debugging_server_alarms",
            "Alarms for every member in cluster. 1 for 'server_id' label with current alarm.",
            "gauge", alarms.map { ("alarm_type=\"\($0.kind.name)\",server_id=\"\($0.member)\"", 1) })

        addLeases(to: &page)
        metrics.calls.add(to: &page)
    }

    private func addStalls(to page: inout MetricsPage) {
        let stalls: [Stall] = status.stalls()
        func value(_ stall: Stall) -> Int { stalls.count { $0 == stall } }

        page.gauge("martlet_log_stalled", "Whether the disk of the log does not respond.", value(.log))
        page.gauge("martlet_store_stalled", "Whether the disk of the store does not respond.", value(.store))
        page.gauge("martlet_commits_stalled", "Whether the leader's entries reach no majority.", value(.commits))
    }

    private func addRaftState(to page: inout MetricsPage) {
        let leader = raft.leader.load(ordering: .relaxed)
        let appliedIndex = Int(applied.appliedIndex.load(ordering: .relaxed))
        let committed = Int(raft.commitIndex.load(ordering: .relaxed))

        page.gauge(
            "etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not.", leader == 0 ? 0 : 1)
        page.gauge(
            "etcd_server_is_leader", "Whether or not this member is a leader.", leader == member.rawValue ? 1 : 0)
        page.gauge(
            "etcd_server_is_learner", "Whether or not this member is a learner.",
            applied.isLearner.load(ordering: .relaxed) ? 1 : 0)
        page.gauge(
            "martlet_log_recovering", "Whether this member has lost its log and does not vote yet.",
            raft.isRecovering.load(ordering: .relaxed) ? 1 : 0)
        page.gauge(
            "martlet_log_unsynced_entries", "Committed entries that this member's disk has not synced yet.",
            raft.unsyncedEntries.load(ordering: .relaxed))
        addStalls(to: &page)
        page.addRepair(receivedBytes: nil)
        page.gauge("martlet_raft_quiescent", "Always 0: a cluster never pauses its heartbeats.", 0)

        page.counter("etcd_server_leader_changes_seen_total", "Leader changes seen.", metrics.leaderChanges.current)
        page.gauge("etcd_server_proposals_committed_total", "Consensus proposals committed.", committed)
        page.gauge("etcd_server_proposals_applied_total", "Consensus proposals applied.", appliedIndex)
        page.gauge(
            "etcd_server_proposals_pending", "Entries in the log that are not applied yet.",
            max(0, Int(raft.lastIndex.load(ordering: .relaxed)) - appliedIndex))
        page.counter("etcd_server_proposals_failed_total", "Failed proposals seen.", metrics.proposalsFailed.current)
    }

    private func addWritePath(to page: inout MetricsPage) {
        page.histogram("etcd_disk_wal_fsync_duration_seconds", "Latencies of syncs of the log.", metrics.walFsync)
        page.histogram("etcd_disk_wal_write_duration_seconds", "Latencies of writes to the log.", metrics.walWrite)
        page.gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log.", metrics.walWriteBytes.current)
        page.histogram(
            "etcd_disk_backend_commit_duration_seconds", "Latencies of commits of the store.", metrics.backendCommit)
        page.histogram(
            "etcd_server_apply_duration_seconds", "Durations of applying one batch of entries.", metrics.applyDuration)
        page.counter(
            "etcd_server_slow_apply_total", "Batches of entries that took too long to apply.",
            metrics.slowApplies.current)
    }

    private func addVersions(to page: inout MetricsPage) {
        page.family(
            "etcd_server_version", "Which API version is running. 1 for the label's version.", "gauge",
            [("server_version=\"\(ProductVersion.api)\"", 1)])
        page.family(
            "martlet_version", "Which version of Martlet is running. 1 for the label's version.", "gauge",
            [("version=\"\(ProductVersion.product)\"", 1)])
        page.family(
            "etcd_cluster_version", "Which cluster version is running.", "gauge",
            [("cluster_version=\"\(version.current.short)\"", 1)])
        page.family(
            "etcd_server_feature_enabled", "1 for each feature gate that is on, else 0.", "gauge",
            FeatureGate.allCases.map {
                ("name=\"\($0.rawValue)\",stage=\"\($0.isBeta ? "BETA" : "ALPHA")\"", featureGates[$0] ? 1 : 0)
            })
    }

    /// The checks behind `/livez` and `/readyz`.
    private func addHealth(to page: inout MetricsPage) {
        let checks = metrics.healthChecks.current
        page.family(
            "etcd_server_healthcheck", "Last result of a health check: 1 passed, 0 failed.", "gauge",
            checks.map { ("name=\"\($0.name)\",type=\"\($0.kind)\"", $0.isGood ? 1 : 0) })
        page.family(
            "etcd_server_healthchecks_total", "Health checks, by result.", "counter",
            checks.flatMap { check in
                [("error", check.failed), ("success", check.succeeded)].filter { $0.1 > 0 }.map {
                    ("name=\"\(check.name)\",status=\"\($0.0)\",type=\"\(check.kind)\"", Double($0.1))
                }
            })
    }

    private func addLeases(to page: inout MetricsPage) {
        let lease = lessor.counters
        page.counter("etcd_debugging_lease_granted_total", "Granted leases.", Int(lease.granted))
        page.counter("etcd_debugging_lease_revoked_total", "Revoked leases.", Int(lease.revoked))
        page.counter("etcd_debugging_lease_renewed_total", "Renewed leases.", Int(lease.renewed))
        page.counter("etcd_debugging_server_lease_expired_total", "Expired leases.", Int(lease.expired))
        page.gauge("martlet_leases", "Leases that exist.", lease.leases)

        let name = "etcd_debugging_lease_ttl_total"
        page.header(name, "TTLs of granted leases in seconds.", "histogram")
        var total: UInt64 = 0
        for (exponent, count) in lease.ttlCounts.enumerated() {
            total += count
            let bound = exponent < LessorCounters.ttlBucketCount ? "\(1 << exponent)" : "+Inf"
            page.plain("\(name)_bucket{le=\"\(bound)\"}", Double(total))
        }
        page.plain("\(name)_sum", Double(lease.ttlSecondsSum))
        page.plain("\(name)_count", Double(total))
    }
}
