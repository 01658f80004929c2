import MartletMemberCore
import MartletPrimitives
import Testing

@testable import MartletSimulator

/// Lets a test operate a simulated cluster step by step, without random faults.
extension Simulation {
    /// Returns a cluster whose members have not started yet.
    static func unstarted(members: Int) -> Simulation {
        var options = SimulationOptions(seed: 1, members: members, moves: true)
        options.network = NetworkOptions()
        options.linkNanosecondsMax = 10_000
        options.spareCount = 0
        options.clientCount = 0
        options.watcherCount = 0
        options.preVote = true
        options.repairs = true
        options.hasTokens = false
        options.hasStoreOnly = false
        options.leavesForceOn = false
        options.changesUsers = false

        let cluster = Simulation(options)
        cluster.beginPhase(.restoration)
        return cluster
    }

    /// Returns a cluster whose members have served, and dial each other's addresses.
    static func scripted(members: Int = 3) throws -> Simulation {
        let cluster = unstarted(members: members)
        cluster.beginPhase(.convergence)
        try cluster.launch(cluster.machines)
        cluster.beginPhase(.restoration)
        try cluster.beginMoves()
        _ = try cluster.commitWrite()
        try cluster.pass(seconds: 5)
        return cluster
    }

    /// Starts the machines in this order, and leaves them time for several elections.
    func launch(_ chosen: [Machine]) throws {
        for machine in chosen { try bringBack(machine) }
        try pass(seconds: 10)
    }

    func makeLeader(_ machine: Machine) throws {
        hand(try #require(newestLeader), .transferLeadership(to: machine.id))
        try wait("a transfer") { newestLeader === machine }
        try settle()
    }

    /// Commits a write, and kills these machines. Returns the write's revision.
    func writeAndKill(_ chosen: [Machine]) throws -> Int64 {
        let revision = try commitWrite()
        leaveOut(chosen)
        try pass(seconds: 5)
        return revision
    }

    /// Stops a machine, and returns an image of its disk, which starts at the same address.
    func image(of machine: Machine) -> Machine {
        leaveOut([machine])
        let image = copyToNewMachine(machine)
        image.peerURLs = machine.peerURLs
        return image
    }

    func hasLeader(without revision: Int64) -> Bool { newestLeader != nil && newestRevision < revision }
}
