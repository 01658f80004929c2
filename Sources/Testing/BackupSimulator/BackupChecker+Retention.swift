import MartletBackupCore
import MartletPrimitives

/// Checks that members remove only the backups that they may remove, and that they free space when they can.
extension BackupChecker {
    /// The order of a cluster's backups: those of its ended histories come first.
    private struct Position: Comparable {
        let rank: Int
        let index: LogIndex

        static func < (a: Position, b: Position) -> Bool { (a.rank, a.index) < (b.rank, b.index) }
    }

    /// The time that a member may take to make room: three attempts, and a new listing of a bucket.
    static func roomPatience(_ world: BackupSimulation) -> Int { world.options.isBucket ? 400_000 : 200_000 }

    /// Returns nil for a file of another branch, or of a history that this cluster has not ended.
    private func position(of name: BackupName, in cluster: SimulatedCluster) -> Position? {
        if name.history == cluster.history {
            return cluster.log.has(name.end.entry) ? Position(rank: 0, index: name.end.index) : nil
        }

        guard let rank = cluster.past.ends.firstIndex(where: { $0.history == name.history }) else { return nil }
        let log = cluster.past.ends[rank].log
        guard name.end.index > log.lastIndex || log.has(name.end.entry) else { return nil }
        return Position(rank: -1 - rank, index: name.end.index)
    }

    private func day(of name: BackupName) -> Int { name.end.seconds / 86_400 }

    /// Checks that the member may remove the file, given the files that it has seen. `told` has the retention rules
    /// that the other members had announced when the removal began.
    func checkRemoval(
        of stored: SimulatedLocation.Stored, by member: SimulatedMember, _ process: SimulatedProcess,
        told: [MemberID: RetentionRule]
    ) throws(BackupViolation) {
        let name = stored.name
        let cluster = member.cluster
        func violation(_ reason: String) -> BackupViolation {
            BackupViolation(checker: "removal", message: "\(member.title) removes \(name.text), \(reason)")
        }

        guard let own = position(of: name, in: cluster) else {
            throw violation("which belongs to another branch, or to a history that nobody has ended")
        }

        let others: [(name: BackupName, position: Position)] = process.seen.compactMap { other in
            guard other.kind == .snapshot, other != name, let otherPosition = position(of: other, in: cluster) else {
                return nil
            }
            return (other, otherPosition)
        }
        let later = others.filter { $0.position >= own }

        if let end = cluster.past.ends.first(where: { $0.history == name.history }) {
            if process.seen.contains(where: { $0.history == end.history && $0.end.index > end.last }) {
                throw violation("although that history has continued")
            }
            let isContained = cluster.past.contained[end.history]?.has(name.end.entry) ?? false
            if !isContained, !stored.isBad, !later.contains(where: { $0.name.history == end.history }) {
                throw violation("which has the newest state that a restore left out")
            }
        }

        if let disk = location.disk, (1..<process.schedule.rule.counts.newest).contains(later.count) {
            return try checkThinning(of: name, on: disk, by: member, process)
        }

        // When room is short, a later snapshot replaces incremental files, and the snapshots of the same process.
        let mayGiveWay = name.kind == .changes || process.written.contains(name.text)
        if process.isShortOfRoom, name.history == cluster.history, name.chain != nil, mayGiveWay, !later.isEmpty {
            return
        }

        let isOwn = name.history == cluster.history && name.member == member.id
        let otherRules = isOwn ? [] : cluster.members.compactMap { told[$0.id] }
        for rule in [process.schedule.rule] + otherRules {
            guard later.count >= rule.counts.newest else { throw violation("which a member's --backup-keep keeps") }

            let isTrustedSnapshot =
                name.kind == .snapshot && !world.options.hasWrongClocks && !stored.isBad
                && !process.unverified.contains(name.text)
            guard isTrustedSnapshot else { continue }

            let isFirstOfDay = !others.contains { $0.position <= own && day(of: $0.name) == day(of: name) }
            guard isFirstOfDay else { continue }

            let days = Set(later.map { day(of: $0.name) }).subtracting([day(of: name)])
            guard days.count >= rule.counts.daily else { throw violation("which a member's --backup-keep-daily keeps") }
        }
    }

