import MartletBackupCore
import MartletPrimitives
import MartletStateMachine

/// Starts and stops clusters and members, and stands in for Raft by electing leaders and appending to the committed
/// log.
extension BackupSimulation {
    var running: [SimulatedCluster] { clusters.filter(\.isRunning) }

    func bootstrapCluster(memberCount: Int) {
        let first = SimulatedLog.Record(term: Term(1), revision: 1, time: now)
        begin(
            history: random.next(), log: SimulatedLog(records: [first]), past: SimulatedPast(),
            rules: rules(memberCount))
    }

    func begin(history: UInt64, log: SimulatedLog, past: SimulatedPast, rules: [RetentionRule]) {
        let cluster = SimulatedCluster(number: clusters.count, history: history, log: log, past: past)
        clusters.append(cluster)
        trace("cluster \(cluster.number) begins with history \(history.hex(width: 16)) at \(log.lastIndex): \(rules)")

        for (position, rule) in rules.enumerated() {
            let member = SimulatedMember(cluster, id: MemberID(UInt64(position + 1)), rule: rule)
            member.applied = log.lastIndex
            member.persisted = log.lastIndex
            cluster.members.append(member)
        }

        for member in cluster.members { start(member) }
        write(to: cluster)
    }

    func rules(_ count: Int) -> [RetentionRule] {
        let first = randomRule()
        return [first] + (1..<count).map { _ in options.hasEqualSettings ? first : randomRule() }
    }

    func randomRule() -> RetentionRule {
        let counts = BackupRetention.Counts(newest: random.next(in: 1..<5), daily: [0, 0, 2][random.next(in: 0..<3)])
        return RetentionRule(counts, intervalSeconds: [20, 30, 50][random.next(in: 0..<3)])
    }

    // MARK: Members

    func start(_ member: SimulatedMember) {
        guard member.process == nil, member.cluster.isRunning else { return }

        trace("\(member.title) starts")
        processCount += 1

        let schedule = BackupSchedule(
            rule: member.rule, changesMilliseconds: options.changesMilliseconds, isEncrypted: false,
            isBucket: options.isBucket)
        let errors = options.hasWrongClocks ? [0, 0, 1000 - now / 1000, -30 * 86_400, 900 * 86_400] : [0]
        let process = SimulatedProcess(
            number: processCount, schedule: schedule, backlog: ChangeBacklog(bytesMax: SimulatedProcess.backlogBytes),
            startTime: now,
            clockErrorSeconds: pick(errors) ?? 0)

        member.process = process
        member.isIsolated = false
        member.applied = member.persisted
        if member.peersNote == .unreadable { member.told = [:] }
        if bug == .forgetLag { member.lagNote = .missing }

        process.terms = member.cluster.log.prefix(through: member.applied).branch.terms
        process.backlog.begin(after: member.cluster.log.entry(at: member.applied))
        settle(member.cluster)
    }

    /// Stops a member cleanly, so that it can back up its last changes.
    func stop(_ member: SimulatedMember) {
        guard let process = member.process, process.turn != nil else { return crash(member) }
        trace("\(member.title) stops")
        process.isStopping = true
        member.persisted = member.applied
        for lane in BackupLane.allCases { raise(lane, of: member) }
        settle(member.cluster)
    }

    func crash(_ member: SimulatedMember) {
        guard let process = member.process else { return }
        trace("\(member.title) is gone")

        // An interrupted write leaves a partial file in a directory, but not in a bucket.
        for lane in BackupLane.allCases {
            guard !options.isBucket, location.fits(1),
                let name = process.lanes[lane]?.writing
            else { continue }
            location.put(SimulatedLocation.Stored(file: BackupFile(name, sizeBytes: 1, isPart: true)))
        }

        member.process = nil
        if let debt = process.debt { member.debt = debt }
        if member.cluster.leader === member { member.cluster.leader = nil }
        settle(member.cluster)
    }

    func switchOff(_ cluster: SimulatedCluster) {
        cluster.isRunning = false
        for member in cluster.members { crash(member) }
    }

    // MARK: Raft

    /// Elects a leader if the cluster needs one and has a majority, and brings its followers up to date.
    func settle(_ cluster: SimulatedCluster) {
        let connected = cluster.connected
        guard cluster.isRunning, 2 * connected.count > cluster.members.count else {
            cluster.leader = nil
            for member in connected { member.process?.leader = .none }
            return
        }

        if cluster.leader?.isConnected != true, let leader = pick(connected) {
            count("elections")
            let last = cluster.log[cluster.log.lastIndex]
            var term = last.term.rawValue
            repeat { term += UInt64(random.next(in: 1..<1000)) } while !usedTerms.insert(term).inserted
            cluster.log.records.append(SimulatedLog.Record(term: Term(term), revision: last.revision, time: now))
            cluster.leader = leader
            for member in cluster.members where member !== leader { member.debt = nil }
            trace("\(leader.title) leads in term \(term)")
        }

        for member in connected { catchUp(member) }
    }

    /// Applies the entries that the member lacks, and adds them to the backlog of its backups.
    private func catchUp(_ member: SimulatedMember) {
        guard let process = member.process else { return }
        let log = member.cluster.log
        process.leader = member.cluster.leader?.id ?? .none
        process.term = log[log.lastIndex].term

        var isUrgent = false
        while member.applied < log.lastIndex {
            let index = member.applied.advanced(by: 1)
            if log[index].term != log[member.applied].term { process.terms.append(log.entry(at: index)) }
            member.applied = index
            guard process.schedule.isContinuous else { continue }
            let payload = Bytes([UInt8](repeating: 0, count: log[index].payloadBytes))
            let batch = ChangeBatch(
                entries: [Entry(term: log[index].term, index: index, payload: payload)],
                seconds: process.seconds(at: now),
                revision: log[index].revision, stateHash: 0)
            if process.backlog.record(batch, at: process.milliseconds(at: now)) { isUrgent = true }
        }

        if random.chance(oneIn: 20) { member.persisted = member.applied }
        if process.turn == nil { return beginBackups(member, process) }
        if isUrgent { raise(.changes, of: member) }
    }

    /// Writes to the cluster at random intervals for as long as it runs.
    private func write(to cluster: SimulatedCluster) {
        let pauseMax = if cluster.isLooping { 1500 } else { 6000 }
        after(random.next(in: 500..<pauseMax)) { [self] in
            guard cluster.isRunning else { return }
            if cluster.leader != nil, !cluster.isIdle {
                let last = cluster.log[cluster.log.lastIndex]
                var record = SimulatedLog.Record(term: last.term, revision: last.revision + 1, time: now)
                if cluster.isLooping { record.payloadBytes = SimulatedLocation.snapshotBytes / 10 }
                cluster.log.records.append(record)
                settle(cluster)
                check { () throws(BackupViolation) in try BackupChecker(self).checkLag(of: cluster) }
            }
            write(to: cluster)
        }
    }
}
