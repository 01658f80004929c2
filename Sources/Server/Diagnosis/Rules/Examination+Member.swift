import MartletPrimitives

/// The rules for one member and its host.
extension Examination {
    mutating func checkDiskSpace(_ member: ObservedMember, _ disk: DiskReport) {
        guard disk.isFull || (disk.freeBytes ?? .max) < Limits.freeBytes else { return }

        let state = disk.isFull ? "is full" : "has only \(Wording.bytes(disk.freeBytes ?? 0)) free"
        let store = member.report?.store ?? StoreReport()
        var remedy =
            "Enlarge the disk or delete other files: the store's file takes \(Wording.bytes(store.fileBytes)). On the "
            + "member's host, this shows the disks:"
        var command = "df -h"

        // The store is worth shrinking only if that doubles the free space.
        let worthwhileBytes = max(disk.freeBytes ?? 0, 8 << 20)
        let defragmentation = "martletctl defrag --cluster"
        if store.fileBytes &- store.fileInUseBytes > worthwhileBytes {
            remedy = "Enlarge the disk or delete other files. This returns the store's free pages at once:"
            command = defragmentation
        }

        // Pages that hold history are not free, so a defragmentation alone returns none of them.
        if !member.isStoreOnly, store.historyBytes > max(store.usedBytes / 4, worthwhileBytes) {
            remedy =
                "Enlarge the disk, delete other files, or compact: the history takes "
                + "\(Wording.bytes(store.historyBytes)). " + Self.compaction
            command = "martletctl compaction --physical \(store.revision) && " + defragmentation
        }

        add(
            disk.isFull ? .critical : .warning, .diskSpace, "The disk of \(member.title) \(state).",
            why: member.isStoreOnly
                ? "With a full disk it stores no new writes, so the cluster would stop if a server failed."
                : "A member with a full disk refuses writes that grow the store.",
            remedy: remedy, command: command)
    }

    mutating func checkDiskSpeed(_ member: ObservedMember, _ report: MemberReport) {
        let disk = report.disk
        guard !disk.isStalled else { return }

        var remedy =
            "Give the write-ahead log a disk of its own with --wal-dir, or give the running member priority on the "
            + "disk:"
        var command = "ionice -c2 -n0 -p $(ls /proc/$(pidof -s \(service))/task)"

        let faster = cluster.members.first {
            !$0.isLearner && !$0.isStoreOnly && $0.id != member.id && $0.report?.disk.isSlow == false
        }
        if report.leader == member.id, let faster {
            remedy = "Give the write-ahead log a faster disk with --wal-dir. Until then, let \(faster.title) lead:"
            command = "martletctl move-leader \(faster.id)"
        }

        func slow(_ operations: String, _ seconds: Double?, _ limit: Double) -> String {
            "The disk of \(member.title) is slow: \(operations) take \(Wording.duration(seconds ?? 0)) (p99), "
                + "and etcd's limit is \(Wording.duration(limit))."
        }

        if disk.isSlow {
            add(
                member.isStoreOnly ? .note : .warning, .slowDisk,
                slow("syncs", disk.syncP99Seconds, Limits.syncSeconds),
                why: member.isStoreOnly
                    ? "Writes wait for this member only while a server is down."
                    : "Every write waits for the syncs of a majority.", remedy: remedy, command: command)
        } else if disk.recentCommits >= DiskReport.operationsMin, (disk.commitP99Seconds ?? 0) > Limits.commitSeconds {
            add(
                isEtcd ? .warning : .note, .slowDisk, slow("commits", disk.commitP99Seconds, Limits.commitSeconds),
                why: "Writes wait when the store falls too far behind the log.", remedy: remedy, command: command)
        }
    }

    /// Adds a finding for each certificate that has expired or expires soon.
    ///
    /// - Parameter now: The time on the owner's clock, in seconds since 1970.
    package mutating func checkCertificates(_ certificates: [CertificateReport], of owner: String, now: Double) {
        for certificate in certificates {
            let secondsLeft = Double(certificate.endTime) - now
            guard secondsLeft < Limits.certificateWarningSeconds else { continue }
            let expiry =
                secondsLeft > 0
                ? "expires in \(Wording.duration(secondsLeft))" : "expired \(Wording.duration(-secondsLeft)) ago"

            var remedy =
                "Renew it with kubeadm certs renew, or as below, where CA_FOLDER contains the CA, FOLDER contains the "
                + "certificates, and HOST stands for all names and addresses of their host. Members load new files "
                + "without a restart:"
            var command = "martlet-certificates --ca CA_FOLDER FOLDER HOST"
            if hasOwnAuthority {
                remedy = "A voter renews its certificates itself, and a learner cannot. Read the reason on its host:"
                command = "journalctl -u \(service) -n 100"
            } else if certificate.flag.hasSuffix("ca-file") {
                remedy =
                    "Create a new CA in NEW_CA_FOLDER, and certificates in NEW_FOLDER for the names and addresses of a "
                    + "host (HOST). Append the new ca.crt to this flag's file on all hosts, and only then install "
                    + "the certificates:"
                command = "martlet-certificates --ca NEW_CA_FOLDER NEW_FOLDER HOST"
            } else if certificate.flag.hasSuffix("auto-tls") {
                remedy =
                    "Let the member create a new certificate. Run this on its host, with its data "
                    + "directory as DATA_DIR:"
                command = "rm -r DATA_DIR/fixtures && systemctl restart \(service)"
            }

            add(
                secondsLeft < Limits.certificateCriticalSeconds ? .critical : .warning, .certificateEnds,
                "The certificate of \(owner) (--\(certificate.flag)) \(expiry).",
                why: "New connections fail with an expired certificate.", remedy: remedy, command: command)
        }
    }

