// Diagnosis contains the reports that describe a cluster, the scans that summarise a store, and the rules by which the
// console and `martletctl doctor` turn reports into findings.
//
// Owner thread: none for reports and rules, which are values. A scan belongs to the thread of its `StoreReader`.
//
// Invariants:
// - The rules do no I/O and read no clock, so the same input gives the same findings.
// - The names of rules and of JSON fields never change, because scripts and other releases read them.
// - A scan holds no lock and pins no revision between its steps.

/// Applies the rules to the reports of a cluster.
package struct Examination {
    let cluster: ClusterReport
    /// The contents of the store, if the caller has read them.
    let usage: UsageReport?
    /// True if the members run etcd, for which some remedies differ.
    let isEtcd: Bool
    /// True on a host that `martletctl setup` has configured. The advice can then use the host commands.
    package var isSetUp = false
    /// The IDs of the members that do not respond, although the k3s of their host does.
    package var silentBesideK3s: [String] = []
    private var found: [Finding] = []
    /// The member that new findings are attributed to. `about` sets it.
    private var subject: ObservedMember?

    package init(_ cluster: ClusterReport, usage: UsageReport? = nil, isEtcd: Bool = false) {
        self.cluster = cluster
        self.usage = usage
        self.isEtcd = isEtcd
    }

    /// The findings by severity, and then in the order of the checks.
    package var findings: [Finding] {
        Finding.Severity.allCases.flatMap { severity in found.filter { $0.severity == severity } }
    }

    @inline(never)
    package mutating func add(
        _ severity: Finding.Severity, _ rule: Rule, _ problem: String, why: String, remedy: String, command: String,
        ageSeconds: Double? = nil
    ) {
        let command: String = subject?.isContainer == true ? Self.inContainer(command) : command
        var finding = Finding(
            severity, rule, problem, why: why, remedy: remedy, command: command, member: subject?.title ?? "")
        finding.ageSeconds = ageSeconds
        found.append(finding)
    }

    /// Applies rules whose findings are about one member.
    mutating func about(_ member: ObservedMember?, _ rules: (inout Examination) -> Void) {
        let outer = subject
        subject = member
        rules(&self)
        subject = outer
    }

    /// Applies all rules for a running cluster.
    package mutating func checkCluster() {
        // A recovery comes first, because it can be why there is no leader.
        for member in cluster.members {
            if let report = member.report { about(member) { $0.checkRecovery(member, report) } }
        }

        checkDuplicates()
        about(cluster.members.first { $0.report?.isCommitStalled == true }) { $0.checkReplication() }
        about(silentMembers.first) { $0.checkQuorum() }
        about(brokenLinks.first { $0.to.responds }?.from) { $0.checkLinks() }
        checkData()
        checkWorkload()
        checkElections()
        checkClocks()
        checkFlags()
        checkAccess()
        checkCodeLock()

        for member in cluster.members {
            guard let report = member.report else { continue }
            about(member) { $0.checkMember(member, report) }
        }
    }

    private mutating func checkMember(_ member: ObservedMember, _ report: MemberReport) {
        checkCertificates(report.certificates, of: member.title, now: report.time)
        checkPeerPort(member, report)
        checkStart(member, report)
        checkLag(member, report)
        checkWatches(member, report)
        checkBackups(member, report)
        checkBackupLocation(member, report)
    }

    /// Applies the rules that also hold for a stopped member.
    package mutating func checkData() {
        guard let newest = cluster.newest else { return }
        checkCorruption(newest)
        checkQuota(newest)

        for member in cluster.members {
            guard let report = member.report else { continue }
            about(member) {
                $0.checkDiskSpace(member, report.disk)
                $0.checkStalls(member, report.disk)
                $0.checkDiskSpeed(member, report)
            }
        }

        checkCompaction(newest)
        checkLeases(newest.store)
    }

    /// The members that do not respond, servers first.
    var silentMembers: [ObservedMember] {
        let silent: [ObservedMember] = cluster.members.filter { !$0.responds }
        return silent.filter { !$0.isStoreOnly } + silent.filter(\.isStoreOnly)
    }

    /// The name of the systemd unit.
    var service: String { isEtcd ? "etcd" : "martlet" }
}

/// The limits of the rules. `Rule.summary` names them.
enum Limits {
    /// etcd's limits for the 99th percentiles of its log's syncs and of its store's commits.
    static let syncSeconds = 0.010
    static let commitSeconds = 0.025
    static let stallSeconds = 5.0
    static let freeBytes = 500_000_000
    /// The tolerated clock difference between members. etcd warns at the same threshold.
    static let clockSeconds = 1.0
    static let quotaWarningShare = 0.8
    static let quotaCriticalShare = 0.95
    static let certificateWarningSeconds = 30 * 86400.0
    static let certificateCriticalSeconds = 7 * 86400.0
    static let leaderChanges = 4
    static let lagEntries = 5000.0
    static let watchLagRevisions = 1000
    static let emptyLeases = 1000
    static let leases = 100_000
    static let oldVersions = 10_000
    static let compactionSeconds = 3600.0
    static let wearBytesPerDay = 10e9
    /// What each object adds to the limit of its resource. It is twice the cost of a node's Lease.
    static let objectWearBytesPerDay = 100e6
    static let growthDays = 7.0
    /// A first scan or import looks like a leak until it ends. So growth counts only from this share of the room left.
    static let growthShare = 0.05
}
