import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Synchronization

/// A phase of some runs. The leader of the idle cluster fails, and the members must stop following it within a time
/// limit.
extension Simulation {
    enum LeaderFailure: CaseIterable { case silence, stalledDisk, stop }

    /// Stalls and clogs of the safety phase end within this time.
    private static let calmNanoseconds = 4 * Duration.second
    /// Two election timeouts, and a margin for slow clocks and messages. The election itself has no certain limit.
    private static let failoverNanoseconds = 3 * Duration.second

    func runFailover(_ failure: LeaderFailure) throws(Violation) {
        beginPhase(.failover)
        let (leader, driver) = try calmLeader()
        let followers = finalMembers.filter { $0 !== leader }
        let term = driver.raft.term
        let crashes = counters.crashes

        counters.failovers += 1
        switch failure {
        case .silence: pause(leader, nanoseconds: Self.failoverNanoseconds)
        case .stalledDisk:
            driver.isLogStalled = true
            driver.logBusySince = leader.clock.now(at: now)
            put(at: leader)
        case .stop: driver.isStopping = true
        }

        // A commit failure that was injected in the safety phase may still crash a process. The time limit does not
        // hold then.
        try expect("failover", "the leader is still followed after its \(failure)", within: Self.failoverNanoseconds) {
            followers.allSatisfy { $0.driver?.raft.leader != leader.id || $0.driver?.raft.term != term }
                || counters.crashes > crashes
        }

        driver.isLogStalled = false
        driver.logBusySince = nil
        driver.isStopping = false
        schedule(leader)
        try runConvergence()
    }

    /// Waits until the faults have no effects any more, and all members serve and follow one leader. A store-only
    /// member must have handed the leadership over by then.
    func calmLeader() throws(Violation) -> (Machine, MemberDriver) {
        let members = finalMembers
        let calm = now + Self.calmNanoseconds
        var found: (Machine, MemberDriver)?
        try expect("liveness", "the idle cluster has no leader", within: 60 * Duration.second) {
            guard now > calm, let leader = readyLeader, let driver = leader.driver else { return false }
            found = (leader, driver)
            if driver.core.stateMachine.published.withLock({ $0.table.storeOnly }).contains(leader.id) { return false }
            return members.allSatisfy {
                $0.acceptsClients && $0.driver?.raft.leader == leader.id && $0.driver?.raft.term == driver.raft.term
            }
        }

        guard let found else { invariantFailed("a leader was found and lost") }
        return found
    }

    var readyLeader: Machine? { machines.first { $0.driver?.core.replica.isReadyLeader == true } }

    /// Writes a key without a client. Returns the identity of the request.
    @discardableResult
    func put(at machine: Machine) -> UInt64 {
        ask(.single(.put(key: Client.key(0), value: "v", lease: 0, wantsPrevious: false)), at: machine)
    }

    /// Runs until `condition` holds, or reports a violation in the name of `checker`.
    func expect(
        _ checker: String, _ message: String, within nanoseconds: UInt64, _ condition: () -> Bool
    ) throws(Violation) {
        let end = now + nanoseconds
        while !condition() {
            guard try advance(), now < end else { throw Violation(checker, "\(message); \(status)") }
        }
    }
}