    mutating func checkRecovery(_ member: ObservedMember, _ report: MemberReport) {
        guard report.isRecovering else { return }

        let hasLeader = !report.leader.isEmpty
        let state =
            hasLeader
            ? "has recovered \(report.appliedIndex) of \(cluster.newest?.appliedIndex ?? 0) entries"
            : "waits for a majority of other members"
        add(
            hasLeader ? .warning : .critical, .recovering, "\(member.title) has lost its log, and \(state).",
            why: "It does not vote until a majority of other members has brought it up to date.",
            remedy: hasLeader
                ? "It recovers by itself. Look for disk errors on its host:"
                : "Start the other members. If they are permanently lost, run this on the recovering member's host, "
                    + "with its data directory (/var/lib/martlet with the package) as DATA_DIR. That discards the "
                    + "writes that only the others had:",
            command: hasLeader ? "journalctl -k -n 100" : "martletctl member accept-data-loss --data-dir DATA_DIR")
    }

    mutating func checkWatches(_ member: ObservedMember, _ report: MemberReport) {
        let lag = report.pendingRevisions / max(1, report.slowWatchers)
        // etcd does not tell how far its slow watchers are behind.
        guard report.slowWatchers > 0, isEtcd || lag >= Limits.watchLagRevisions else { return }
        add(
            .warning, .watchesLag,
            "Watches lag on \(member.title): \(report.slowWatchers) of \(report.watchers)"
                + (isEtcd ? "." : ", by \(lag) revisions on average."),
            why: "Their clients act on old data, and must list everything again after the next compaction.",
            remedy: "Restart the client that does not read, or give it more CPU. This lists the connected clients:",
            command: "ss -tnp | grep \(service)")
    }

    private mutating func checkBackupLag(_ member: ObservedMember, _ report: MemberReport) {
        let lag = Double(report.backupLagSeconds)
        guard lag > 3 * report.backupChangesIntervalSeconds + 10 else { return }
        add(
            .warning, .backupLags, "The continuous backup of \(member.title) is \(Wording.duration(lag)) behind.",
            why: "A restore loses the writes of that time.",
            remedy: "The member's log names the cause. Until you have fixed it, save backups by hand:",
            command: "martletctl snapshot save backup.snapshot")
    }

    mutating func checkBackups(_ member: ObservedMember, _ report: MemberReport) {
        checkBackupLag(member, report)

        let interval = Double(report.backupIntervalSeconds)
        let age = report.time - report.backupTime
        let wasBackupDue = report.backupFailures > 0 || report.runningSeconds > 2 * interval
        // A machine that sleeps writes nothing, and its schedule stands still.
        let awakeAge = min(age, report.backups.awakeSeconds ?? age)
        guard interval > 0, awakeAge > 2 * interval, wasBackupDue else { return }

        // With continuous backups, only the lag tells what a restore loses.
        let isContinuous = report.backupChangesIntervalSeconds > 0
        let problem: String
        if report.backupTime > 0 {
            problem =
                "The last \(isContinuous ? "snapshot" : "backup") of \(member.title) is \(Wording.duration(age)) old."
        } else if isContinuous {
            problem = "No snapshot of \(member.title) has succeeded since its start."
        } else {
            problem = "No scheduled backup of \(member.title) has succeeded."
        }

        add(
            .warning, .backupOverdue, problem,
            why: isContinuous
                ? "A restore needs a snapshot and every incremental file since, so those pile up."
                : "A restore loses all writes since the last backup.",
            remedy: "The member's log names the cause. Until you have fixed it, save backups by hand:",
            command: "martletctl snapshot save backup.snapshot")
    }
}

extension MemberReport {
    var runningSeconds: Double { uptimeSeconds ?? (time - startTime) }
}

extension DiskReport {
    fileprivate var isSlow: Bool {
        isStalled || (recentSyncs >= DiskReport.operationsMin && (syncP99Seconds ?? 0) > Limits.syncSeconds)
    }
}
