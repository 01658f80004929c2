import MartletPrimitives

/// The rules for the contents of the store, which all members share.
extension Examination {
    static let compaction = "This command removes the history permanently, and clients that lag must list again:"

    /// An intact member raises the alarm for itself if the majority has lost entries that it has committed.
    private static let saveFirst =
        "First stop the member, and save a copy of its data directory and its log: if the other members came back "
        + "from old disk images, it alone has the writes since then. "

    mutating func checkCorruption(_ newest: MemberReport) {
        let alarmedIDs = newest.alarms.filter { $0.kind == "CORRUPT" }.map(\.member)
        let voters = cluster.members.filter { !$0.isLearner }
        let hasSoundMajority = voters.count { $0.responds && !alarmedIDs.contains($0.id) } > voters.count / 2

        for id in alarmedIDs {
            let member = cluster.members.first { $0.id == id }
            var remedy =
                "Compare the members' hashes. If they are equal, run martletctl alarm disarm. This prints the hashes:"
            var command = "martletctl endpoint hashkv --cluster"
            if member?.isStoreOnly == true, hasSoundMajority {
                remedy = Self.saveFirst + "Then replace it with a command that this prints on a server:"
                command = "martletctl invite --store-only"
            } else if member != nil, hasSoundMajority, hasOwnAuthority {
                remedy =
                    Self.saveFirst
                    + "Then start it with an empty data directory, --join and the token that this prints:"
                command = "martletctl member replace \(id)"
            } else if member != nil, hasSoundMajority {
                remedy = Self.saveFirst + "Then remove it, and add it again with an empty data directory:"
                command = "martletctl member remove \(id)"
            } else if member != nil {
                remedy =
                    "Keep its data directory, because no majority of members without this alarm responds. If there is "
                    + "no such majority, restore a snapshot or a backup location (BACKUP) into an empty "
                    + "directory (NEW):"
                command = "martletctl snapshot restore BACKUP --data-dir NEW"
            }

            about(member) {
                $0.add(
                    .critical, .corrupt, "The alarm CORRUPT names \(member?.title ?? "no current member").",
                    why: "A member with this alarm may have different data than the majority, and refuses its clients.",
                    remedy: remedy, command: command)
            }
        }
    }

    mutating func checkQuota(_ newest: MemberReport) {
        // The member that is closest to its quota decides.
        var store = newest.store
        for member in cluster.members {
            if let other = member.report?.store, other.share > store.share { store = other }
        }

        // A full disk raises the same alarm, and has a rule of its own.
        let isRefusing =
            newest.alarms.contains { $0.kind == "NOSPACE" }
            && !cluster.members.contains { $0.report?.disk.isFull == true }
        guard isRefusing || store.share >= Limits.quotaWarningShare else { return }

        var remedy = "Raise --quota-backend-bytes, or delete keys and compact. This shows what uses the space:"
        var command = "martletctl du"
        if isEtcd {
            remedy = "Delete unneeded keys or raise --quota-backend-bytes. History takes space too. " + Self.compaction
            command =
                "martletctl compaction \(store.revision) && martletctl defrag --cluster && martletctl alarm disarm"
        } else if let (member, readers) = historyHolder {
            remedy =
                "The history is compacted, but \(member.title) keeps it for a response that \(readers) does not read. "
                + "The member cancels that request after a few minutes. To free the space at once, restart that "
                + "client. On the member's host, this lists the connections:"
            command = "ss -tnxp | grep -w \(service)"
        } else if store.historyBytes > store.usedBytes / 4 {
            remedy = "The history takes \(Wording.bytes(store.historyBytes)). " + Self.compaction
            command = "martletctl compaction \(store.revision)"
        }

        let size =
            store.quotaBytes > 0
            ? "\(Wording.percent(store.share)) of its quota of \(Wording.bytes(store.quotaBytes))"
            : Wording.bytes(store.usedBytes)
        add(
            isRefusing || store.share >= Limits.quotaCriticalShare ? .critical : .warning, .quota,
            "The store uses \(size)\(causes).",
            why: isRefusing
                ? "The alarm NOSPACE is on: writes that grow the store fail."
                : "Writes that grow the store fail when the quota is reached.",
            remedy: remedy, command: command)
    }

    /// A member that cannot remove compacted history, and the clients that keep it from doing so.
    private var historyHolder: (member: ObservedMember, readers: String)? {
        for member in cluster.members {
            guard let readers = member.report?.lateReaders, !readers.isEmpty else { continue }
            return (member, readers.joined(separator: " and "))
        }
        return nil
    }

    /// Names the largest prefix and the client that wrote most, as far as the caller may know them.
    private var causes: String {
        var text = ""
        if let row = usage?.rows.max(by: { $0.bytes &+ $0.historyBytes < $1.bytes &+ $1.historyBytes }) {
            text += "; \(row.prefix) holds \(Wording.bytes(row.bytes &+ row.historyBytes))"
        }
        if let writer = cluster.members.flatMap({ $0.report?.writers ?? [] }).max(by: { $0.bytes < $1.bytes }) {
            text += "; most recent writes came from \(writer.user.isEmpty ? "" : writer.user + " at ")\(writer.address)"
        }
        return text
    }

    mutating func checkCompaction(_ report: MemberReport) {
        let store = report.store
        let isAutomatic = report.flags.contains { $0.name == "auto-compaction-retention" && $0.value != "0" }
        let hasMuchHistory =
            store.oldVersions >= max(Limits.oldVersions, store.keys)
            || (store.quotaBytes > 0 && store.historyBytes > store.quotaBytes / 2)
        let age = min(report.time - store.compactionTime, report.runningSeconds)
        guard historyHolder == nil else { return }
        let isOverdue = store.compactRevision == 0 || age > Limits.compactionSeconds
        guard !isAutomatic, hasMuchHistory, isOverdue else { return }

        let when = store.compactRevision == 0 ? "was never compacted" : "was not compacted for \(Wording.duration(age))"
        add(
            .warning, .noCompaction,
            "The store \(when), and keeps \(isEtcd ? "at least " : "")\(store.oldVersions) old versions.",
            why: "Every write makes it grow, until the quota is reached.",
            remedy: "Set --auto-compaction-retention 5m unless an API server compacts the history. " + Self.compaction,
            command: "martletctl compaction \(store.revision)")
    }

    mutating func checkLeases(_ store: StoreReport) {
        // This is a lower bound of the leases without keys, because several keys can share a lease.
        let empty = store.leases - (store.leasedKeys ?? store.keys)
        guard empty >= max(Limits.emptyLeases, store.leases / 2) || store.leases >= Limits.leases else { return }
        add(
            .warning, .leasesPileUp,
            "\(store.leases) leases exist" + (empty > 0 ? ", and at least \(empty) of them have no key." : "."),
            why: "Each lease takes memory, and causes a write when it expires.",
            remedy: "Make the client reuse its leases. Find unused ones with lease list and lease timetolive --keys, "
                + "and revoke each by its ID:",
            command: "martletctl lease revoke LEASE_ID")
    }
}

extension StoreReport {
    /// The fraction of the quota that is used; 0 without a quota.
    fileprivate var share: Double { quotaBytes > 0 ? Double(usedBytes) / Double(quotaBytes) : 0 }
}
