import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

/// The faults and changes that the simulation causes.
extension Simulation {
    private enum Disturbance {
        case crash, crashAll, crashWhileWriting, pause, partition, oneWay, clog, failDisk, failCommit, fillDisk,
            slowDisks, stallReads, jumpClock
        case transfer, changeMembers
    }

    func scheduleNemesis() {
        queue.add(.nemesis, at: now + time(1_000_000..<2 * options.nemesisNanoseconds))
    }

    /// Injects one random fault of the kinds that this run allows, and schedules the next one.
    func disturb() throws(Violation) {
        guard phase == .safety else { return }
        scheduleNemesis()

        let possible = disturbances
        guard !possible.isEmpty else { return }
        let machine = machines[random.next(in: 0..<machines.count)]
        switch possible[random.next(in: 0..<possible.count)] {
        case .crash: if machine.isUp { kill(machine, losesPower: drawPowerLoss(), delay: drawOutage()) }
        case .crashAll:
            guard random.chance(oneIn: 3) else { return }
            let losesPower = drawPowerLoss()
            for machine in machines where machine.isUp { kill(machine, losesPower: losesPower, delay: drawOutage()) }
        case .crashWhileWriting: failDisk(machine, forever: true)
        case .pause: if machine.status == .running { pause(machine, nanoseconds: time(20_000_000..<5_000_000_000)) }
        case .partition: partition()
        case .oneWay: cutSomeLinks()
        case .clog: clog()
        case .failDisk: failDisk(machine, forever: false)
        case .failCommit: failCommit(machine)
        case .fillDisk: fillDisk(machine)
        case .slowDisks: slowDisks()
        case .stallReads: stallReads(machine)
        case .jumpClock: jumpClock(machine)
        case .transfer: transferLeadership()
        case .changeMembers: try changeMembers()
        }
    }

    /// The faults that this run allows. A fault that is listed twice is drawn twice as often.
    private var disturbances: [Disturbance] {
        var list: [Disturbance] = []
        if options.crashes { list += [.crash, .crash, .crashAll] }
        if options.crashes, options.losesPower { list += [.crashWhileWriting] }
        if options.pauses { list.append(.pause) }
        if options.cutsNetwork { list += [.partition, .partition] }
        if options.cutsOneWay { list.append(.oneWay) }
        if options.clogsLinks { list.append(.clog) }
        if options.failsOperations { list += [.failDisk, .failCommit] }
        if options.fillsDisks { list.append(.fillDisk) }
        if options.slowsDisks { list.append(.slowDisks) }
        if options.stallsReads { list.append(.stallReads) }
        if options.jumps { list.append(.jumpClock) }
        if options.transfers { list.append(.transfer) }
        if options.changesMembers { list += [.changeMembers, .changeMembers] }
        return list
    }

    private func drawPowerLoss() -> Bool { options.losesPower && !random.chance(oneIn: 3) }

    private func drawOutage() -> UInt64 {
        random.chance(oneIn: 3) ? time(1_000_000_000..<8_000_000_000) : time(10_000_000..<500_000_000)
    }

    // MARK: Network

    private func begin(_ kind: Fault.Kind, for nanoseconds: UInt64) {
        faults.append(Fault(kind: kind))
        queue.add(.heal(fault: faults.count - 1), at: now + nanoseconds)
    }

    /// Cuts off one member, or cuts the cluster into two sides.
    private func partition() {
        guard machines.count > 1 else { return }

        var side = Set<Int>()
        if random.chance(oneIn: 2) {
            // Cutting off the leader has a greater effect.
            let leader = machines.first { $0.driver?.isLeader == true }?.index
            side.insert(random.chance(oneIn: 2) ? leader ?? 0 : random.next(in: 0..<machines.count))
        } else {
            for index in machines.indices where random.chance(oneIn: 2) { side.insert(index) }
        }

        var links: [(from: Int, to: Int)] = []
        for a in machines.indices {
            for b in machines.indices where side.contains(a) != side.contains(b) { links.append((a, b)) }
        }
        cut(links)
    }

    private func cutSomeLinks() {
        var links: [(from: Int, to: Int)] = []
        for a in machines.indices {
            for b in machines.indices where a != b && random.chance(oneIn: 4) { links.append((a, b)) }
        }
        cut(links)
    }

    private func cut(_ links: [(from: Int, to: Int)]) {
        guard !links.isEmpty else { return }

        counters.partitions += 1
        trace.note(.cut, time: now, UInt64(faults.count), UInt64(links.count))
        network.cut(links)
        noteUnreachableMembers()
        begin(
            .cut(links),
            for: random.chance(oneIn: 4) ? time(4_000_000_000..<15_000_000_000) : time(50_000_000..<4_000_000_000))
    }

