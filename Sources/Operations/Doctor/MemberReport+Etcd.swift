import Glibc
import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletMemberCore
import MartletPrimitives

/// The report of a member without a console, from etcd's API and metrics.
extension MemberReport {
    static let syncsMetric = "etcd_disk_wal_fsync_duration_seconds"

    init(_ status: Etcdserverpb_StatusResponse) {
        self.init()
        version = status.version
        leader = status.leader == 0 ? "" : status.leader.hex()
        term = Int(clamping: status.raftTerm)
        commitIndex = Int(clamping: status.raftIndex)
        appliedIndex = Int(clamping: status.raftAppliedIndex)
        store.revision = Int(max(0, status.header.revision))
        store.fileBytes = Int(max(0, status.dbSize))
        store.fileInUseBytes = Int(max(0, status.dbSizeInUse))
        store.usedBytes = store.fileBytes
        store.quotaBytes = Int(max(0, status.dbSizeQuota))

        let stalls: [Stall] = Stall.among(status.errors)
        disk.hasUntimedStall = stalls.contains(where: \.isOfDisk)
        isCommitStalled = stalls.contains(.commits) && status.leader == status.header.memberID

        // Every member lists the alarms of all members, as `memberID:N alarm:NAME `.
        for words in status.errors.map({ $0.split(separator: " ") }) {
            guard let last = words.last, last.hasPrefix("alarm:") else { continue }
            let member = UInt64(words[0].dropFirst("memberID:".count)) ?? 0
            alarms.append(AlarmReport(member: member.hex(), kind: String(last.dropFirst("alarm:".count))))
        }
    }

    /// Adds the figures of `/metrics`. Its percentiles cover the time since the member's start.
    mutating func add(metrics response: HTTPClient.Response) {
        let page = response.text
        let lines = page.split(separator: "\n")
        func value(_ name: String) -> Int? {
            let line = lines.first { $0.hasPrefix(name + " ") }
            return line.flatMap { Double($0.dropFirst(name.count + 1)) }.flatMap { Int(exactly: abs($0).rounded()) }
        }

        startTime = Double(value("process_start_time_seconds") ?? 0)
        time = Self.date(of: response) ?? 0
        store.keys = value("etcd_debugging_mvcc_keys_total") ?? 0
        store.compactRevision = value("etcd_debugging_mvcc_compact_revision") ?? store.revision
        store.compactionTime = value("etcd_debugging_mvcc_db_compaction_last").map(Double.init) ?? time
        // Each revision has made at least one version.
        store.oldVersions = max(0, max(0, store.revision - max(1, store.compactRevision)) - store.keys)
        store.usedBytes = value("martlet_live_bytes") ?? store.usedBytes
        store.quotaBytes = value("etcd_server_quota_backend_bytes") ?? store.quotaBytes
        flags = [FlagReport(name: "quota-backend-bytes", value: "\(store.quotaBytes)")]
        watchers = value("etcd_debugging_mvcc_watcher_total") ?? 0
        slowWatchers = value("etcd_debugging_mvcc_slow_watcher_total") ?? 0
        pendingRevisions = value("etcd_debugging_mvcc_pending_events_total") ?? 0

        let commitsMetric = "etcd_disk_backend_commit_duration_seconds"
        disk.recentSyncs = value(Self.syncsMetric + "_count") ?? 0
        disk.syncP99Seconds = LatencyHistogram(Self.syncsMetric, in: page)?.quantile(0.99)
        disk.recentCommits = value(commitsMetric + "_count") ?? 0
        disk.commitP99Seconds = LatencyHistogram(commitsMetric, in: page)?.quantile(0.99)
    }

    /// The time of a header such as `Date: Sun, 06 Nov 1994 08:49:37 GMT`.
    private static func date(of response: HTTPClient.Response) -> Double? {
        let words = response.headers.first { $0.name == "date" }?.value.split { $0 == " " || $0 == ":" } ?? []
        let numbers = words.compactMap { UInt16($0).map(Int32.init) }
        let months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")
        guard numbers.count == 5, let month = months.firstIndex(of: words[2]) else { return nil }

        var parts = tm()
        parts.tm_mday = numbers[0]
        parts.tm_mon = Int32(month)
        parts.tm_year = numbers[1] - 1900
        parts.tm_hour = numbers[2]
        parts.tm_min = numbers[3]
        parts.tm_sec = numbers[4]
        return Double(timegm(&parts))
    }
}
