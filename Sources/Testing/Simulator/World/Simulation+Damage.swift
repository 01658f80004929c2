import MartletAuth
import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// Flipped bits on disks, lost logs, and a state machine that differs from the others. Either the members repair
/// themselves, any number at a time, or the operator replaces them one at a time.
extension Simulation {
    func beginDamage() {
        if options.hasDamage { scheduleDamage() }
        if options.hasDamage || options.quotaBytes >= 0 {
            queue.add(.operate, at: now + time(100_000_000..<1_000_000_000))
        }
        for machine in machines { queue.add(.probe(member: machine.index), at: time(0..<Duration.second)) }
    }

    private func scheduleDamage() { queue.add(.damage, at: now + time(200_000_000..<3_000_000_000)) }

    /// Damages a random voter, if the cluster can cope with that now, and schedules the next damage.
    func damage() throws(Violation) {
        guard phase == .safety else { return }
        scheduleDamage()

        // A wrong state can be identified only by a majority of right states, so nothing else is damaged meanwhile.
        let isRight = machines.allSatisfy { $0.wrongSince == nil && $0.driver?.alter == nil }
        let mayDamage = canLoseMember || (options.repairs && isRight && random.chance(oneIn: 2))
        guard mayDamage else { return }

        var kinds: [() throws(Violation) -> Void] = []
        if options.flipsLogBits { kinds.append(flipLogBit) }
        if options.flipsRecordBits { kinds.append(flipRecordBit) }
        if options.cutsLogs { kinds.append(cutLog) }
        if options.alters, canLoseMember { kinds.append(alterState) }
        if options.wipes { kinds.append(wipe) }

        guard !kinds.isEmpty else { return }
        try kinds[random.next(in: 0..<kinds.count)]()
    }

    /// True if the cluster survives the loss of a member. All members are sound, there are at least three voters, and a
    /// spare machine is free. Every voter has the newest configuration in its store; otherwise it could still count on
    /// removed members.
    private var canLoseMember: Bool {
        let isStable = configuration.voters.count >= 3 && configuration.learners.isEmpty && pendingChange == nil
        guard isStable, machines.contains(where: { $0.status == .absent }) else { return false }

        return configuration.voters.allSatisfy { id in
            guard let machine = machine(id), isSound(machine), let store = machine.driver?.core.store else {
                return false
            }
            return store.numbers().persistedIndex >= configurationIndex
        }
    }

    /// Returns whether the member has no damage of any kind, and none is planned for it.
    func isSound(_ machine: Machine) -> Bool {
        !machine.isBroken && machine.logDamage == nil && !machine.hasCorruptValue && machine.wrongSince == nil
            && machine.driver?.alter == nil && !isNamed(machine.id) && !machine.hasLostLog && !machine.needsRepair
    }

    private func drawVoter() -> Machine? {
        let voters = configuration.voters
        return machine(voters[random.next(in: 0..<voters.count)])
    }

    // MARK: Kinds of damage

    private func flipLogBit() throws(Violation) {
        guard let machine = drawVoter(), machine.isUp || machine.needsRepair, machine.logDamage == nil else { return }

        let losesPower = options.losesPower && random.chance(oneIn: 2)
        if machine.isUp { kill(machine, losesPower: losesPower, delay: time(10_000_000..<1_000_000_000)) }

        let zones = LogZones(machine.fileSystem, directory: Machine.logDirectory)
        let inTail = random.chance(oneIn: 4)
        guard let damage = zones.flip(machine.fileSystem, inTail: inTail, &random) else { return }

        counters.logFlips += 1
        trace.note(.damage, time: now, member: machine.index, UInt64(damage.record), 0, 0, inTail ? "tail" : "log")
        machine.logDamage = damage
        if options.bug == .cutDamage { cutOff(damage, machine) }
    }