    /// Records which members no message can reach from now on.
    func noteUnreachableMembers() {
        for machine in machines {
            let isUnreachable = machines.count > 1 && network.isUnreachable(machine.index)
            if isUnreachable {
                if machine.unreachableSince == nil { machine.unreachableSince = now }
            } else {
                machine.unreachableSince = nil
                // The checker forbids an isolated member to raise its term. That does not apply to a reachable member.
                election.setIsolated(machine.id, term: nil)
            }
        }
    }

    func heal(_ fault: Int) {
        guard !faults[fault].isOver else { return }
        faults[fault].isOver = true
        trace.note(.heal, time: now, UInt64(fault))

        switch faults[fault].kind {
        case .cut(let links):
            network.heal(links)
            noteUnreachableMembers()
            for link in links { openLink(from: link.from, to: link.to) }
        case .fullDisk(let member):
            machines[member].freeDisk()
        case .slowDisks:
            for machine in machines { machine.slowSyncNanoseconds = nil }
        }
    }

    /// Delays the messages from one member to some of the others.
    private func clog() {
        guard machines.count > 1 else { return }

        let from = random.next(in: 0..<machines.count)
        let nanoseconds = time(50_000_000..<3_000_000_000)
        for to in machines.indices where to != from && random.chance(oneIn: 2) {
            trace.note(.clog, time: now, member: from, UInt64(to), nanoseconds / 1_000_000)
            network.clog(from: from, to: to, until: now + nanoseconds)
        }
    }

    // MARK: Disks and clocks

    /// Makes one of the next file operations fail. With `forever` all later ones fail, too, like at a power loss: the
    /// process dies in the middle of a write.
    private func failDisk(_ machine: Machine, forever: Bool) {
        guard machine.isUp || machine.status == .down else { return }
        let count = random.next(in: 1..<40)
        trace.note(.disk, time: now, member: machine.index, UInt64(count))
        machine.hasInjectedFault = true
        machine.fileSystem.inject(MemoryFault(after: count, forever: forever))
    }

    private func failCommit(_ machine: Machine) {
        guard machine.isUp else { return }
        machine.hasInjectedFault = true
        trace.note(.disk, time: now, member: machine.index, 0, 0, 0, "commit")
        machine.backend.failCommit(
            number: random.next(in: 1..<3), outcome: random.chance(oneIn: 2) ? .lost : .stored)
    }

    private func fillDisk(_ machine: Machine) {
        guard machine.isUp, !machine.isDiskFull, let usedBytes = machine.usedBytes else { return }
        machine.hasInjectedFault = true
        counters.fullDisks += 1
        trace.note(.disk, time: now, member: machine.index, 0, 0, 0, "full")
        machine.fillDisk(usedBytes: usedBytes, freeBytes: random.next(in: 0..<3) * 4096)
        begin(.fullDisk(member: machine.index), for: time(500_000_000..<6_000_000_000))
    }

    private func slowDisks() {
        let nanoseconds = time(300_000_000..<2_000_000_000)
        counters.slowDisks += 1
        trace.note(.disk, time: now, 0, 0, 0, "slow")
        for machine in machines { machine.slowSyncNanoseconds = nanoseconds }
        begin(.slowDisks, for: time(1_000_000_000..<10_000_000_000))
    }

    /// Makes the store's reads hang on one machine, on the leader or on all. Any entry may need a record, so no entry
    /// is applied meanwhile. Some stalls last long enough for a leader to give way.
    private func stallReads(_ machine: Machine) {
        let nanoseconds =
            random.chance(oneIn: 6) ? time(10_000_000_000..<16_000_000_000) : time(20_000_000..<2_000_000_000)
        let leader = machines.first { $0.driver?.isLeader == true } ?? machine

        counters.stalledReads += 1
        for machine in [[machine], [leader], machines][random.next(in: 0..<3)] where machine.readsHangUntil <= now {
            trace.note(.disk, time: now, member: machine.index, nanoseconds / 1_000_000, 0, 0, "reads")
            machine.readsHangUntil = now + nanoseconds
        }
    }

    private func jumpClock(_ machine: Machine) {
        let nanoseconds = time(100_000_000..<4_000_000_000)
        trace.note(.clock, time: now, member: machine.index, nanoseconds / 1_000_000)
        leases.jumpedNanoseconds += nanoseconds
        machine.clock.jump(nanoseconds: nanoseconds, at: now)
    }

    private func transferLeadership() {
        guard let leader = machines.first(where: { $0.status == .running && $0.driver?.isLeader == true }) else {
            return
        }
        let target = machines[random.next(in: 0..<machines.count)]
        counters.transfers += 1
        trace.note(.transfer, time: now, member: leader.index, UInt64(target.index))
        hand(leader, .transferLeadership(to: target.id))
    }
}
