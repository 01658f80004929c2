import MartletLeasing
import MartletPrimitives
import Testing

/// Tests when leases expire, and how fast they are revoked.
@Suite struct LeaseTimeTests {
    /// Simulates 4,000 leases in two hours, with mixed TTLs and random renewals. No lease ends early, every one is
    /// revoked within its TTL plus one second, and the heaps stay proportional to the number of leases.
    @Test(arguments: [UInt64(1), 2]) func hoursOfLeases(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        var configuration = LessorConfiguration()
        configuration.revokesPendingMax = 64
        configuration.checkpointIntervalNanoseconds = 0
        let lessor = Lessor(configuration: configuration)
        lessor.promote(now: 0, extend: second)

        let ttls: [Int64] = [2, 15, 60, 300, 3600, 2 * 3600]
        let leases = Int64(4000)
        let grantingTime = 2 * 3600 * second
        var acknowledged: [LeaseID: (at: UInt64, ttl: Int64)] = [:]
        var renewable: [LeaseID] = []
        var granted: Int64 = 0
        var revoked = 0

        for halfSecond in 0..<UInt64(4 * 3600 * 2 + 2) {
            let now = halfSecond * second / 2
            while granted < leases, UInt64(granted) * grantingTime / UInt64(leases) <= now {
                granted += 1
                let ttl = ttls[random.next(in: 0..<ttls.count)]
                _ = try lessor.grant(id: LeaseID(granted), ttlSeconds: ttl, now: now)
                acknowledged[LeaseID(granted)] = (now, ttl)
                if random.chance(oneIn: 2) { renewable.append(LeaseID(granted)) }
            }
            if now < grantingTime, !renewable.isEmpty {
                renew(lessor, &renewable, &acknowledged, &random, now)
            }

            var expired = lessor.expired(now: now)
            while !expired.isEmpty {
                for id in expired {
                    let lease = try #require(acknowledged[id], "offered twice")
                    acknowledged[id] = nil
                    let end = lease.at + UInt64(lease.ttl) * second
                    #expect(now >= end, "early")
                    #expect(now <= end + second, "late")
                    _ = try lessor.revoke(id: id)
                    revoked += 1
                }
                expired = lessor.expired(now: now)
            }
            if now % (600 * second) == 0 { lessor.checkInvariants() }
        }

        #expect(revoked == leases)
        #expect(lessor.counters.leases == 0)
        #expect(lessor.counters.expired == UInt64(leases))
        lessor.checkInvariants()
    }

    func renew(
        _ lessor: Lessor, _ renewable: inout [LeaseID], _ acknowledged: inout [LeaseID: (at: UInt64, ttl: Int64)],
        _ random: inout PRNG, _ now: UInt64
    ) {
        let index = random.next(in: 0..<renewable.count)
        let id = renewable[index]
        do throws(LeaseError) {
            guard case .renewed(let ttl) = try lessor.renew(id: id, now: now) else { return }
            #expect(ttl == acknowledged[id]?.ttl)
            acknowledged[id]?.at = now
        } catch {
            #expect(error == .notFound)
            #expect(acknowledged[id] == nil)
            renewable.swapAt(index, renewable.count - 1)
            renewable.removeLast()
        }
    }