    /// Kills the process and removes the newest synced records of its log.
    private func cutLog() throws(Violation) {
        guard let machine = drawVoter(), machine.isUp else { return }
        kill(machine, losesPower: false, delay: time(10_000_000..<1_000_000_000))
        if options.repairs, random.chance(oneIn: 3) { return removeLog(of: machine) }

        let directory = Machine.logDirectory
        let forgets = options.bug == .forgetMark
        let zones = LogZones(machine.fileSystem, directory: directory)
        let shortens = !forgets && random.chance(oneIn: 2)
        guard let damage = zones.cut(machine.fileSystem, shortens: shortens, &random) else { return }

        counters.logFlips += 1
        trace.note(.damage, time: now, member: machine.index, UInt64(damage.record), 0, 0, "cut")
        if forgets { try? machine.fileSystem.remove(directory + "/synced.mark") } else { machine.logDamage = damage }
    }

    /// Plants the bug `cut-damage`: the segment is zeroed from the damaged record on, so that the log seems to end
    /// there.
    private func cutOff(_ damage: LogDamage, _ machine: Machine) {
        guard let bytes = machine.fileSystem.contents(of: damage.path), damage.record > 0 else { return }
        let kept = Array(bytes[..<damage.record])
        machine.fileSystem.replaceContents(
            of: damage.path, with: kept + [UInt8](repeating: 0, count: bytes.count - kept.count))
        machine.logDamage = nil
    }

    private func flipRecordBit() throws(Violation) {
        guard let machine = drawVoter(), machine.isUp, let store = machine.driver?.core.store else { return }

        // Draws a revision until it has a stored record. After a compaction some have none.
        for _ in 0..<20 {
            let revision = Revision(main: Int64(random.next(in: 2..<Int(max(3, store.currentRevision + 1)))))
            let byte = random.next(in: 0..<24)
            if options.bug == .trustRecords {
                machine.flippedRecords.bytes[revision] = byte
            } else {
                guard machine.backend.corrupt(revision, byte: byte) else { continue }
            }

            counters.recordFlips += 1
            machine.hasCorruptValue = true
            trace.note(.damage, time: now, member: machine.index, UInt64(revision.main), UInt64(byte), 0, "record")
            return
        }
    }

    /// Makes the state of a member wrong from the next suitable entry on.
    private func alterState() throws(Violation) {
        guard let machine = drawVoter(), machine.status == .running, let driver = machine.driver else { return }
        driver.alter = { [unowned self] entry in self.altered(entry) }
    }

    /// Returns the payload of a put with a changed value. Another member must have applied the put already, so that the
    /// right result is known.
    private func altered(_ entry: Entry) -> Bytes? {
        guard entry.index <= history.lastIndex, case .single? = history[entry.index]?.answer.result else { return nil }
        return Self.withOtherValue(entry)
    }

    func noteAlteration(_ machine: Machine, _ index: LogIndex) {
        counters.alterations += 1
        trace.note(.damage, time: now, member: machine.index, index.rawValue, 0, 0, "state")
        machine.wrongSince = index
        consistency.altered(machine.id, at: index)

        // The member may give clients wrong responses until it is found out. These responses are not checked.
        abandonRequests(at: machine)
        breakWatches(at: machine)
    }

    // MARK: Effects on processes

    /// Returns whether planted damage explains the error that stopped the member. The error must name that damage.
    func isRefusal(of machine: Machine, _ error: any Error) -> Bool {
        let text = "\(error)"
        if !options.repairs, let damage = machine.logDamage, text.contains(damage.path) { return true }
        return machine.hasCorruptValue && text.contains("is damaged")
    }

    /// Ends the process. The member repairs its store, or the operator replaces it.
    func giveUpStore(of machine: Machine) {
        guard !options.repairs else {
            machine.needsRepair = true
            return kill(machine, losesPower: false, delay: time(10_000_000..<500_000_000))
        }

        machine.die(losesPower: false)
        machine.isBroken = true
        counters.membersBroken += 1
        trace.note(.broken, time: now, member: machine.index, UInt64(machine.incarnation))
    }

