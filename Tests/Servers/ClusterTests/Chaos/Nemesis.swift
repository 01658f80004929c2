import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import NIOConcurrencyHelpers

/// Causes faults by a schedule that the seed determines, and ends them again. Owner: one task.
struct Nemesis {
    enum Fault: String, CaseIterable {
        case kill
        case killLeader
        case killAll
        case killWhileStarting
        case killWhileCompacting
        case terminateLeader
        case pause
        case pauseLeader
        case moveLeader
        case replace
        case stallDisk
        case stallLeadersDisk
        case fillDisk
        case slowDisk
        case slowLeadersDisk
        case hangLeadersDisk
        case slowDisks
        // Link faults.
        case silenceBothWays
        case closeBothWays
        case cutWayIn
        case cutWayOut
        case split
        case flap
        case slowLinks

        static let ofLinks: [Fault] = [
            .silenceBothWays, .closeBothWays, .cutWayIn, .cutWayOut, .split, .flap, .slowLinks,
        ]

        var isOfLinks: Bool { Self.ofLinks.contains(self) }
    }

    let cluster: TestCluster
    let links: Links
    /// The number of compactions that clients have begun.
    let compactions = NIOLockedValueBox(0)
    var random: PRNG
    private let start = ContinuousClock.now
    /// The next random faults. All faults occur once before any repeats.
    private var deck: [Fault] = []
    /// The faults that run first, regardless of the deadline. The random ones are drawn from them.
    private let first: [Fault]
    /// A description of each fault, with its time.
    private(set) var timeline: [String] = []
    /// The number of faults of each kind. A link fault counts only if it affected traffic.
    private(set) var made: [Fault: Int] = [:]

    /// - Parameter first: faults that occur whatever the deadline is. The seed decides their order.
    init(_ cluster: TestCluster, seed: UInt64, first: [Fault]) throws {
        guard let links = cluster.links else { throw TestFailure("the chaos test needs links that can be cut") }
        self.cluster = cluster
        self.links = links
        random = PRNG(seed: seed)
        self.first = first.shuffled(using: &random)
    }

    /// The link faults in `first` that have affected no traffic.
    var missing: [Fault] { first.filter { $0.isOfLinks && made[$0] == nil } }

    /// Causes the first faults, and then random faults until the deadline. Then ends all of them.
    mutating func run(until deadline: ContinuousClock.Instant) async throws {
        for fault in first { try await make(fault) }
        while ContinuousClock.now < deadline {
            if deck.isEmpty { deck = first.shuffled(using: &random) }
            try await make(deck.removeFirst())
        }

        for fault in missing { try await make(fault) }
        try await mend()
    }

    private mutating func make(_ fault: Fault) async throws {
        try checkAlive()
        let effects = links.effects
        try await cause(fault)
        if !fault.isOfLinks || links.effects != effects { made[fault, default: 0] += 1 }

        try await mend()
        try await pause(milliseconds: 100..<2500)
    }

    mutating func note(_ text: String) {
        let time = ContinuousClock.now - start
        timeline.append("\(Double(time.components.seconds) + Double(time.components.attoseconds) / 1e18): \(text)")
    }

    /// Throws if a member has exited without being killed.
    private func checkAlive() throws {
        for member in cluster.members where !member.isRunning {
            throw TestFailure("\(member.name) has ended by itself")
        }
    }

    mutating func pause(milliseconds range: Range<Int>) async throws {
        try await Task.sleep(for: .milliseconds(random.next(in: range)))
    }

    mutating func anyMember() -> TestMember {
        let members = cluster.members
        return members[random.next(in: 0..<members.count)]
    }

    /// The leader, if there is one within two seconds; else any member.
    mutating func leaderOrAny() async -> TestMember {
        if let leader = try? await cluster.leader(within: .seconds(2)) { return leader }
        return anyMember()
    }

    private mutating func cause(_ fault: Fault) async throws {
        switch fault {
        case .kill: try await kill(anyMember())
        case .killLeader: try await kill(await leaderOrAny())
        case .killAll:
            note("kill all")
            for member in cluster.members { member.server.signal(SIGKILL) }
            for member in cluster.members { await member.server.killHard() }
            try await pause(milliseconds: 0..<1000)
        case .killWhileStarting: try await killWhileStarting(anyMember())
        case .killWhileCompacting: try await killWhileCompacting(anyMember())
        case .terminateLeader:
            let leader = await leaderOrAny()
            note("terminate \(leader.name)")
            guard await leader.server.terminate() != nil else {
                throw TestFailure("SIGTERM did not end \(leader.name)")
            }
            try await pause(milliseconds: 0..<1500)
        case .pause: try await stop(anyMember())
        case .pauseLeader: try await stop(await leaderOrAny())
        case .silenceBothWays: try await cutBothWays(.silent)
        case .closeBothWays: try await cutBothWays(.broken)
        case .cutWayIn: try await cutOneWay(isOutgoing: false)
        case .cutWayOut: try await cutOneWay(isOutgoing: true)
        case .split: try await split()
        case .flap: try await flap()
        case .slowLinks: try await slowLinks()
        case .moveLeader: await moveLeader()
        case .replace: try await replace()
        case .stallDisk: try await stall(anyMember())
        case .stallLeadersDisk: try await stall(await leaderOrAny())
        case .fillDisk: try await fill(anyMember())
        case .slowDisk: try await slow([anyMember()], 10..<300)
        case .slowLeadersDisk: try await slow([await leaderOrAny()], 10..<300)
        // Every sync takes longer than an election timeout.
        case .hangLeadersDisk: try await slow([await leaderOrAny()], 600..<3000)
        case .slowDisks: try await slow(cluster.members, 5..<60)
        }
    }

