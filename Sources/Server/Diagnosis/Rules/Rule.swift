/// The rules of the console and of `martletctl doctor`. Scripts rely on their names, so a name never changes.
///
/// `RuleTests` generates docs/reference/doctor-rules.md from the cases and their descriptions.
package enum Rule: String, CaseIterable, Sendable {
    // Any cluster
    case entriesStall = "entries-stall"
    case unreachable
    case quorumLost = "quorum-lost"
    case noLeader = "no-leader"
    case quorumAtRisk = "quorum-at-risk"
    case memberDown = "member-down"
    case catchingUp = "catching-up"
    case peersApart = "peers-apart"
    case endpointUnreachable = "endpoint-unreachable"
    case clustersDiffer = "clusters-differ"
    case corrupt
    case damagedStore = "damaged-store"
    case damagedLog = "damaged-log"
    case memberRemoved = "member-removed"
    case displaced
    case superseded
    case outgrown
    case unusableCatalog = "unusable-catalog"
    case quota
    case storeGrows = "store-grows"
    case heavyWrites = "heavy-writes"
    case diskSpace = "disk-space"
    case diskStalled = "disk-stalled"
    case repeatedStalls = "repeated-stalls"
    case slowDisk = "slow-disk"
    case codeNotLocked = "code-not-locked"
    case noCompaction = "no-compaction"
    case leasesPileUp = "leases-pile-up"
    case frequentElections = "frequent-elections"
    case clocksApart = "clocks-apart"
    case flagsDiffer = "flags-differ"
    case versionsDiffer = "versions-differ"
    case certificateEnds = "certificate-ends"
    case clientCertificateEnds = "client-certificate-ends"
    case renewalFails = "renewal-fails"
    case peerURLDead = "peer-url-dead"
    case clientURLDead = "client-url-dead"
    case memberApart = "member-apart"
    case learnerWaits = "learner-waits"
    case peerPortOpen = "peer-port-open"
    case repairing
    case recovering
    case emptyDisk = "empty-disk"
    case duplicateMember = "duplicate-member"
    case clusterSplit = "cluster-split"
    case strangerDials = "stranger-dials"
    case forceIgnored = "force-ignored"
    case memberLags = "member-lags"
    case watchesLag = "watches-lag"
    case backupOverdue = "backup-overdue"
    case backupLags = "backup-lags"
    case backupWithheld = "backup-withheld"
    case backupLocationFull = "backup-place-full"
    case backupThinned = "backup-thinned"
    case backupForked = "backup-forked"
    case backupOtherHistory = "backup-other-history"
    case volatileStoreDown = "volatile-store-down"
    case volatileStoreFails = "volatile-store-fails"
    case volatileStoreGrows = "volatile-store-grows"
    case volatileStoreShared = "volatile-store-shared"
    case volatileMarkLeft = "volatile-mark-left"
    case undecodableObject = "undecodable-object"

    // A store under an API server
    case noBackup = "no-backup"
    case openPort = "open-port"
    case notEnabled = "not-enabled"
    case k3sElsewhere = "k3s-elsewhere"

    // A host that the host commands manage
    case backupEdited = "backup-edited"
    case backupOnOwnDisk = "backup-on-card"
    case backupSplit = "backup-split"
    case unfinished
    case addressLost = "address-lost"
    case k3sDown = "k3s-down"
    case electionsOff = "elections-off"
    case restoreBlocked = "restore-blocked"
    case recoveryFileStale = "recovery-file-stale"
    case electionTimers = "election-timers"
    case k3sSettingsDiffer = "k3s-settings-differ"
    case k3sSettingsChanged = "k3s-settings-changed"
    case k3sVersionsDiffer = "k3s-versions-differ"
    case k3sTokenStale = "k3s-token-stale"
    case serverRecordIncomplete = "server-record-incomplete"
    case metricsPort = "metrics-port"

    /// Where a rule applies.
    package enum Scope: CaseIterable, Sendable {
        case cluster, kubernetes, host
    }

    package var scope: Scope {
        switch self {
        case .noBackup, .openPort, .notEnabled, .k3sElsewhere: .kubernetes
        case .backupEdited, .backupOnOwnDisk, .backupSplit, .unfinished, .addressLost, .k3sDown, .restoreBlocked,
            .recoveryFileStale, .electionTimers, .k3sSettingsDiffer, .k3sSettingsChanged, .serverRecordIncomplete,
            .metricsPort:
            .host
        case .electionsOff, .k3sVersionsDiffer, .k3sTokenStale: .host
        default: .cluster
        }
    }

    /// When the rule gives a finding, in Markdown.
    package var summary: String {
        switch self {
        case .entriesStall:
            "A leader has committed nothing for 5 s although a majority responds to it, as with [a wrong "
                + "MTU](../operating/sizing.md#a-wrong-mtu)."
        case .unreachable: "No endpoint responds, or this host has no store."
        case .quorumLost: "No majority of the voting members responds and has a working disk."
        case .noLeader: "The cluster has no leader."
        case .quorumAtRisk: "One more failure would stop writes, as in every cluster of two voters."
        case .memberDown: "A member does not respond."
        case .catchingUp: "A member gives no report, because it is still receiving the writes that it has missed."
        case .peersApart: "Two members run, but one cannot connect to the other."
        case .endpointUnreachable: "An endpoint of `--endpoints` accepts no connection from this host."
        case .clustersDiffer:
            "Two of the endpoints belong to different clusters, as after a restore while the old members still run."
        case .corrupt: "The alarm CORRUPT is on."
        case .damagedStore: "A stopped member's store is damaged."
        case .damagedLog: "A stopped member's log cannot be used."
        case .memberRemoved: "A stopped member was removed from its cluster."
        case .displaced:
            "A stopped member has bootstrapped a new cluster, although an existing cluster still lists it."
        case .superseded: "A stopped member's cluster was restored on another host."
        case .outgrown: "A stopped member's files are an old disk image from before it had peers."
        case .unusableCatalog:
            "The [catalog](../internals/storage.md#catalog) of a stopped member is damaged or stale. Its start "
                + "reads all records."
        case .quota:
            "The store uses 80 % of its quota; critical from 95 %, or when writes are refused. It names a reader that "
                + "holds compacted history."
        case .storeGrows:
            "For over an hour, the data has grown at a rate that fills the quota within seven days, and by a "
                + "twentieth of the room that is left. It names "
                + "[the cause](../operating/full-store.md#a-client-loops-or-leaks)."
        case .heavyWrites:
            "For over an hour of the last four, one object has cost 10 GB of disk writes a day, or one resource 10 GB "
                + "plus 0.1 GB for each of its objects. It names "
                + "[the cause](../operating/full-store.md#a-client-loops-or-leaks)."
        case .diskSpace:
            "Less than 500 MB are free. On a k3s host, also a disk that is within 5 % or 5 GB, whichever is less, of "
                + "[the kubelet's limit](../operating/full-store.md#other-files-fill-the-disk); critical below it."
        case .diskStalled:
            "A disk operation of the log has taken 5 s, a read that writes wait for 10 s, or a commit of the store a "
                + "minute."
        case .repeatedStalls:
            "A member's disk has stalled for 7 s or more at least twice. The finding ends after a day without such a "
                + "stall, or when the member restarts."
        case .slowDisk:
            "In the last five minutes, more than one sync in a hundred took over 10 ms. The same for commits of "
                + "the store and 25 ms is only a note. These are etcd's limits."
        case .codeNotLocked:
            "A note: a member with peers is not allowed to [lock its code in "
                + "memory](../operating/disks.md#keep-the-code-in-memory)."
        case .noCompaction:
            "The store was never compacted, or not for an hour, and `--auto-compaction-retention` is off. Its "
                + "old versions take half the quota, or number at least 10,000 and as many as its keys."
        case .leasesPileUp:
            "100,000 leases exist, or the leases without a key number at least 1,000 and half of all."
        case .frequentElections: "The leader changed four times in 15 minutes."
        case .clocksApart: "Two clocks differ by more than 1 s and the error of the measurement."
        case .flagsDiffer:
            "Members differ in quota, timeouts, limits, compaction, authentication or backup flags. Of a store-only "
                + "member, only the quota and the timeouts count."
        case .versionsDiffer: "A note: the members run different versions."
        case .certificateEnds: "A certificate expires within 30 days; critical within 7."
        case .clientCertificateEnds:
            "The same for the certificate that [a client has presented](../operating/cluster.md#renewal)."
        case .renewalFails:
            "A voter cannot renew its certificates, because [a "
                + "file](../internals/storage.md#keys-and-certificates) is damaged or cannot be written."
        case .peerURLDead:
            "A member's peer URL does not work, as after [a new address](../operating/cluster.md#a-new-address). It is "
                + "a note if a firewall in front of this host could explain it."
        case .clientURLDead: "The same for a member's client URL."
        case .memberApart: "A member responds, but has no data, or no leader while others have one."
        case .learnerWaits: "A member that joined with a token does not vote yet."
        case .peerPortOpen:
            "A client can [impersonate a member](../operating/security.md#the-peer-port), as the settings were at "
                + "the member's start."
        case .repairing:
            "A member [replaces its store](../operating/recovery.md#repair). Its own console then only says how "
                + "much has arrived."
        case .recovering:
            "A member has lost its log and [does not vote yet](../operating/recovery.md#a-lost-log)."
        case .emptyDisk:
            "A member that waits for its recovery has started on [an empty "
                + "disk](../operating/recovery.md#an-empty-data-directory)."
        case .duplicateMember:
            "A member that has moved was also started on [its old "
                + "machine](../operating/cluster.md#the-old-machine-comes-back)."
        case .clusterSplit:
            "Two members that descend from the same data serve as [two "
                + "clusters](../operating/recovery.md#two-clusters-from-the-same-data)."
        case .strangerDials:
            "A member of another cluster has connected to this member's peer URL in the last minute."
        case .forceIgnored:
            "`--force-new-cluster` was [left in the settings](../operating/recovery.md#force-a-new-cluster)."
        case .memberLags: "A member is 5,000 entries behind."
        case .watchesLag: "Slow watchers are 1,000 revisions behind."
        case .backupOverdue: "Two scheduled backups are missing. Time in which the machine slept does not count."
        case .backupLags:
            "The continuous backup is more than three intervals plus ten seconds behind."
        case .backupWithheld:
            "A member writes no backups, because it lacks the `--backup-recipient` of another."
        case .backupLocationFull:
            "The backup location is out of space, although the member has removed all backups that it need not keep."
        case .backupThinned:
            "A note: incremental files were removed early, because "
                + "[space ran out](../operating/backups.md#when-space-runs-out)."
        case .backupForked:
            "The backup location has [backups of another branch](backup-histories.md#clones-and-old-images) of "
                + "the member's history, with changes that the member lacks. It is critical for a member without "
                + "peers."
        case .backupOtherHistory:
            "The backup location has [backups of another history](../operating/backups.md#what-is-removed). It "
                + "is a warning if that history has stopped writing, and the member started empty or has a lower "
                + "revision."
        case .volatileStoreDown:
            "The volatile store, which keeps Leases in memory, does not respond. Only a doctor on its host can "
                + "ask it."
        case .volatileStoreFails: "The volatile store has an alarm."
        case .volatileStoreShared:
            "Leases are in memory, but the cluster has several members or ready servers, or an API server keeps "
                + "its Leases in the durable store."
        case .volatileStoreGrows: "The same as `store-grows`, for the volatile store."
        case .volatileMarkLeft:
            "A note: the store has the mark of a volatile store that is not in use, as after a restore."
        case .undecodableObject:
            "An API server uses `/registry`, and a value there is not an object, is damaged, or has a common field of "
                + "the wrong type. The doctor reads up to 128 MiB of a running cluster, and cannot inspect encrypted "
                + "values. It lists values in a format that it does not know, such as compressed ones, as not checked."
        case .noBackup: "No member has `--backup-to`, and `martlet-backup.timer` is off."
        case .openPort: "A TCP port gives access to the keys without a certificate or a password."
        case .notEnabled:
            "The service does not start at boot. It needs a doctor on the member's host."
        case .k3sElsewhere:
            "The settings or the unit of this host's k3s name another datastore, or none."
        case .backupEdited:
            "The backup location or key was changed by hand, so the recovery file does not lead to them."
        case .backupOnOwnDisk:
            "The disk of the backups is not mounted, or a restore has sent them to the host's own disk."
        case .backupSplit:
            "The members share no backup location, so each host has only a part of the backups."
        case .unfinished: "A command has not finished. The finding names the command that finishes it."
        case .addressLost:
            "This host does not have the address in its member's settings. It has "
                + "[moved](../operating/cluster.md#a-new-address), or its disk is a copy."
        case .electionsOff: "One of several servers has `leader-elect=false`, so two controllers act at once."
        case .k3sDown:
            "k3s is enabled, but is stopped, has been starting for five minutes, or keeps exiting."
        case .restoreBlocked: "A setting would make `martletctl restore` refuse."
        case .recoveryFileStale:
            "Neither the saved server settings nor the recovery file contains the token of k3s' data."
        case .electionTimers:
            "A note: several servers have Kubernetes' own [election timers](../operating/k3s-settings.md#election-timers), "
                + "and nobody has chosen them. It is a warning if a change of the timers is unfinished, or if two "
                + "servers could both lead."
        case .k3sSettingsDiffer:
            "[A setting that all servers share](../operating/k3s-settings.md#what-the-backups-have) differs "
                + "between them."
        case .k3sSettingsChanged:
            "[A setting of k3s that the data depends on](../operating/k3s-upgrade.md#if-a-setting-has-changed), such "
                + "as encryption or a network, has disappeared or changed."
        case .k3sVersionsDiffer:
            "A note: the servers run different versions of k3s. It is a warning if they are more than one minor "
                + "version apart."
        case .k3sTokenStale: "This server's token no longer decrypts k3s' data, as after a rotation on another server."
        case .serverRecordIncomplete: "A note: a file of k3s is too large for the backups, or is a binary."
        case .metricsPort:
            "k3s has `etcd-expose-metrics`, but port 2381 could not be opened, or its address is outdated."
        }
    }
}