    /// Checks a process that has started. It must have found any damage that is certain to be detectable.
    func checkDamage(_ machine: Machine, _ opening: StoreOpening) throws(Violation) {
        if let damage = machine.logDamage, damage.isProven {
            throw Violation(
                "damage", "member \(machine.id.rawValue) starts although a bit of \(damage.path) has flipped")
        }
        machine.logDamage = nil

        let mayBeBehind = options.fillsDisks || options.flipsRecordBits
        let missedCatalog = opening.catalogFault != nil || (opening.scannedVersions > 0 && !mayBeBehind)
        if !options.damagesCatalogs, missedCatalog {
            throw Violation("catalog", "member \(machine.id.rawValue) does not start from its catalog: \(opening)")
        }

        // If every record is sound, the damaged one was removed by a compaction, or replaced with the store.
        if opening.isVerified, options.bug != .trustRecords { machine.hasCorruptValue = false }
    }

    /// Runs `StartComparison` with the reachable members. Returns true if the process must end.
    func differsAtStart(_ machine: Machine, _ core: MemberParts) throws(Violation) -> Bool {
        func hash(_ machine: Machine) -> KeyValueHash? {
            try? machine.driver?.core.store.makeReader().hashKV(revision: core.store.currentRevision)
        }

        guard StartComparison.isDue(after: core.recovery), let own = hash(machine) else { return false }
        let table = core.stateMachine.published.withLock { $0.table }
        var marks: [MemberID: [StateHashMark]] = [:]
        for other in machines where table[other.id] != nil && !network.isCut(from: other.index, to: machine.index) {
            marks[other.id] = hash(other)?.marks(ifCompactedAt: own.compactRevision)
        }

        let result = StartComparison(of: machine.id, among: marks, voters: table.voters)
        if case .undecided(let suspect) = result { try consistency.accused(suspect) }
        guard case .differs(let suspect) = result else { return false }
        try consistency.accused(suspect)
        return true
    }

    // MARK: Probes

    /// Sends the hashes of the member's state to the others, once a second. A leader also compares compactions.
    func probe(_ machine: Machine) throws(Violation) {
        queue.add(.probe(member: machine.index), at: now + Duration.second)
        guard machine.status == .running, let driver = machine.driver, isMember(machine) else { return }

        endRecoveryIfComplete(machine, driver)
        if random.chance(oneIn: 16) { driver.wantsSpace = true }
        // A member repairs its catalog by itself, so any number of them may be damaged.
        if options.damagesCatalogs, random.chance(oneIn: 4) { machine.backend.damageCatalog(&random) }

        if options.bug == .ignoreDifferences { return }
        let marks = driver.ownMarks
        for other in machines where other !== machine && other.status == .running {
            guard !network.isCut(from: machine.index, to: other.index), isMember(other), let receiver = other.driver
            else {
                continue
            }

            receiver.now = other.clock.now(at: now)
            receiver.hear(marks, from: machine.id)
            if options.stallsReads { receiver.hearProgress(marks, from: machine.id) }
            try absorb(other)
            schedule(other)
        }

        guard driver.isLeader else { return }
        driver.compareCompactions { id in
            guard let other = self.machine(id), other.status == .running,
                !network.isCut(from: other.index, to: machine.index)
            else { return nil }
            return other.driver?.core.store
        }
        try absorb(machine)
        schedule(machine)
    }

    func noteAlarm(_ action: Int32, _ member: MemberID, _ kind: AlarmKind) {
        switch (action, kind) {
        case (StateMachine.AlarmAction.activate, .corrupt):
            counters.corruptAlarms += 1
            consistency.named(member)
        case (StateMachine.AlarmAction.activate, .noSpace): counters.noSpaceAlarms += 1
        case (StateMachine.AlarmAction.deactivate, _): counters.alarmsCleared += 1
        default: break
        }
    }

    /// True if an alarm CORRUPT names the member, according to the newest entry.
    func isNamed(_ member: MemberID) -> Bool {
        history.model.alarms.contains { $0.kind == .corrupt && $0.member == member }
    }

    /// A member whose state is wrong and that no alarm names; nil if there is none.
    var unnoticed: MemberID? {
        machines.first { machine in
            machine.wrongSince != nil && !machine.isBroken && isMember(machine) && !isNamed(machine.id)
        }?.id
    }