    /// Checks that a write in the phase of the looping writer fits, and leaves the kubelet's limit free.
    func checkLoop(writing bytes: Int, by member: SimulatedMember) throws(BackupViolation) {
        let leftBytes = location.room.freeBytes - bytes
        guard world.isInLoopPhase, leftBytes < location.evictionBytes else { return }
        throw BackupViolation(
            checker: "loop",
            message: "\(member.title) leaves \(leftBytes) bytes free, and \(location.evictionBytes) are needed")
    }

    /// Checks that a member whose writes fail for lack of space does not keep needless files for too long.
    func checkRoom(for member: SimulatedMember, refusedSince: Int) throws(BackupViolation) {
        // On a shared disk, `checkResumption` applies.
        guard location.disk == nil else { return }

        let isHealthy = location.faults.isEmpty && member.cluster.connected.count == member.cluster.members.count
        guard isHealthy, world.now - max(refusedSince, world.disturbedAt) > Self.roomPatience(world) else { return }

        let needless = needlessBytes(for: member)
        guard location.usedBytes - needless + SimulatedLocation.snapshotBytes <= location.capacityBytes else { return }
        throw BackupViolation(
            checker: "room",
            message:
                "\(member.title) has found no space for \(world.now - refusedSince) ms, although \(needless) bytes "
                + "are needless, and \(location.usedBytes) of \(location.capacityBytes) are used")
    }

    /// The size of the files that the member must be able to remove. The files of a history that has forked, or has
    /// continued after its end, are not counted.
    private func needlessBytes(for member: SimulatedMember) -> Int {
        let cluster = member.cluster
        let rules = cluster.members.compactMap { $0.process?.schedule.rule }

        // The files are collected from the oldest history on. An ended history must keep its newest snapshot and what
        // follows it.
        var files: [SimulatedLocation.Stored] = []
        var pinned: [BackupName] = []
        for end in cluster.past.ends.reversed() + [.init(history: cluster.history, log: cluster.log, last: .zero)] {
            let all = location.files.filter { $0.name.history == end.history && !$0.file.isPart }
            guard all.allSatisfy({ end.log.has($0.name.end.entry) }) else { continue }
            let isOwn = end.history == cluster.history
            let own = all.filter { !isOwn || $0.name.member == nil || $0.name.member == member.id }
            files += own.sorted { BackupName.precedes($0.name, $1.name) }
            guard !isOwn else { continue }
            let newest = own.filter { $0.name.kind == .snapshot && !$0.isBad }.map(\.name.end.index).max() ?? .zero
            pinned += own.map(\.name).filter { $0.end.index >= newest }
        }

        // Files before the oldest snapshot that any rule keeps are needless, unless they are pinned.
        let snapshots = files.filter { $0.name.kind == .snapshot && !$0.isBad }.map(\.name)
        guard let count = rules.map(\.counts.newest).max(), snapshots.count > count,
            let oldest = position(of: snapshots[snapshots.count - count], in: cluster)
        else { return 0 }
        if rules.contains(where: { $0.counts.daily > 0 }) {
            pinned += snapshots.filter { name in snapshots.first { day(of: $0) == day(of: name) } == name }
        }

        // An idle clone's chain may have a later snapshot, but the newest changes restore only from their own chain.
        if let chain = files.last?.name.chain, let base = snapshots.last(where: { $0.chain == chain }) {
            pinned += files.map(\.name).filter { $0.chain == chain && $0.end.index >= base.end.index }
        }

        return files.filter { stored in
            !stored.isBad && !pinned.contains(stored.name)
                && (position(of: stored.name, in: cluster) ?? oldest) < oldest
        }.reduce(0) { $0 + $1.sizeBytes }
    }
}
