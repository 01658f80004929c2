import MartletBackupCore
import MartletPrimitives

/// The last phase: a neighbour fills and frees the backups' disk at any speed, a writer loops at times, and members
/// stop or crash at any step.
extension BackupSimulation {
    private static let tickMilliseconds = 2000

    func runNeighbour() {
        for cluster in running { switchOff(cluster) }
        isInLoopPhase = false
        location.change { $0 = [] }

        let disk = SharedDisk(isOfHost: random.chance(oneIn: 2))
        location.disk = disk
        trace("a neighbour shares the disk: \(disk)")

        let first = SimulatedLog.Record(term: Term(1), revision: 1, time: now)
        let rule = RetentionRule(BackupRetention.Counts(newest: 4), intervalSeconds: 120)
        let rules = Array(repeating: rule, count: pick([1, 1, 3]) ?? 1)
        begin(history: random.next(), log: SimulatedLog(records: [first]), past: SimulatedPast(), rules: rules)
        guard let cluster = running.first else { return }

        for _ in 0..<5 {
            cluster.isLooping = random.chance(oneIn: 2)
            let limitBytes = pick([0, disk.evictionBytes, disk.imageBytes]) ?? 0
            let distanceBytes = random.next(in: 0..<(pick([30_000, 200_000]) ?? 1)) - 10_000
            runEpisode(of: cluster, on: disk, leavingFree: limitBytes + distanceBytes)
        }
    }

    /// Lets the neighbour grow or shrink, at once or slowly, and then rest.
    private func runEpisode(of cluster: SimulatedCluster, on disk: SharedDisk, leavingFree freeBytes: Int) {
        let movingTicks = pick([1, 5, 60]) ?? 1
        let restingTicks = pick([2, 30, 120]) ?? 0
        var fitsSince = now
        trace("the neighbour leaves \(freeBytes) bytes after \(movingTicks) ticks; loop: \(cluster.isLooping)")

        for tick in 0..<movingTicks + restingTicks {
            if tick < movingTicks {
                let takenBytes = (location.room.freeBytes - max(0, freeBytes)) / (movingTicks - tick)
                location.disk?.neighbourBytes += takenBytes
            }
            pass(milliseconds: Self.tickMilliseconds)

            if !disk.fitsSnapshot(freeBytes: location.room.freeBytes) { fitsSince = now }
            check { () throws(BackupViolation) in
                try BackupChecker(self).checkResumption(of: cluster, fitsSince: fitsSince)
            }
        }
    }

    /// Snapshots are rare steps, and changes may be waiting for them, so they are interrupted more often.
    func interruptSometimes(_ member: SimulatedMember, during action: BackupAction) {
        let (odds, millisecondsMax) = if case .writeImage = action { (6, 6000) } else { (600, 100) }
        guard random.chance(oneIn: odds), let process = member.process else { return }

        after(random.next(in: 0..<millisecondsMax)) { [self] in
            guard member.process === process, !process.isStopping else { return }
            count("interruptions beside a neighbour")
            if random.chance(oneIn: 2) { stop(member) } else { crash(member) }

            after(random.next(in: 500..<10_000)) { [self] in
                crash(member)
                start(member)
            }
        }
    }

    /// Notes whether a snapshot that was just written may be an extra one.
    func noteSchedule(of name: BackupName, _ process: SimulatedProcess) {
        guard let usage = process.lanes[.snapshots]?.usage else { return }

        let isEarly = now - process.snapshotTime < process.schedule.rule.intervalSeconds * 960
        if isEarly || usage.mayBeLarge { process.extras.insert(name.text) }
        process.snapshotTime = now
    }
}
