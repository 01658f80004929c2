import Fakes
import IOInterfaces
import MVCC
import MemberCore
import Primitives
import RaftCore
import Snapshots
import StateMachine
import WriteAheadLog

/// Members that repair their stores and recover lost logs, as `OpenedMember`, `StoreRepair` and `LogRecovery` do in
/// production.
extension Simulation {
    // MARK: Faults

    /// Empties the disks of a minority. The others must know from their stores that those members have taken part.
    func wipe() throws(Violation) {
        let voters = configuration.voters.compactMap { machine($0) }
        let first = random.next(in: 0..<voters.count)
        let victims = (0..<random.next(in: 1..<(voters.count + 1) / 2)).map { voters[(first + $0) % voters.count] }
        let known = victims.map { $0.servedIndex ?? LogIndex(.max) }.max() ?? .zero
        guard voters.allSatisfy({ isSound($0) && $0.driver?.core.store.numbers().persistedIndex ?? .zero >= known })
        else { return }
        for machine in victims {
            kill(machine, losesPower: false, delay: time(10_000_000..<3_000_000_000))
            trace.note(.damage, time: now, member: machine.index, 0, 0, 0, "wipe")
            counters.wipes += 1
            machine.fileSystem = MemoryFileSystem(seed: random.next())
            machine.replaceStore(by: MemoryBackend())
            forget(machine)
        }
    }

    func removeLog(of machine: Machine) {
        let names = ((try? machine.fileSystem.list(Machine.logDirectory)) ?? []).filter { $0.hasSuffix(".wal") }
        // Without a store, that would be a wipe.
        guard machine.servedIndex != nil, !machine.isForgetful, !names.isEmpty else { return }
        trace.note(.damage, time: now, member: machine.index, 0, 0, 0, "no log")
        for name in names { try? machine.fileSystem.remove(Machine.logDirectory + "/" + name) }
    }

    /// False if so many members are damaged that the cluster must wait for its operator. A member that lags may still
    /// need a quorum of an earlier configuration.
    var hasIntactQuorum: Bool {
        !options.repairs
            || configurations.allSatisfy { state in
                let intact = state.voters.compactMap { machine($0) }.filter { machine in
                    !machine.isForgetful && !machine.needsRepair && !machine.isRecordFlipped
                        && (machine.status != .removed || !hasDamagedMember)
                }
                return intact.count > state.voters.count / 2
            }
    }

    private var hasDamagedMember: Bool { machines.contains { $0.isForgetful || $0.needsRepair } }

    // MARK: The log

    private func forget(_ machine: Machine) {
        machine.isForgetful = true
        durability.forgot(machine.id)
        recovery.forgot(machine.id)
    }

    /// Tells the checkers what a process that has just started has forgotten.
    func noteRecovery(_ machine: Machine, _ core: MemberParts) {
        if core.replica.isRecovering {
            forget(machine)
            // An earlier start may have set the damaged log aside, and failed afterwards.
            let isAside = machine.logDamage.flatMap { try? machine.fileSystem.exists($0.path + ".damaged") } == true
            if core.recovery.lossOfLog != nil || isAside { machine.logDamage = nil }
            if options.bug == .voteWhileRecovering { hand(machine, .abandonRecovery) }
            if options.bug == .forgetRecovery { try? machine.lostLog.endRecovery() }
        }
        if machine.isForgetful { durability.installed(machine.id, through: core.store.appliedIndex) }
    }

    /// Restarts a member that has learned that it was wiped.
    func beginRecovery(_ machine: Machine) {
        try? machine.lostLog.beginRecovery()
        kill(machine, losesPower: false, delay: time(1_000_000..<50_000_000))
    }

    func endRecoveryIfComplete(_ machine: Machine, _ driver: MemberDriver) {
        guard machine.isForgetful, driver.hasBegun, !driver.raft.isRecovering, !driver.raft.isEmpty,
            (try? machine.lostLog.endRecovery()) != nil
        else { return }
        machine.isForgetful = false
        counters.recoveries += 1
    }

    /// Plants bugs in the messages about a recovery.
    func withBug(_ message: Message) -> Message {
        var message = message
        if options.bug == .trustWiped { message.knowsReceiver = false }
        guard options.bug == .countRecovering else { return message }
        // The leader hears of no recovery, and the member takes it for informed.
        let receiver = machine(message.to)
        let isTold = message.type.isFromLeader && receiver?.driver?.raft.isRecovering == true
        message.recovery = isTold ? receiver?.options.replica.nonce ?? 0 : 0
        if isTold, message.type == .heartbeat { message.index = message.commit.advanced(by: 1) }
        return message
    }

    // MARK: The store

    /// Makes one attempt to get another member's image. Returns whether the machine can start.
    func repair(_ machine: Machine) throws(Violation) -> Bool {
        let rules: RepairRules
        do throws(WALError) { rules = try RepairRules(logDirectory: Machine.logDirectory, machine.fileSystem) } catch {
            guard RepairRules.isLoss(error), (try? machine.lostLog.setAside()) != nil else { return false }
            machine.options.founding = .joining(clusterID: Self.clusterID, members: machine.options.founding.members)
            machine.logDamage = nil
            machine.replaceStore(by: MemoryBackend())
            forget(machine)
            return true
        }
        let donor = machines[random.next(in: 0..<machines.count)]
        guard donor.status == .running, donor.wrongSince == nil, !donor.isRecordFlipped,
            !network.isCut(from: donor.index, to: machine.index), let reader = try? donor.backend.makeReader()
        else { return false }
        let image = MemoryBackend()
        var refusal: RepairRules.Refusal?
        do {
            let writer = try SnapshotWriter(
                reader: reader, clusterID: Self.clusterID, memberID: donor.id, options: SnapshotOptions())
            let restore = try SnapshotRestore(into: image)
            while let chunk = try writer.nextChunk() { try chunk.withUnsafeBytes { try restore.append($0) } }
            let last = EntryID(term: writer.header.appliedTerm, index: writer.header.appliedIndex)
            guard last.index > .zero else { return false }
            _ = try restore.finish { refusal = rules.accept(&$0, last: last, founding: 0) }
        } catch { throw Violation("snapshot", "an undamaged store cannot be copied: \(error)") }
        if refusal == .tooOld { return false }
        if let refusal { throw Violation("snapshot", "a sound image is refused for a repair: \(refusal)") }
        trace.note(.install, time: now, member: machine.index, 0, 0, UInt64(machine.life), "repair")
        counters.repairs += 1
        machine.replaceStore(by: image)
        return true
    }
}
