/// The figures of one member. Times are seconds since 1970 on its clock. Nil stands for an unknown figure.
package struct MemberReport: Report {
    package var version = ""
    package var time = 0.0
    package var startTime = 0.0
    /// The time since the start, which a jump of the clock does not change. etcd and Martlet 0.5.0 do not report it.
    package var uptimeSeconds: Double?
    /// The leader's ID; empty without a leader.
    package var leader = ""
    /// True while the member does not vote, because it has lost its log.
    package var isRecovering = false
    /// True if the entries that this member sends as the leader reach no majority, although its heartbeats do.
    package var isCommitStalled = false
    /// True if the kernel has refused to lock the server's code in memory.
    package var isCodeLockRefused = false
    package var start = StartReport()
    package var term = 0
    package var commitIndex = 0
    package var appliedIndex = 0
    /// The number of leader changes in the last 15 minutes.
    package var recentLeaderChanges = 0
    package var writesPerSecond = 0.0
    package var alarms: [AlarmReport] = []
    package var store = StoreReport()
    package var disk = DiskReport()
    package var watchers = 0
    package var slowWatchers = 0
    /// The sum of the revisions that slow watchers have not been sent.
    package var pendingRevisions = 0
    /// The interval of scheduled backups; 0 if they are off.
    package var backupIntervalSeconds = 0
    /// The time of the last successful backup; 0 before the first.
    package var backupTime = 0.0
    package var backupFailures = 0
    /// The interval of continuous backups; 0 unless this member is the one that uploads the changes.
    package var backupChangesIntervalSeconds = 0.0
    /// The age of the oldest change that the continuous backup lacks.
    package var backupLagSeconds = 0
    package var backups = BackupReport()
    package var certificates: [CertificateReport] = []
    package var access = AccessReport()
    /// The name of a `PeerPortGap`; empty if there is none.
    package var peerPortGap = ""
    /// The flags that should be equal on all members.
    package var flags: [FlagReport] = []
    /// The clients that wrote the most bytes to this member in the last five minutes. Only administrators see them.
    package var writers: [WriterReport] = []
    /// A workload that wears the disk, and one that fills the store. Only administrators see the keys that they name.
    package var wear: WorkloadReport?
    package var growth: WorkloadReport?
    /// Names the clients whose unread responses keep compacted history in the store.
    package var lateReaders: [String] = []
    /// The peers to which this member has no connection.
    package var peerFailures: [PeerFailure] = []
    /// The IDs of the peers that are receiving a backlog or a snapshot from this member.
    package var peersCatchingUp: [String] = []
    package var peerRepairs: [PeerRepair] = []

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("version", &version)
        field("time", &time)
        field("startTime", &startTime)
        field("uptimeSeconds", &uptimeSeconds)
        field("leader", &leader)
        field("isRecovering", &isRecovering)
        field("isCommitStalled", &isCommitStalled)
        field("isCodeLockRefused", &isCodeLockRefused)
        field("start", &start)
        field("term", &term)
        field("commitIndex", &commitIndex)
        field("appliedIndex", &appliedIndex)
        field("recentLeaderChanges", &recentLeaderChanges)
        field("writesPerSecond", &writesPerSecond)
        field("alarms", &alarms)
        field("store", &store)
        field("disk", &disk)
        field("watchers", &watchers)
        field("slowWatchers", &slowWatchers)
        field("pendingRevisions", &pendingRevisions)
        field("backupIntervalSeconds", &backupIntervalSeconds)
        field("backupTime", &backupTime)
        field("backupFailures", &backupFailures)
        field("backupChangesIntervalSeconds", &backupChangesIntervalSeconds)
        field("backupLagSeconds", &backupLagSeconds)
        field("backups", &backups)
        field("certificates", &certificates)
        field("access", &access)
        field("peerPortGap", &peerPortGap)
        field("flags", &flags)
        field("writers", &writers)
        field("wear", &wear)
        field("growth", &growth)
        field("lateReaders", &lateReaders)
        field("peerFailures", &peerFailures)
        field("peersCatchingUp", &peersCatchingUp)
        field("peerRepairs", &peerRepairs)
    }
}