    /// True if no alarm is left except NOSPACE of members that have no room.
    func alarmsAreRight() -> Bool {
        history.model.alarms.allSatisfy { alarm in
            guard alarm.kind == .noSpace, let driver = machine(alarm.member)?.driver else { return false }
            return !driver.hasRoom
        }
    }

    // MARK: The operator

    /// Makes one repair: replaces a broken or wrong member, disarms an old alarm, or makes room.
    func operate() throws(Violation) {
        queue.add(.operate, at: now + time(200_000_000..<800_000_000))
        if let pendingChange, now < pendingChange.sentAt + 10 * Duration.second { return }

        let leaders = machines.filter { $0.status == .running && $0.driver?.isLeader == true }
        let newestLeader = leaders.max { a, b in
            (a.driver?.core.replica.term ?? .zero) < (b.driver?.core.replica.term ?? .zero)
        }
        guard let leader = newestLeader, let driver = leader.driver else { return }

        let state = driver.core.stateMachine.published.withLock { $0 }
        if try replaceMember(state, leader) { return }

        // The operator disarms an alarm whose member has a right state, or has been removed.
        let stale = state.alarms.first { alarm in
            let isMember = state.members.contains { $0.id == alarm.member }
            let isWrong = isMember && machine(alarm.member)?.wrongSince != nil
            return alarm.kind == .corrupt && !isWrong && random.chance(oneIn: 3)
        }
        if let stale { return disarm(stale, at: leader) }

        guard let full = state.alarms.first(where: { $0.kind == .noSpace }) else { return }
        switch random.next(in: 0..<8) {
        case 0: if options.bug != .keepNoSpace { disarm(full, at: leader) }
        case 1..<4: ask(.compact(history.model.revision), at: leader)
        default: ask(.single(.delete(Client.pods, wantsPrevious: false)), at: leader)
        }
    }

    /// Takes the next step to repair or replace a damaged member. Returns false if there is nothing to do.
    private func replaceMember(_ state: PublishedState, _ leader: Machine) throws(Violation) -> Bool {
        let members = state.members
        let damaged = members.first { member in
            guard let machine = machine(member.id) else { return false }
            return machine.isBroken || machine.wrongSince != nil && state.isCorrupt(member.id)
        }

        guard !options.repairs else {
            if let machine = damaged.flatMap({ self.machine($0.id) }), machine.isUp { giveUpStore(of: machine) }
            return damaged != nil
        }

        if let damaged {
            try ask(for: .memberRemove, MemberRequest(id: damaged.id.rawValue), at: leader)
            return true
        }

        if let learner = members.first(where: \.isLearner), let machine = machine(learner.id) {
            guard machine.isUp else { return false }
            try ask(for: .memberPromote, MemberRequest(id: learner.id.rawValue), at: leader)
            return true
        }

        guard options.hasDamage, members.count < options.memberCount,
            let spare = machines.first(where: { $0.status == .absent })
        else { return false }
        let message = MemberRequest(peerURLs: Self.member(spare.index).peerURLs, isLearner: true)
        try ask(for: .memberAdd, message, at: leader)
        return true
    }

    private func disarm(_ alarm: Alarm, at machine: Machine) {
        ask(.alarm(StateMachine.AlarmAction.deactivate, alarm.member, alarm.kind), at: machine)
    }

    /// The sender of the requests that the simulated operator makes.
    var operatorCaller: Caller { options.changesUsers ? .cluster : .anonymous }

    /// Proposes a request without waiting for its response. Returns its identity.
    @discardableResult
    func ask(_ request: Request, at machine: Machine) -> UInt64 {
        nextRequestID += 1
        let payload = request.payload(id: nextRequestID, by: operatorCaller)
        history.propose(nextRequestID, request, payload: payload)
        hand(machine, .propose(Proposal(id: nextRequestID, payload: payload)))
        return nextRequestID
    }
}

extension MemberDriver.AppliedEntry {
    /// True if the member applied the entry without revealing the result, because an alarm CORRUPT names it.
    var isResultWithheld: Bool {
        if case .refused(.timeout) = result.outcome { true } else { false }
    }
}
