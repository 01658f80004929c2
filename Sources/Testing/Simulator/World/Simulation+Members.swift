import MartletFakes
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// The processes of members: their starts and ends, their turns, and their output.
extension Simulation {
    // MARK: Starts and ends

    /// Starts a process on a machine that is down. A failed start is a violation unless an injected fault explains it.
    func start(_ machine: Machine) throws(Violation) {
        guard machine.status == .down, !machine.isBroken else { return }

        machine.beginIncarnation()
        machine.options.replica.firstContext = UInt64(machine.incarnation) << 32
        machine.options.replica.nonce = random.next() | 1

        do {
            switch try open(machine) {
            case .serves(let core):
                try machine.run(core, now: machine.clock.now(at: now), options.driver, bug: options.bug)
            case .waits:
                machine.die(losesPower: false)
                return queue.add(.start(member: machine.index), at: now + time(50_000_000..<500_000_000))
            case .refuses where phase == .restoration && options.mishap != nil:
                machine.isLeftOut = true
                return machine.die(losesPower: false)
            case .refuses(let refusal): throw StartError(refusal.text(Remedies(dataDirectory: Machine.dataDirectory)))
            }
        } catch let violation as Violation {
            throw violation
        } catch {
            return try handleFailedStart(of: machine, error)
        }

        try finishStart(of: machine)
    }

    private func handleFailedStart(of machine: Machine, _ error: any Error) throws(Violation) {
        if isRefusal(of: machine, error) { return giveUpStore(of: machine) }

        let mayFail = machine.hasInjectedFault || machine.isDiskFull
        machine.hasInjectedFault = false
        trace.note(.startFailed, time: now, member: machine.index, UInt64(machine.incarnation))
        guard mayFail else {
            throw Violation("start", "member \(machine.id.rawValue) does not start: \(error)")
        }

        machine.die(losesPower: false)
        queue.add(.start(member: machine.index), at: now + time(50_000_000..<1_000_000_000))
    }

    /// Checks the state with which a new process has started, and connects the process to the cluster.
    private func finishStart(of machine: Machine) throws(Violation) {
        guard let driver = machine.driver else { return }

        let core = driver.core
        if core.recovery.tornBytes > 0 { counters.tornTails += 1 }
        trace.note(
            .start, time: now, member: machine.index, UInt64(machine.incarnation), core.store.appliedIndex.rawValue,
            core.replica.lastIndex.rawValue)

        noteRecovery(machine, core)
        if phase != .restoration { try checkRestart(machine, core) }
        if options.comparesAtStart, phase != .restoration, try differsAtStart(machine, core) {
            return giveUpStore(of: machine)
        }

        if machine.simulatedWatches != nil { scheduleTick(machine) }
        openLinks(of: machine)
        if phase != .restoration { try beginPublication(machine, core) }
        try absorb(machine)
        schedule(machine)
    }

    /// Checks that a restarted process still has everything that its disk had synced.
    private func checkRestart(_ machine: Machine, _ core: MemberParts) throws(Violation) {
        if !machine.hasStarted || core.recovery.hasInstalledImage {
            durability.installed(machine.id, through: core.store.appliedIndex)
        }
        machine.hasStarted = true
        revisions.noteRestart(machine.id)
        // Entries that were not persisted are applied again, this time correctly.
        if let wrong = machine.wrongSince, core.store.appliedIndex < wrong { machine.wrongSince = nil }
        try core.replica.inspect { (raft) throws(Violation) in
            try durability.restarted(
                machine.id, term: raft.term, vote: raft.vote, firstIndex: raft.firstIndex, lastIndex: raft.lastIndex,
                logTerm: { raft.logTerm(at: $0) })
        }
        try checkDamage(machine, core.store.opening)
        try checkState(machine, core, withDigest: true)
    }

    /// Kills the process. It starts again after `delay`.
    func kill(_ machine: Machine, losesPower: Bool, delay: UInt64) {
        trace.note(losesPower ? .powerLoss : .crash, time: now, member: machine.index, UInt64(machine.incarnation))
        counters.crashes += 1
        if losesPower { counters.powerLosses += 1 }

        abandonRequests(at: machine)
        breakWatches(at: machine)
        breakTransfers(of: machine)
        closeRoutes(to: machine)

        machine.die(losesPower: losesPower)
        breakConnections(to: machine)
        queue.add(.start(member: machine.index), at: now + delay)
    }

    /// Tells the reachable members that the connection to a dead process is broken. Most of them learn it soon.
    func breakConnections(to machine: Machine) {
        for other in machines where other.isUp && other !== machine {
            guard !network.isCut(from: machine.index, to: other.index), !random.chance(oneIn: 4) else { continue }
            queue.add(
                .disconnected(member: other.index, incarnation: other.incarnation, peer: machine.index),
                at: now + time(50_000..<20_000_000))
        }
    }