    @Test func limitsAreKept() throws {
        let lessor = Lessor()
        for id in 1...5000 { _ = try lessor.grant(id: LeaseID(Int64(id)), ttlSeconds: 2, now: 0) }
        #expect(lessor.expired(now: 1 << 62).isEmpty, "only the primary revokes")

        lessor.promote(now: 0, extend: 0)
        #expect(lessor.expired(now: 2 * second - 1).isEmpty)

        let start = 2 * second
        let first = lessor.expired(now: start)
        #expect(first == (1...16).map { LeaseID($0) }, "at most 16 pending, those with lower ids first")
        #expect(lessor.expired(now: start + 1).isEmpty)

        // Expired leases that were not revoked are returned again, and no others.
        #expect(lessor.expired(now: start + 3 * second - 1).isEmpty)
        #expect(lessor.expired(now: start + 3 * second) == first)
        #expect(throws: Never.self) { try lessor.renew(id: LeaseID(1), now: start) == .pending }

        // The revocations are applied as fast as they are returned: 1,000 a second.
        var pending = first
        var revoked = 0
        let window = start + 10 * second
        for step in 0..<2000 {
            for id in pending { _ = try lessor.revoke(id: id) }
            revoked += pending.count
            pending = lessor.expired(now: window + UInt64(step) * second / 1000, limit: 7)
            // The check visits all 5,000 leases, so it runs only every 100 steps.
            if step % 100 == 0 { lessor.checkInvariants() }
            #expect(pending.count <= 7)
            if step == 998 { #expect(revoked + pending.count == 1016) }
        }
        #expect(revoked == 2016)
        #expect(lessor.counters.expired == UInt64(revoked + pending.count))
    }

    @Test func timeToLive() throws {
        let lessor = Lessor()
        let id = LeaseID(9)
        #expect(throws: LeaseError.notPrimary) { try lessor.timeToLive(id: id, now: 0) }
        #expect(throws: LeaseError.notPrimary) { try lessor.renew(id: id, now: 0) }

        lessor.promote(now: 0, extend: 0)
        #expect(throws: LeaseError.notFound) { try lessor.timeToLive(id: id, now: 0) }
        #expect(throws: LeaseError.notFound) { try lessor.renew(id: id, now: 0) }

        _ = try lessor.grant(id: id, ttlSeconds: 10, now: second)
        #expect(try lessor.timeToLive(id: id, now: second) == .init(grantedSeconds: 10, remainingSeconds: 10))
        #expect(try lessor.timeToLive(id: id, now: second + 1) == .init(grantedSeconds: 10, remainingSeconds: 9))

        #expect(try lessor.renew(id: id, now: 5 * second) == .renewed(ttlSeconds: 10))
        #expect(try lessor.timeToLive(id: id, now: 5 * second).remainingSeconds == 10)

        #expect(try lessor.timeToLive(id: id, now: 99 * second) == .init(grantedSeconds: 10, remainingSeconds: 0))
        #expect(try lessor.renew(id: id, now: 15 * second) == .pending, "it has run out: only the log decides now")
    }

    @Test func longestLeaseDoesNotOverflow() throws {
        let lessor = Lessor()
        let late: UInt64 = 1 << 63
        lessor.promote(now: late, extend: 0)
        let id = LeaseID(1)
        _ = try lessor.grant(id: id, ttlSeconds: 9_000_000_000, now: late)
        lessor.promote(now: UInt64.max - second, extend: UInt64.max)
        #expect(lessor.expired(now: UInt64.max - 1).isEmpty)
    }

    /// If the ID of a revoked lease is granted again, the new lease has its own TTL.
    @Test func reusedIDHasItsOwnDeadline() throws {
        let lessor = Lessor()
        lessor.promote(now: 0, extend: 0)
        _ = try lessor.grant(id: LeaseID(1), ttlSeconds: 5, now: 0)
        _ = try lessor.revoke(id: LeaseID(1))
        _ = try lessor.grant(id: LeaseID(1), ttlSeconds: 50, now: second)

        lessor.checkInvariants()
        #expect(lessor.expired(now: 50 * second).isEmpty)
        #expect(lessor.expired(now: 51 * second) == [LeaseID(1)])
    }

    /// Granting and revoking long leases leaves no entries in the heaps.
    @Test func revokedLeasesLeaveTheHeaps() throws {
        let lessor = Lessor()
        lessor.promote(now: 0, extend: 0)
        for id in 1...20_000 {
            _ = try lessor.grant(id: LeaseID(Int64(id)), ttlSeconds: 86_400, now: UInt64(id))
            _ = try lessor.revoke(id: LeaseID(Int64(id)))
        }
        lessor.checkInvariants()
    }
}

/// Tests how checkpoints keep a lease's remaining time across restarts and changes of leader.
@Suite struct LeaseCheckpointTests {
    @Test func leaderChangeRestartsInFullWithoutCheckpoint() throws {
        let lessor = Lessor()
        _ = try lessor.grant(id: LeaseID(1), ttlSeconds: 100, now: 0)
        lessor.promote(now: 50 * second, extend: second)
        #expect(try lessor.timeToLive(id: LeaseID(1), now: 50 * second).remainingSeconds == 101)

        lessor.demote()
        #expect(lessor.leases() == [LeaseID(1)])

        lessor.promote(now: 90 * second, extend: second)
        #expect(lessor.expired(now: 190 * second).isEmpty)
        #expect(lessor.expired(now: 191 * second) == [LeaseID(1)])
    }

