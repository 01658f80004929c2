import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// The last phase of some runs. An ordinary operating accident happens to the cluster, and the members must start
/// without losing more writes than the operator has given up.
///
/// A mishap can create a second history, so the checkers that assume a single history are off, as in a restoration.
extension Simulation {
    enum Mishap: CaseIterable, Sendable {
        /// A member boots without its disk, recovers, acknowledges writes, and later gets the old disk back.
        case missingMount
        /// A majority loses its logs, and the operator accepts the loss on each of those hosts.
        case lostMajority
        /// A member loses its disk, and its flags name only itself.
        case wipedFirstMember
        /// A copy of a running member's disk is started on another machine.
        case copiedDisk
        /// All but one member are lost, and that one is started with `--force-new-cluster`.
        case lastSurvivor
        /// One of two members loses its log.
        case halfOfPair
        /// One member's state is wrong, and others repair their stores while a minority is away.
        case wrongDonor
        /// The operator removes a sound member while another recovers.
        case hastyRemoval
        /// One of two members runs with `--force-new-cluster`, and later boots without its disk beside its outdated
        /// partner.
        case stalePartner
        /// A member of a cluster with join tokens loses its key.
        case lostKey
        /// A member moves to a new machine, and its old machine comes back.
        case oldMachine
        /// Members get new addresses, and keep their disks.
        case quietMove
    }

    private static let otherClusterID: UInt64 = 0xc2

    func runMishap(_ mishap: Mishap) throws(Violation) {
        let members: [Machine] = finalMembers
        let first: Int = random.next(in: 0..<members.count)
        let voters: [Machine] = (members[first...] + members[..<first]).filter { configuration.voters.contains($0.id) }
        guard voters.count >= 2 else { return }

        beginPhase(.restoration)
        stopAll()
        for machine in members { machine.flags.repairs = true }
        for machine in members { try bringBack(machine) }
        _ = try write(count: random.next(in: 1..<10))
        try settle()

        let suitsPair: Bool = [.lastSurvivor, .copiedDisk, .stalePartner, .lostKey, .oldMachine, .quietMove].contains(
            mishap)
        let chosen: Mishap = voters.count == 2 && !suitsPair ? .halfOfPair : mishap
        switch chosen {
        case .missingMount: try missMount(voters)
        case .lostMajority: try loseMajority(voters)
        case .wipedFirstMember: try wipeFirstMember(voters)
        case .copiedDisk: try startCopy(of: voters[0])
        case .lastSurvivor: try force(voters[0])
        case .halfOfPair: try loseLog(of: voters[0], among: voters)
        case .wrongDonor: try repairBesideWrongState(voters)
        case .hastyRemoval: try removeDuringRecovery(voters)
        case .stalePartner: try voters.count == 2 ? meetStalePartner(voters) : loseLog(of: voters[0], among: voters)
        case .lostKey: try loseKey(voters)
        case .oldMachine: try bringBackOldMachine(voters)
        case .quietMove: try moveQuietly(voters)
        }
    }

    private func missMount(_ voters: [Machine]) throws(Violation) {
        let victim: Machine = voters[0]
        let laggards: [Machine] = Array(voters[1...].prefix((voters.count - 1) / 2))

        // The victim boots on an empty disk, and recovers from the other members.
        leaveOut([victim])
        let fileSystem = victim.fileSystem
        let backend = victim.backend
        let note = victim.note
        emptyDisk(of: victim)
        try recover(victim)

        // The laggards miss some writes, which therefore depend on the victim's new disk.
        leaveOut(laggards)
        _ = try write(count: random.next(in: 1..<20))
        let revision: Int64 = newestRevision
        stopAll()
        try pass(seconds: 5)

        // The old disk returns. The victim and the laggards all lack those writes, so they must not elect a leader.
        victim.fileSystem = fileSystem
        victim.backend = backend
        victim.note = note
        counters.oldDisks += 1
        for machine in laggards + [victim] { try bringBack(machine) }
        try pass(seconds: 10)

        for machine in voters { try bringBack(machine) }
        try expect(voters, keep: revision)
    }

    private func loseMajority(_ voters: [Machine]) throws(Violation) {
        leaveOut([voters[random.next(in: 0..<voters.count)]])
        _ = try write(count: random.next(in: 1..<20))
        stopAll()
        try pass(seconds: 5)

        let victims: [Machine] = Array(voters.prefix((voters.count + 1) / 2))
        let running: [Machine] = Array(voters.prefix(random.next(in: voters.count / 2 + 1..<voters.count + 1)))
        for machine in victims { deleteSegments(of: machine) }
        for machine in running { try bringBack(machine) }
        try pass(seconds: 3)

        let revision: Int64 = newestRevision
        for machine in victims {
            try? machine.lostLog.acceptLoss()
            hand(machine, .acceptLoss)
            counters.lossesAccepted += 1
            if random.chance(oneIn: 3) { kill(machine, losesPower: true, delay: time(0..<Duration.second)) }
            try pass(seconds: [0, 0, 10][random.next(in: 0..<3)])
        }

        try expect(running, keep: revision)
    }