    /// Ends a process that stops itself because of a disk error.
    func stop(_ machine: Machine, _ reason: MemberStop) throws(Violation) {
        trace.note(.stop, time: now, member: machine.index, UInt64(machine.incarnation))
        guard machine.hasInjectedFault || machine.isDiskFull || machine.hasCorruptValue else {
            throw Violation("stop", "member \(machine.id.rawValue) stops without a fault: \(reason)")
        }

        machine.hasInjectedFault = false
        counters.diskStops += 1

        // A large store detects its damage only after it has started. Sometimes the operator then notices the error and
        // replaces the member.
        if options.actsLarge, isRefusal(of: machine, reason), !options.repairs, random.chance(oneIn: 2) {
            return giveUpStore(of: machine)
        }

        if options.repairs, isRefusal(of: machine, reason) { machine.needsRepair = true }
        kill(
            machine, losesPower: options.losesPower && random.chance(oneIn: 2),
            delay: time(20_000_000..<2_000_000_000))
    }

    func pause(_ machine: Machine, nanoseconds: UInt64) {
        machine.status = .paused
        counters.pauses += 1
        trace.note(.pause, time: now, member: machine.index, nanoseconds / 1_000_000)
        queue.add(.resume(member: machine.index, incarnation: machine.incarnation), at: now + nanoseconds)
    }

    func resume(_ machine: Machine) throws(Violation) {
        guard machine.status == .paused else { return }

        trace.note(.resume, time: now, member: machine.index, UInt64(machine.incarnation))
        machine.status = .running
        if machine.unreachableSince != nil { machine.unreachableSince = now }

        let events = machine.heldEvents
        machine.heldEvents = []
        for event in events { hand(machine, event) }

        let requests = machine.eventLoop?.held ?? []
        machine.eventLoop?.held = []
        for request in requests { try arrive(request, at: machine) }

        scheduleTick(machine)
        schedule(machine)
    }

    // MARK: Turns

    /// Gives an owner of the process a turn.
    func take(_ machine: Machine, _ turn: MemberTurn) throws(Violation) {
        machine.scheduled[turn.rawValue] = false
        // A suspended process does nothing. `resume` schedules its turns again.
        guard machine.status == .running, let driver = machine.driver else { return }

        driver.now = machine.clock.now(at: now)
        driver.storeFreeBytes = machine.backend.freeBytes
        driver.isApplyStalled = now < machine.readsHangUntil
        machine.simulatedWatches?.isDiskStalled = driver.isApplyStalled

        do throws(MemberStop) {
            if turn == .watch {
                do throws(StoreError) { try machine.simulatedWatches?.turn(now: driver.now) } catch {
                    throw .store(error)
                }
            } else {
                // Some turns take only a part of the inbox, so that a crash can come in between.
                let itemsMax = random.chance(oneIn: 4) ? random.next(in: 1..<4) : .max
                try driver.take(turn, itemsMax: turn == .log ? machine.slowItems ?? itemsMax : itemsMax)
            }
        } catch {
            try absorbDying(machine, driver)
            return try stop(machine, error)
        }

        trace.mix(UInt64(turn.rawValue) << 8 | UInt64(machine.index))
        if turn == .tick { scheduleTick(machine) }
        try absorb(machine)
        if turn == .tick { try expireRequests(machine) }
        if machine.status == .running { schedule(machine) }
    }

    /// Puts turns that have work into the event queue, unless they are in it already.
    func schedule(_ machine: Machine) {
        guard machine.status == .running, let driver = machine.driver else { return }
        for turn in MemberTurn.allCases where !machine.scheduled[turn.rawValue] && turn != .tick {
            let hasWork = turn == .watch ? machine.simulatedWatches?.hasWork == true : driver.hasWork(turn)
            guard hasWork else { continue }
            machine.scheduled[turn.rawValue] = true
            if turn == .log, driver.logBusySince == nil { driver.logBusySince = machine.clock.now(at: now) }
            queue.add(
                .turn(member: machine.index, incarnation: machine.incarnation, turn),
                at: now + latency(machine, driver, turn))
        }
    }

    func scheduleTick(_ machine: Machine) {
        guard let driver = machine.driver, !machine.scheduled[MemberTurn.tick.rawValue] else { return }
        machine.scheduled[MemberTurn.tick.rawValue] = true
        let time = machine.clock.time(showing: driver.nextTick, from: now)
        queue.add(.turn(member: machine.index, incarnation: machine.incarnation, .tick), at: time)
    }