    @Test func checkpointsEveryFiveMinutes() throws {
        let lessor = Lessor()
        lessor.promote(now: 0, extend: 0)
        _ = try lessor.grant(id: LeaseID(1), ttlSeconds: 1000, now: 0)
        _ = try lessor.grant(id: LeaseID(2), ttlSeconds: 300, now: 0)

        #expect(lessor.checkpointsDue(now: 299 * second).isEmpty)
        #expect(lessor.checkpointsDue(now: 300 * second) == [LeaseCheckpoint(id: LeaseID(1), remainingSeconds: 700)])
        #expect(lessor.checkpoint(id: LeaseID(1), remainingSeconds: 700)?.remainingSeconds == 700)
        #expect(lessor.checkpointsDue(now: 301 * second).isEmpty)

        let next = lessor.checkpointsDue(now: 600 * second + 1)
        #expect(next == [LeaseCheckpoint(id: LeaseID(1), remainingSeconds: 400)])
        #expect(lessor.checkpointsDue(now: 901 * second).isEmpty, "99 s to go: not worth an entry")

        // A restart keeps the remaining time.
        let records = lessor.records().map { $0.encoded() }
        let restarted = Lessor()
        try restarted.restore(records)
        restarted.promote(now: 5 * second, extend: 0)
        #expect(try restarted.timeToLive(id: LeaseID(1), now: 5 * second).remainingSeconds == 700)
        #expect(try restarted.timeToLive(id: LeaseID(2), now: 5 * second).remainingSeconds == 300)
    }

    @Test func renewalWaitsForTheWithdrawal() throws {
        let lessor = Lessor()
        let id = LeaseID(1)
        lessor.promote(now: 0, extend: 0)
        _ = try lessor.grant(id: id, ttlSeconds: 1000, now: 0)
        #expect(lessor.checkpointsDue(now: 300 * second).count == 1)

        // The checkpoint was proposed but not applied. It may be in the log already.
        #expect(try lessor.renew(id: id, now: 310 * second) == .pending)
        #expect(try lessor.renew(id: id, now: 311 * second) == .pending)

        let withdrawal = LeaseCheckpoint(id: id, remainingSeconds: 0)
        #expect(lessor.checkpointsDue(now: 311 * second) == [withdrawal])
        #expect(lessor.checkpointsDue(now: 312 * second).isEmpty)
        #expect(lessor.checkpointsDue(now: 314 * second) == [withdrawal], "not applied: again")

        _ = lessor.checkpoint(id: id, remainingSeconds: 700)
        #expect(try lessor.renew(id: id, now: 315 * second) == .pending)

        #expect(lessor.checkpoint(id: id, remainingSeconds: 0)?.remainingSeconds == 0)
        #expect(try lessor.renew(id: id, now: 316 * second) == .renewed(ttlSeconds: 1000))
        #expect(lessor.checkpointsDue(now: 320 * second).isEmpty)
        lessor.checkInvariants()
    }