    private mutating func kill(_ member: TestMember) async throws {
        note("kill \(member.name)")
        await member.server.killHard()
        try await pause(milliseconds: 0..<3000)

        // Sometimes kills a second member. A cluster of three then has no quorum.
        if random.chance(oneIn: 4) {
            let other = anyMember()
            note("kill \(other.name) too")
            await other.server.killHard()
            try await pause(milliseconds: 0..<2000)
        }
    }

    private mutating func killWhileStarting(_ member: TestMember) async throws {
        note("kill \(member.name), also while it starts")
        await member.server.killHard()

        repeat {
            try member.server.launch()
            try await pause(milliseconds: 0..<150)
            await member.server.killHard()
        } while random.chance(oneIn: 2)
    }

    /// Kills the member during the next compaction, or shortly afterwards. A new store has none for some time.
    private mutating func killWhileCompacting(_ member: TestMember) async throws {
        let before = compactions.withLockedValue { $0 }
        let deadline = ContinuousClock.now + .seconds(5)
        while compactions.withLockedValue({ $0 }) == before, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(1))
        }

        try await pause(milliseconds: 0..<30)
        note("kill \(member.name) at a compaction")
        await member.server.killHard()
    }

    private mutating func stop(_ member: TestMember) async throws {
        note("stop \(member.name)")
        member.server.signal(SIGSTOP)
        try await pause(milliseconds: 100..<4000)
        if random.chance(oneIn: 5) { await member.server.killHard() }
    }

    /// Makes all writes to the member's disk wait.
    private mutating func stall(_ member: TestMember) async throws {
        guard let disk = member.disk else { return try await stop(member) }
        note("stall the disk of \(member.name)")
        try await disk.freeze()
        try await pause(milliseconds: 100..<5000)
        try await disk.thaw()
    }

    /// Slows down every sync of these members, and sometimes every write.
    private mutating func slow(_ members: [TestMember], _ milliseconds: Range<Int>) async throws {
        let disks = members.compactMap(\.slowDisk)
        guard disks.count == members.count else { return try await stop(members[0]) }
        let sync = random.next(in: milliseconds)
        let write = random.chance(oneIn: 4) ? random.next(in: 1..<20) : 0
        note("syncs of \(members.map(\.name)) take \(sync) ms, writes \(write) ms")

        for disk in disks { try disk.set(sync: .milliseconds(sync), write: .milliseconds(write)) }
        try await pause(milliseconds: 500..<5000)
        if random.chance(oneIn: 4) { await anyMember().server.killHard() }
    }

    /// Fills the member's disk. The member must keep running.
    private mutating func fill(_ member: TestMember) async throws {
        guard let disk = member.disk else { return try await kill(member) }

        note("fill the disk of \(member.name)")
        try await disk.fill()
        try await pause(milliseconds: 100..<4000)
        if random.chance(oneIn: 4) { await member.server.killHard() }
        try await disk.relieve()
    }

    private mutating func moveLeader() async {
        let leader = await leaderOrAny()
        let target = anyMember()
        note("move leadership from \(leader.name) to \(target.name)")

        guard let id = (await target.status())?.header.memberID else { return }
        // The transfer may be refused, or may fail.
        _ = try? await leader.client.moveLeader(to: id)
    }

    /// Removes a member, which may be dead, and adds another one in its place.
    private mutating func replace() async throws {
        let victim = anyMember()
        guard let id = (await victim.status())?.header.memberID else { return }
        let others = cluster.members.filter { $0 !== victim }
        let client = cluster.client(others, timeoutSeconds: 5)

        if random.chance(oneIn: 2) { await victim.server.killHard() }
        note("replace \(victim.name)")
        try await eventually("\(victim.name) is removed") {
            do throws(ClientError) {
                _ = try await client.memberRemove(id: id)
                return true
            } catch {
                // An earlier attempt without a response has removed the member.
                return error.message == "etcdserver: member not found"
            }
        }

        if victim.isRunning, await victim.server.waitForEnd(within: .seconds(60)) == nil {
            throw TestFailure("\(victim.name) runs on after its removal")
        }
        await cluster.forget(victim)

        let newcomer = try await cluster.newcomer()
        note("\(newcomer.name) joins")
        var add = Etcdserverpb_MemberAddRequest()
        add.peerUrls = [newcomer.peerURL]
        let isLearner = random.chance(oneIn: 2)
        add.isLearner = isLearner
        let request = add
        try await eventually("\(newcomer.name) is added") {
            let error = await failure { _ = try await client.memberAdd(request) }
            return error == nil || error?.message == "etcdserver: Peer URLs already exists"
        }

        try newcomer.server.launch()
        try await newcomer.waitUntilAnswering()

        if isLearner {
            let newID = try await newcomer.id()
            try await eventually("\(newcomer.name) is promoted") {
                let error = await failure { _ = try await client.memberPromote(id: newID) }
                return error == nil || error?.message == "etcdserver: can only promote a learner member"
            }
        }

        await client.close()
    }

    /// Starts all members and restores all links and disks.
    private mutating func mend() async throws {
        links.openAll()
        for member in cluster.members {
            try member.slowDisk?.reset()
            member.server.signal(SIGCONT)
            // A member may have exited because it could not reach the others at its start.
            if !member.isRunning { try member.server.launch() }
        }

        // Sometimes the next fault comes while the cluster still recovers.
        if random.chance(oneIn: 3) { return }
        _ = try await cluster.leader()
    }
}