    /// Draws the time until a scheduled turn runs, in nanoseconds.
    private func latency(_ machine: Machine, _ driver: MemberDriver, _ turn: MemberTurn) -> UInt64 {
        switch turn {
        case .replica, .tick: return time(2_000..<100_000)
        case .log:
            machine.slowItems = machine.slowSyncNanoseconds == nil ? nil : driver.logInbox.count
            if driver.isLogWaiting { return 200_000_000 }
            if let slow = machine.slowSyncNanoseconds, driver.logInbox.contains(where: { $0.batch?.mustSync == true }) {
                return time(slow - slow / 10..<slow + slow / 10)
            }

            let isStall = phase == .safety && options.stallOneIn > 0 && random.chance(oneIn: options.stallOneIn)
            guard isStall else { return time(options.syncNanosecondsMin..<options.syncNanosecondsMax) }
            counters.stalls += 1
            return time(200_000_000..<4_000_000_000)
        case .idleLog: return time(20_000_000..<60_000_000)
        case .apply: return random.chance(oneIn: 50) ? time(1_000_000..<80_000_000) : time(2_000..<150_000)
        case .idleApply: return driver.hasMoreToSweep ? time(1_000_000..<20_000_000) : 100_000_000
        case .store: return time(1_000_000..<20_000_000) + driver.storePatience
        case .maintenance: return time(1_000_000..<50_000_000)
        case .watch: return time(2_000..<2_000_000)
        }
    }

    // MARK: Output

    /// Takes the output of a process and checks it.
    func absorb(_ machine: Machine) throws(Violation) {
        guard let driver = machine.driver else { return }
        let output = driver.output
        driver.output = MemberDriver.Output()
        if driver.raft.leader != .none, options.bug != .forgetLeader { machine.identity.noteLeader() }
        if phase == .restoration { return absorbRestored(machine, driver, output) }

        for index in output.attempted { durability.attempted(machine.id, from: index) }
        for entries in output.synced { durability.synced(machine.id, entries) }
        for proposal in output.internalProposals {
            history.propose(proposal.id, Request(internal: proposal.payload), payload: proposal.payload)
        }

        if let index = output.alteredAt { noteAlteration(machine, index) }
        for suspect in output.accused {
            trace.note(.accuse, time: now, member: machine.index, suspect.member.rawValue, suspect.newest.rawValue)
            try consistency.accused(suspect)
        }
        counters.logReads += output.logReads

        let replica = driver.core.replica
        if replica.isLeader { recovery.led(through: EntryID(term: replica.term, index: replica.lastIndex)) }
        recovery.knows(machine.id, committed: replica.committed)
        for message in output.messages {
            if !isPair(machine.id, message.to) { try recovery.sent(message) }
            send(message, from: machine)
        }

        for applied in output.applied { try absorb(applied, machine, driver) }
        for dropped in output.dropped {
            try history.refuse(dropped.id)
            try end(dropped.id, .failed(RequestError(dropped.error)), at: machine)
        }

        // A member that has lost its log is expected to find entries missing.
        if let fault = output.faults.first(where: { !machine.hasLostLog || !$0.isLossOfLog }) {
            throw Violation(
                "faults", "a message proves to member \(machine.id.rawValue) that entries were lost: \(fault)")
        }
        try checkMember(machine, driver)
        try checkAhead(machine, driver, output)
        if !output.applied.isEmpty {
            machine.appliedTurns += 1
            try checkState(machine, driver.core, withDigest: machine.appliedTurns % 8 == 0)
        }

        for context in output.readable { try end(context, .readable, at: machine) }
        for context in output.refused { try end(context, .failed(.timeout), at: machine) }

        if machine.isRemoved { retire(machine) }
        if machine.isUp, let loss = driver.end, loss.isLossOfLog { restart(machine, after: loss) }
    }

    /// Records the effects that a process had on its disk and on other members before it died within a turn. Its unsent
    /// responses and messages are lost.
    func absorbDying(_ machine: Machine, _ driver: MemberDriver) throws(Violation) {
        for index in driver.output.attempted { durability.attempted(machine.id, from: index) }
        for entries in driver.output.synced { durability.synced(machine.id, entries) }
        for proposal in driver.output.internalProposals {
            history.propose(proposal.id, Request(internal: proposal.payload), payload: proposal.payload)
        }
    }