    private func wipeFirstMember(_ voters: [Machine]) throws(Violation) {
        let victim: Machine = voters[0]
        let revision: Int64 = newestRevision
        let isFirstUp: Bool = random.chance(oneIn: 2)

        if isFirstUp { stopAll() } else { leaveOut([victim]) }
        emptyDisk(of: victim)
        var soleMember: ClusterMember = Self.member(victim.index)
        soleMember.peerURLs = victim.peerURLs
        victim.flags.cluster = .new(clusterID: Self.otherClusterID, members: [soleMember])
        try bringBack(victim)

        if isFirstUp {
            // A single member of the old cluster has no leader, so its call must not stop the new cluster.
            try bringBack(voters[1])
            try pass(seconds: 5)
            guard victim.isUp else {
                throw Violation("mishap", "a caller without a leader has stopped member \(victim.id.rawValue)")
            }
            for machine in voters { try bringBack(machine) }
            try pass(seconds: 10)
            // A service manager restarts the victim.
            try bringBack(victim)
        }

        guard victim.driver?.core.identity.clusterID != Self.otherClusterID else {
            throw Violation("mishap", "member \(victim.id.rawValue) serves an empty store beside its cluster")
        }
        try expect(isFirstUp ? Array(voters[1...]) : voters, keep: revision)
    }

    private func startCopy(of original: Machine) throws(Violation) {
        useAddresses()
        let copy: Machine = copyToNewMachine(original)

        // A copy with a token and a name of its own must be refused even while the original is down.
        if random.chance(oneIn: 2) {
            copy.flags.joiningName = "another"
            leaveOut([original])
        }

        guard case .refuses? = try? open(copy) else {
            throw Violation("mishap", "a copy of member \(original.id.rawValue) starts beside its cluster")
        }
        counters.copiesRefused += 1
    }

    private func force(_ survivor: Machine) throws(Violation) {
        let revision: Int64 = newestRevision
        stopAll()
        try armForce(of: survivor)
        // The flag stays in the settings, so the second start has it too.
        for _ in 0..<2 {
            try bringBack(survivor)
            try expect([survivor], keep: revision)
            leaveOut([survivor])
        }
    }

    private func loseLog(of victim: Machine, among voters: [Machine]) throws(Violation) {
        // A leader records that the cluster has two voters only after its first tick.
        try pass(seconds: 5)
        _ = try write(count: random.next(in: 1..<10))
        let revision: Int64 = newestRevision

        let allRestart: Bool = random.chance(oneIn: 2)
        let isEmptied: Bool = random.chance(oneIn: 2)
        leaveOut(allRestart ? voters : [victim])
        if isEmptied { emptyDisk(of: victim) } else { deleteSegments(of: victim) }
        if !isEmptied, random.chance(oneIn: 2) { deleteSideFiles(of: victim) }

        for machine in voters[1...] { try bringBack(machine) }
        let needsOperator = voters.count == 2 && allRestart && isEmptied
        if needsOperator { try expectWait(of: victim) } else { try recover(victim) }
        if voters.count == 2 { counters.pairRecoveries += 1 }
        try expect(voters, keep: revision)
    }

    private func meetStalePartner(_ voters: [Machine]) throws(Violation) {
        let victim: Machine = voters[0]
        try pass(seconds: 5)
        try force(victim)
        victim.flags.forceNewCluster = false
        emptyDisk(of: victim)

        try bringBack(voters[1])
        try expectWait(of: victim)
        try expect(voters, keep: 0)
    }

    /// Checks that an empty member of a pair waits for the operator's command before it takes the data of a partner
    /// that has restarted, because that partner may be stale.
    private func expectWait(of victim: Machine) throws(Violation) {
        victim.hasLostLog = true
        for _ in 0..<2 {
            leaveOut([victim])
            try bringBack(victim)
            try pass(seconds: 10)
            guard !running.contains(where: { $0.1.isLeader }) else {
                throw Violation("mishap", "a partner that may be stale refills member \(victim.id.rawValue)")
            }
        }

        try wait("a recovery's beginning") { victim.driver?.raft.isRecovering == true }
        try? victim.lostLog.acceptLoss()
        hand(victim, .acceptLoss)
        counters.stalePartners += 1
    }

    // MARK: Helpers

    /// Sets `--force-new-cluster` as the manual says: after a start without it.
    private func armForce(of machine: Machine) throws(Violation) {
        machine.flags.forceNewCluster = false
        try bringBack(machine)
        leaveOut([machine])
        machine.flags.forceNewCluster = true
    }

    /// Removes the start markers and the repair note, as the loss of the log's directory does.
    private func deleteSideFiles(of machine: Machine) {
        for marker in StartMarker.allCases { try? machine.markers.clear(marker) }
        machine.note = nil
    }

    var newestRevision: Int64 { running.map { $0.1.core.store.currentRevision }.max() ?? 0 }

    private func recover(_ machine: Machine) throws(Violation) {
        machine.hasLostLog = true
        try bringBack(machine)
        try wait("a recovery") { !machine.hasLostLog }
    }

    /// Checks that the members elect a leader which has `revision`, and that all of them keep running and apply new
    /// writes.
    func expect(_ members: [Machine], keep revision: Int64) throws(Violation) {
        try wait("a leader") { running.contains { $0.1.core.replica.isReadyLeader } }
        for (machine, driver) in running
        where driver.core.replica.isReadyLeader && driver.core.store.currentRevision < revision {
            throw Violation("mishap", "member \(machine.id.rawValue) leads without revision \(revision)")
        }

        _ = try write(count: 3)
        try wait("all members") { members.allSatisfy { $0.isLeftOut || $0.isUp && !$0.hasLostLog } }
        try settle()
        if let stopped = members.first(where: \.isLeftOut) {
            throw Violation("mishap", "member \(stopped.id.rawValue) has stopped; \(status)")
        }
    }
}