    /// Three members share one log. Leaders change at random while entries are on their way, and members restart from
    /// stored records. No lease is revoked before its TTL has passed since its last acknowledged grant or renewal.
    @Test(arguments: seeds) func neverEarlyAcrossLeaderChanges(seed: UInt64) throws {
        var cluster = LeaseCluster(seed: seed)
        for step in 0..<3000 {
            try cluster.step()
            if step % 20 == 0 { for member in cluster.members { member.checkInvariants() } }
        }

        #expect(cluster.renewals > 50)
        #expect(cluster.revocations > 5)
        #expect(cluster.checkpoints > 20)
    }
}

/// Members that apply one log, each at its own speed. Only the leader proposes.
struct LeaseCluster {
    enum Entry {
        case grant(LeaseID, Int64)
        case revoke(LeaseID)
        case checkpoint(LeaseCheckpoint)
    }

    var random: PRNG
    var now: UInt64 = 1
    var members: [Lessor]
    var applied = [0, 0, 0]
    var log: [Entry] = []
    var leader = 0
    var acknowledged: [LeaseID: (at: UInt64, ttl: Int64)] = [:]
    var lastID: Int64 = 0
    var renewals = 0
    var revocations = 0
    var checkpoints = 0
    let configuration: LessorConfiguration

    init(seed: UInt64) {
        random = PRNG(seed: seed)
        var configuration = LessorConfiguration()
        configuration.checkpointIntervalNanoseconds = 20 * second
        self.configuration = configuration
        members = (0..<3).map { _ in Lessor(configuration: configuration) }
        members[0].promote(now: now, extend: second)
    }

    mutating func step() throws {
        now += UInt64(random.next(in: 0..<1_500_000_000))
        switch random.next(in: 0..<20) {
        case 0: changeLeader()
        case 1: try restartFollower()
        case 2, 3:
            lastID += 1
            log.append(.grant(LeaseID(lastID), Int64(random.next(in: 1..<200))))
        case 4...10: renew()
        case 11: log += members[leader].expired(now: now).map(check)
        case 12:
            let due = members[leader].checkpointsDue(now: now)
            checkpoints += due.count { $0.remainingSeconds > 0 }
            // The log may lose a leader's last proposals, but never has gaps between them.
            if !random.chance(oneIn: 8) { log += due.map { .checkpoint($0) } }
        default:
            let member = random.next(in: 0..<3)
            try apply(member, upTo: min(log.count, applied[member] + random.next(in: 1..<6)))
        }
    }

    func check(_ id: LeaseID) -> Entry {
        if let lease = acknowledged[id] {
            #expect(now >= lease.at + UInt64(lease.ttl) * second, "lease \(id) is offered early")
        }
        return .revoke(id)
    }

    mutating func renew() {
        guard lastID > 0 else { return }
        let id = LeaseID(Int64(random.next(in: max(1, Int(lastID) - 20)..<Int(lastID) + 1)))
        guard case .renewed(let ttl) = try? members[leader].renew(id: id, now: now) else { return }
        acknowledged[id] = (now, ttl)
        renewals += 1
    }

    /// The new leader has applied all earlier entries, like a Raft leader that serves clients.
    mutating func changeLeader() {
        members[leader].demote()
        leader = random.next(in: 0..<3)
        try? apply(leader, upTo: log.count)
        members[leader].promote(now: now, extend: second)
    }

    mutating func restartFollower() throws {
        let member = random.next(in: 0..<3)
        guard member != leader else { return }

        let records = members[member].records().map { $0.encoded() }
        members[member] = Lessor(configuration: configuration)
        try members[member].restore(records)
    }

    mutating func apply(_ member: Int, upTo end: Int) throws {
        for entry in log[applied[member]..<end] {
            switch entry {
            case .grant(let id, let ttl):
                let record = try members[member].grant(id: id, ttlSeconds: ttl, now: now)
                if member == leader, acknowledged[id] == nil { acknowledged[id] = (now, record.ttlSeconds) }
            case .revoke(let id):
                guard (try? members[member].revoke(id: id)) != nil, member == leader else { continue }
                revocations += 1
                acknowledged[id] = nil
            case .checkpoint(let checkpoint):
                _ = members[member].checkpoint(id: checkpoint.id, remainingSeconds: checkpoint.remainingSeconds)
            }
        }
        applied[member] = end
    }
}