    private func absorb(
        _ applied: MemberDriver.AppliedEntry, _ machine: Machine, _ driver: MemberDriver
    ) throws(Violation) {
        let entry = applied.entry
        let id = applied.result.requestID
        let isResultWithheld = applied.isResultWithheld
        if isResultWithheld { try consistency.kept(machine.id) }

        let isNew = try history.apply(
            entry, id: id, seenTerm: driver.core.replica.term,
            checksResponse: !isResultWithheld && machine.wrongSince == nil
        ) { request in
            Response(applied.result.outcome, to: request)
        }

        if isNew {
            try durability.committed(entry, configurations.suffix(3), counts: recovery.counts)
            recovery.committed(EntryID(term: entry.term, index: entry.index))
            try noteCommitted(entry, id: id)
            try noteConfiguration(applied)
        }

        trace.note(
            .apply, time: now, member: machine.index, entry.index.rawValue, entry.term.rawValue,
            UInt64(history.revision(at: entry.index)))
        if entry.kind.changesConfiguration {
            try changeApplied(applied, at: machine)
        }

        // A response that may be wrong is not checked. The client gets a timeout.
        let isUnchecked = isResultWithheld || machine.wrongSince != nil
        try end(id, isUnchecked ? .failed(.timeout) : .applied(applied.result.outcome), at: machine)
    }

    /// Updates the checkers of leases and alarms, and the counters, for an entry that is applied for the first time.
    private func noteCommitted(_ entry: Entry, id: UInt64) throws(Violation) {
        guard entry.kind == .normal, let request = history.request(id) else { return }
        guard history[entry.index]?.answer.authError == nil else { return }

        switch request {
        case .revoke(let lease):
            // The IDs of a member's own requests have the machine's number in their upper 16 bits.
            let isFromClient = id >> 48 == 0
            if isFromClient {
                leases.revoked(lease)
            } else if history[entry.index]?.answer.result == .done {
                try leases.expired(lease, now: now)
            }
        case .compact: counters.compactions += 1
        case .alarm(let action, let member, let kind): noteAlarm(action, member, kind)
        case .checkpoint: counters.leaseCheckpoints += 1
        default: break
        }
    }

    // MARK: Invariants

    /// Checks the invariants of a member after each of its turns.
    private func checkMember(_ machine: Machine, _ driver: MemberDriver) throws(Violation) {
        let replica = driver.core.replica
        replica.inspect { machine.witness.check($0) }
        if driver.hasBegun { replica.checkInvariants() }

        noteIsolation(machine, replica)
        let isNewLeader = try election.check(machine.id, term: replica.term, isLeader: replica.isLeader)
        guard isNewLeader else { return }

        trace.note(.lead, time: now, member: machine.index, replica.term.rawValue, replica.lastIndex.rawValue)
        try replica.inspect { (raft) throws(Violation) in
            try LeaderCompletenessChecker.check(
                machine.id, term: raft.term, firstIndex: raft.firstIndex, lastIndex: raft.lastIndex, in: history,
                logTerm: { raft.logTerm(at: $0) })
        }
    }

    /// Marks a member that has been unreachable for so long that no message to it can be on its way. It must keep its
    /// term.
    private func noteIsolation(_ machine: Machine, _ replica: Replica) {
        // A restarted member is the sole voter again until it applies the addition of the second one.
        if replica.isSoleVoter { election.setIsolated(machine.id, term: nil) }
        guard let since = machine.unreachableSince, options.preVote, !replica.isSoleVoter,
            now > since + 6 * Duration.second
        else { return }

        machine.unreachableSince = nil
        election.setIsolated(machine.id, term: replica.term)
    }

    /// Checks the revision and the hash of a store at its applied index.
    func checkState(_ machine: Machine, _ core: MemberParts, withDigest: Bool) throws(Violation) {
        let store = core.store
        let applied = store.appliedIndex
        if core.replica.hasPeers, applied > core.replica.commit {
            throw Violation(
                "commit",
                "member \(machine.id.rawValue) has applied \(applied.rawValue), but has committed only "
                    + "\(core.replica.commit.rawValue)")
        }

        guard applied >= history.foundation, machine.wrongSince == nil else { return }
        trace.mix(UInt64(store.stateHash))
        try revisions.check(
            machine.id, applied: applied, revision: store.currentRevision, compactRevision: store.compactRevision,
            in: history)
        try stateHash.check(
            machine.id, applied: applied, hash: store.stateHash, digest: withDigest ? digest(core) : nil)
    }

    /// The checksum of all meta entries that are equal on all members.
    private func digest(_ core: MemberParts) -> UInt32 {
        var value: UInt32 = 0
        for (key, content) in core.store.metaEntries(prefix: Bytes()) where key != MetaKeys.installed {
            value = key.withUnsafeBytes { CRC32C.checksum($0, continuing: value) }
            value = content.withUnsafeBytes { CRC32C.checksum($0, continuing: value) }
        }
        return value
    }

    /// Compares the logs of every two members.
    func checkLogs() throws(Violation) {
        let logs = machines.compactMap(\.log)
        for (position, a) in logs.enumerated() {
            for b in logs[(position + 1)...] { try LogMatchingChecker.check(a, b) }
        }
    }
}