/// The size of a member's store.
package struct StoreReport: Report {
    package var revision = 0
    package var compactRevision = 0
    /// The time at which this process last finished a compaction; 0 before the first.
    package var compactionTime = 0.0
    /// True while the history before `compactRevision` still takes space.
    package var isSweeping = false
    package var keys = 0
    /// Overwritten and deleted versions, which a compaction removes.
    package var oldVersions = 0
    package var historyBytes = 0
    /// The bytes that count against the quota.
    package var usedBytes = 0
    /// 0 without a quota.
    package var quotaBytes = 0
    package var fileBytes = 0
    package var fileInUseBytes = 0
    package var leases = 0
    package var leasedKeys: Int?

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("revision", &revision)
        field("compactRevision", &compactRevision)
        field("compactionTime", &compactionTime)
        field("isSweeping", &isSweeping)
        field("keys", &keys)
        field("oldVersions", &oldVersions)
        field("historyBytes", &historyBytes)
        field("usedBytes", &usedBytes)
        field("quotaBytes", &quotaBytes)
        field("fileBytes", &fileBytes)
        field("fileInUseBytes", &fileInUseBytes)
        field("leases", &leases)
        field("leasedKeys", &leasedKeys)
    }
}

/// The state of a member's disks. Percentiles cover the last five minutes.
package struct DiskReport: Report {
    package var freeBytes: Int?
    package var isFull = false
    /// The age of the log's pending disk operation, or of a stalled operation of the store.
    package var busySeconds = 0.0
    /// True if a member without a console names a stall in its status, which tells no age. It is not printed.
    package var hasUntimedStall = false
    /// The number of long stalls that have ended, and the length of the longest. See `StallHistory`.
    package var recentStalls = 0
    package var longestStallSeconds = 0.0
    package var recentSyncs = 0
    package var syncP99Seconds: Double?
    package var recentCommits = 0
    package var commitP99Seconds: Double?
    /// Syncs since the start, in buckets whose bounds double from `firstBoundSeconds` on.
    package var syncCounts: [Int] = []

    package init() {}

    package static let firstBoundSeconds = 0.001
    /// The minimum number of operations for a meaningful percentile.
    package static let operationsMin = 20

    package mutating func list(_ field: inout ReportFields) {
        field("freeBytes", &freeBytes)
        field("isFull", &isFull)
        field("busySeconds", &busySeconds)
        field("recentStalls", &recentStalls)
        field("longestStallSeconds", &longestStallSeconds)
        field("recentSyncs", &recentSyncs)
        field("syncP99Seconds", &syncP99Seconds)
        field("recentCommits", &recentCommits)
        field("commitP99Seconds", &commitP99Seconds)
        field("syncCounts", &syncCounts)
    }
}

/// An active alarm, and the ID of the member that it names.
package struct AlarmReport: Report {
    package var member = ""
    package var kind = ""

    package init() {}

    package init(member: String, kind: String) {
        self.member = member
        self.kind = kind
    }

    package mutating func list(_ field: inout ReportFields) {
        field("member", &member)
        field("kind", &kind)
    }
}

/// The expiry time of a certificate, and the flag that names its file.
package struct CertificateReport: Report {
    package var flag = ""
    package var endTime = 0

    package init() {}

    package init(flag: String, endTime: Int) {
        self.flag = flag
        self.endTime = endTime
    }

    package mutating func list(_ field: inout ReportFields) {
        field("flag", &flag)
        field("endTime", &endTime)
    }
}

/// A flag and its effective value.
package struct FlagReport: Report {
    package var name = ""
    package var value = ""

    package init() {}

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    package mutating func list(_ field: inout ReportFields) {
        field("name", &name)
        field("value", &value)
    }
}

/// The write requests of one user from one host.
package struct WriterReport: Report {
    package var address = ""
    package var user = ""
    package var calls = 0
    package var bytes = 0

    package init() {}

    package init(address: String, user: String, calls: Int, bytes: Int) {
        self.address = address
        self.user = user
        self.calls = calls
        self.bytes = bytes
    }

    package mutating func list(_ field: inout ReportFields) {
        field("address", &address)
        field("user", &user)
        field("calls", &calls)
        field("bytes", &bytes)
    }
}
