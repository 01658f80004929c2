import MemberCore
import Primitives
import RaftCore

/// A phase of some runs. The idle cluster must become quiescent. Then its leader fails, and the members must stop
/// following it within a time limit.
extension Simulation {
    enum LeaderFailure: CaseIterable { case silence, stalledDisk, stop }

    /// Stalls and clogs of the safety phase end within this time.
    private static let calmNanoseconds = 4 * Duration.second
    /// Two election timeouts, and a margin for slow clocks and messages. The election itself has no certain limit.
    private static let failoverNanoseconds = 3 * Duration.second

    func runFailover(_ failure: LeaderFailure) throws(Violation) {
        let (members, calm) = (finalMembers, now + Self.calmNanoseconds)
        beginPhase(.failover)
        try expect("the idle cluster is not quiescent", within: 30 * Duration.second) {
            now > calm && members.allSatisfy { $0.driver?.raft.isQuiescent == true }
        }
        guard let leader = members.first(where: { $0.driver?.isLeader == true }), let driver = leader.driver else {
            throw Violation("failover", "a cluster without a leader is quiescent; \(status)")
        }
        let (followers, term) = (members.filter { $0 !== leader }, driver.raft.term)
        counters.failovers += 1
        switch failure {
        case .silence: pause(leader, nanoseconds: Self.failoverNanoseconds)
        case .stalledDisk: (driver.isLogStalled, driver.logBusySince) = (true, leader.clock.now(at: now))
        case .stop: driver.isStopping = true
        }
        hand(failure == .stop ? leader : followers[0], .wake)
        try expect("the leader is still followed after its \(failure)", within: Self.failoverNanoseconds) {
            followers.allSatisfy { $0.driver?.raft.leader != leader.id || $0.driver?.raft.term != term }
        }
        (driver.isLogStalled, driver.logBusySince, driver.isStopping) = (false, nil, false)
        try runConvergence()
    }

    private func expect(_ complaint: String, within nanoseconds: UInt64, _ condition: () -> Bool) throws(Violation) {
        let end = now + nanoseconds
        while !condition() {
            guard try advance(), now < end else { throw Violation("failover", "\(complaint); \(status)") }
        }
    }
}
