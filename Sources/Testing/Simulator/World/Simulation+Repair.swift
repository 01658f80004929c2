import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import MartletStateMachine
import MartletWriteAheadLog

/// Members that repair their stores and recover lost logs, as `StoreRepair` and `LogRecovery` do in production.
extension Simulation {
    // MARK: Faults

    /// Empties the disks of a minority. The others must know from their stores that those members have taken part.
    func wipe() throws(Violation) {
        let voters = configuration.voters.compactMap { machine($0) }
        let first = random.next(in: 0..<voters.count)
        let victims = (0..<random.next(in: 1..<(voters.count + 1) / 2)).map { voters[(first + $0) % voters.count] }

        let known = victims.map { $0.servedIndex ?? LogIndex(.max) }.max() ?? .zero
        let areVictimsKnown = voters.allSatisfy {
            isSound($0) && ($0.driver?.core.store.numbers().persistedIndex ?? .zero) >= known
        }
        guard areVictimsKnown else { return }

        for machine in victims {
            kill(machine, losesPower: false, delay: time(10_000_000..<3_000_000_000))
            trace.note(.damage, time: now, member: machine.index, 0, 0, 0, "wipe")
            counters.wipes += 1
            emptyDisk(of: machine)
            forget(machine)
        }
    }

    func emptyDisk(of machine: Machine) {
        machine.fileSystem = MemoryFileSystem(seed: random.next())
        machine.replaceStore(by: MemoryBackend())
        machine.note = nil
    }

    func removeLog(of machine: Machine) {
        // A member that has never served may have no store yet. Removing its log would amount to wiping its disk.
        guard machine.servedIndex != nil, !machine.hasLostLog else { return }
        trace.note(.damage, time: now, member: machine.index, 0, 0, 0, "no log")
        deleteSegments(of: machine)
    }

    func deleteSegments(of machine: Machine) {
        for name in (try? machine.fileSystem.list(Machine.logDirectory)) ?? [] where name.hasSuffix(".wal") {
            try? machine.fileSystem.remove(Machine.logDirectory + "/" + name)
        }
    }

    /// False if so many members are damaged that the cluster must wait for its operator. A member that lags may still
    /// need a quorum of an earlier configuration.
    var hasIntactQuorum: Bool {
        guard options.repairs else { return true }

        return configurations.allSatisfy { state in
            let intact = state.voters.compactMap { machine($0) }.filter { machine in
                let isUndamaged = !machine.hasLostLog && !machine.needsRepair && !machine.hasCorruptValue
                return isUndamaged && (machine.status != .removed || !hasDamagedMember)
            }
            return intact.count > state.voters.count / 2
        }
    }

    private var hasDamagedMember: Bool { machines.contains { $0.hasLostLog || $0.needsRepair } }

    // MARK: The log

    /// Returns whether the two members have ever been the only voters. One of them may then vote for the other while it
    /// recovers.
    func isPair(_ one: MemberID, _ other: MemberID) -> Bool {
        configurations.contains { $0.voters.sorted() == [one, other].sorted() }
    }

    /// Tells the checkers that the member has lost its log.
    func forget(_ machine: Machine) {
        machine.hasLostLog = true
        machine.hasBegunRecovery = true
        durability.forgot(machine.id)
        recovery.forgot(machine.id)
    }

    /// Tells the checkers what a process that has just started has forgotten.
    func noteRecovery(_ machine: Machine, _ core: MemberParts) {
        if core.replica.isRecovering {
            forget(machine)
            // An earlier start may have moved the damaged log aside, and failed afterwards.
            let isAside = machine.logDamage.flatMap { try? machine.fileSystem.exists($0.path + ".damaged") } == true
            if core.recovery.lossOfLog != nil || isAside { machine.logDamage = nil }
            if options.bug == .voteWhileRecovering { hand(machine, .acceptLoss) }
            if options.bug == .forgetRecovery { try? machine.lostLog.endRecovery() }
        }

        if machine.hasLostLog { durability.installed(machine.id, through: core.store.appliedIndex) }
    }

    /// Restarts a member that has learned that its log lacks entries.
    func restart(_ machine: Machine, after loss: RaftError) {
        machine.previousRun = .logLost("\(loss)")
        kill(machine, losesPower: false, delay: time(1_000_000..<50_000_000))
    }

    func endRecoveryIfComplete(_ machine: Machine, _ driver: MemberDriver) {
        guard machine.hasLostLog, driver.hasBegun else { return }

        let hasRecovered = !driver.raft.isRecovering && !driver.raft.isEmpty && !driver.raft.isAcceptingLoss
        guard hasRecovered, (try? machine.lostLog.endRecovery()) != nil else { return }

        machine.hasLostLog = false
        counters.recoveries += 1
    }

    /// Plants bugs in the messages about a recovery.
    func withBug(_ message: Message) -> Message {
        var message = message
        if options.bug == .trustWiped { message.knowsReceiver = false }
        if options.bug == .forgetFences || options.bug == .forgetFloor { message.fence = .zero }
        if options.bug == .fenceMove, usesAddresses, message.fence != .zero {
            // The floor's record and the move follow the floor.
            message.fence = EntryID(term: message.fence.term, index: message.fence.index.advanced(by: 2))
        }
        let requestsVote = message.type == .vote || message.type == .preVote
        if options.bug == .vouchAlways, requestsVote, message.context.isEmpty {
            message.context = Message.vouchContext
        }
        if options.bug == .trustStalePartner, message.context == Message.vouchContext { message.commit = LogIndex(1) }

        guard options.bug == .countRecovering else { return message }
        // The recovery is hidden from the leader. The leader's messages are forged, so that the recovering member
        // believes that the leader knows of it.
        let receiver = machine(message.to)
        let isTold = message.type.isFromLeader && receiver?.driver?.raft.isRecovering == true
        message.recovery = isTold ? receiver?.options.replica.nonce ?? 0 : 0
        if isTold, message.type == .heartbeat { message.index = message.commit.advanced(by: 1) }
        return message
    }

    // MARK: The store

    /// Makes one attempt to get another member's image. Returns whether the machine can start.
    func repair(_ machine: Machine) throws(Violation) -> Bool {
        guard let rules = try? RepairRules(logDirectory: Machine.logDirectory, machine.fileSystem) else { return false }

        let donor = machines[random.next(in: 0..<machines.count)]
        guard donor.status == .running, donor.wrongSince == nil, !donor.hasCorruptValue,
            !network.isCut(from: donor.index, to: machine.index), let reader = try? donor.backend.makeReader()
        else { return false }

        let image = MemoryBackend()
        var refusal: RepairRules.RepairRefusal?
        do {
            let writer = try SnapshotWriter(
                reader: reader, clusterID: Self.clusterID, memberID: donor.id, options: SnapshotOptions())
            let restore = try SnapshotRestore(into: image)
            while let chunk = try writer.nextChunk() { try chunk.withUnsafeBytes { try restore.append($0) } }
            let last = EntryID(term: writer.header.appliedTerm, index: writer.header.appliedIndex)
            guard last.index > .zero else { return false }
            _ = try restore.finish { refusal = rules.accept(&$0, last: last, bootstrap: 0) }
        } catch { throw Violation("snapshot", "an undamaged store cannot be copied: \(error)") }

        if refusal == .tooOld { return false }
        if let refusal { throw Violation("snapshot", "a sound image is refused for a repair: \(refusal)") }

        trace.note(.install, time: now, member: machine.index, 0, 0, UInt64(machine.incarnation), "repair")
        counters.repairs += 1
        machine.replaceStore(by: image)
        return true
    }
}
