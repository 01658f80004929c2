import MartletBackupCore
import MartletPrimitives

/// Judges the backups by the true logs and the files at the location. It uses none of production's decisions.
///
/// 1. `lag`: the location restores every write that is older than the reported lag.
/// 2. `removal`: nothing is removed that the remover could not prove superseded.
/// 3. `room`: a location does not stay full if it has room for what must be kept, and for one snapshot more.
/// 4. `loop`: the backups of a looping writer neither fill a directory, nor reach the kubelet's limit.
/// 5. `history`, `images` and `resume`: see `BackupChecker+Neighbour.swift`.
struct BackupChecker {
    /// The newest state that the location restores.
    struct Restorable {
        /// The last entry that can be restored; zero if there is none.
        var index = LogIndex.zero
        /// The earliest time in the name of a file that ends at `index`.
        var seconds = 0
    }

    /// Times in names and in side files are whole seconds, and the lag is rounded.
    private static let slackMilliseconds = 3000

    let world: BackupSimulation

    init(_ world: BackupSimulation) { self.world = world }

    var location: SimulatedLocation { world.location }

    func checkStep(of member: SimulatedMember, _ process: SimulatedProcess) throws(BackupViolation) {
        for cluster in world.running { try checkLag(of: cluster) }

        // A long lag is remembered, because the member must still report it if it restarts after this step.
        process.debt = nil
        let lag = lagMilliseconds(process)
        guard member.cluster.leader === member, lag > 3 * process.schedule.changesMilliseconds + 4000,
            let index = firstLostWrite(of: member, process)
        else { return }
        process.debt = SimulatedMember.Debt(since: world.now - lag, index: index)
    }

    /// Checks that a file of changes contains exactly the entries that its name states.
    func checkContents(_ batches: [ChangeBatch], _ name: BackupName, of member: SimulatedMember) throws(BackupViolation)
    {
        var next = name.first
        for entry in batches.flatMap(\.entries) {
            guard entry.index == next, member.cluster.log.has(EntryID(term: entry.term, index: next)) else { break }
            next = next.advanced(by: 1)
        }

        guard next == name.end.index.advanced(by: 1), name.history == member.cluster.history else {
            throw BackupViolation(checker: "contents", message: "\(name.text) does not have the entries that it names")
        }
    }

    /// Checks that every cluster has backed up all but its newest writes, after a time without faults and with enough
    /// space.
    func checkLiveness() throws(BackupViolation) {
        for cluster in world.running {
            guard let leader = cluster.leader, let process = leader.process else { continue }
            let usual = process.schedule.isContinuous ? 30_000 : leader.rule.intervalSeconds * 1000 + 30_000
            let oldest = firstLostWrite(of: leader, process).map { cluster.log[$0].time } ?? world.now
            // A clone may remove the files of an idle original again and again.
            guard !location.mayHideDamage(at: world.now - 30_000) else { continue }
            guard lagMilliseconds(process) < usual, world.now - oldest < usual else {
                throw BackupViolation(checker: "liveness", message: "the backups of \(leader.title) have not recovered")
            }
        }
    }

    // MARK: The lag

    /// Checks that the lag which the leader reports is at least the age of the oldest write that the location lacks.
    func checkLag(of cluster: SimulatedCluster) throws(BackupViolation) {
        guard let leader = cluster.leader, let process = leader.process, process.schedule.isContinuous,
            process.shownTerm == process.term
        else { return }

        let restorable = restorable(by: leader, process)
        if restorable.index == .zero { process.emptyAt = world.now }
        if let debt = leader.debt, restorable.index >= debt.index { leader.debt = nil }

        guard let index = firstLostWrite(of: leader, process) else { return }
        let lag = lagMilliseconds(process)
        func require(since: Int, _ reason: String) throws(BackupViolation) {
            let isExact = !world.options.hasWrongClocks
            let isUnderstated = lag == 0 || (isExact && world.now - lag > since + Self.slackMilliseconds)
            guard isUnderstated else { return }

            throw BackupViolation(
                checker: "lag",
                message: "\(leader.title) reports a lag of \(lag) ms, but the location lacks entry \(index), \(reason) "
                    + "\(world.now - since) ms ago")
        }

        guard !location.mayHideDamage(at: world.now) else { return }
        if let debt = leader.debt { try require(since: debt.since, "whose lag before the restart began") }
        // A leader that has not seen the location yet knows only that it lags.
        guard process.chainTerm == process.term else { return try require(since: world.now, "which it has looked for") }
        if lag > 0, location.mayHideExtent(at: world.now) { return }

        // A member can date the lag only from the times in the file names, or from what it has seen since it began to
        // serve.
        var known = restorable.seconds * 1000
        // The first snapshot may be a clone's, which the member finds only with its next listing.
        if let emptyAt = process.emptyAt, world.now <= emptyAt + location.reviewMilliseconds {
            known = restorable.index == .zero ? process.servingTime : max(known, process.servingTime)
        }
        try require(since: max(cluster.log[index].time, known), "which was written")
    }

    private func lagMilliseconds(_ process: SimulatedProcess) -> Int {
        process.status.lagSeconds(process.backlog, at: process.milliseconds(at: world.now)) * 1000
    }

    /// The first write that the member has applied and that the location cannot restore; nil if there is none.
    func firstLostWrite(of member: SimulatedMember, _ process: SimulatedProcess) -> LogIndex? {
        let log = member.cluster.log
        var index = max(restorable(by: member, process).index, LogIndex(1))
        let revision = log[index].revision
        while index < member.applied {
            index = index.advanced(by: 1)
            if log[index].revision > revision { return index }
        }
        return nil
    }

    /// The newest state of the member's branch that the location restores. A damaged file that is not empty counts as
    /// sound, unless the process was able to notice the damage.
    private func restorable(by member: SimulatedMember, _ process: SimulatedProcess) -> Restorable {
        if let known = process.restorable, known.version == location.version { return known.state }

        let cluster = member.cluster
        let names = location.files.filter { stored in
            let isOnBranch =
                stored.name.history == cluster.history && !stored.file.isPart && cluster.log.has(stored.name.end.entry)
            guard isOnBranch else { return false }

            let isKnownDamaged = stored.isBad && (stored.sizeBytes == 0 || stored.witnesses.contains(process.number))
            return !isKnownDamaged
        }.map(\.name)

        let incrementalFiles = names.filter { $0.kind == .changes }.sorted { $0.first < $1.first }
        var state = Restorable()
        for snapshot in names where snapshot.kind == .snapshot {
            var reached = snapshot.end.index
            for file in incrementalFiles where file.end.index > reached && file.chain == snapshot.chain {
                guard file.first <= reached.advanced(by: 1) else { break }
                reached = file.end.index
            }
            state.index = max(state.index, reached)
        }

        state.seconds = names.filter { $0.end.index == state.index }.map(\.end.seconds).min() ?? 0
        process.restorable = (location.version, state)
        return state
    }
}
