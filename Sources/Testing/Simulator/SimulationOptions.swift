import MemberCore
import Primitives
import StateMachine

/// All settings of a run. They are drawn from the seed and printed with it.
package struct SimulationOptions: Sendable, CustomStringConvertible {
    package var seed: UInt64
    /// Voters at the start, 1 to 5.
    package var memberCount: Int
    /// Machines that may be added later.
    package var spareCount: Int
    /// Events of the safety phase.
    package var stepsMax: Int
    /// The planted bug; nil for none.
    package var bug: PlantedBug?
    /// The generation of faults. New faults belong to a new generation with random draws of its own, so that a seed
    /// remains the same run in its own generation. Generation 1: all faults that are not named here. 2: damaged disks,
    /// states that differ, quotas. 3: connections that take time to open, renewals of revoked leases, logs that lose
    /// their end. 4: membership changes that any member receives. 5: disks that are restored from old copies.
    /// 6: users and roles that change. 7: large stores and damaged catalogs; members publish themselves before they
    /// serve, and compare compactions; idle owners rest. 8: quiescence and failover; auto-compaction; clients ask for
    /// the remaining time of leases. 9: lists of leases, updates of members, strict membership checks, the
    /// comparison at a start, declined snapshots, full inboxes, events that wake nobody, commit notices.
    package let generation: Int
    package static let newestGeneration = 9

    var network = NetworkOptions()
    var preVote = true

    // Disk.
    var syncNanosecondsMin: UInt64 = 100_000
    var syncNanosecondsMax: UInt64 = 2_000_000
    /// One log write in this many takes up to 3 s; 0 for none.
    var stallOneIn = 0
    var commitDelayNanosecondsMax: UInt64 = 300_000_000
    var failsOperations = false
    var fillsDisks = false
    var segmentBytes = 8192
    var retainedBytes = 0
    var recyclesSegments = false
    var tailBytesMax = 1 << 20
    var markBytesMin = 500

    // Clocks. A speed of 1000 is exact.
    var driftPermille = 0
    var jumps = false

    // Faults, and the average time between them.
    var nemesisNanoseconds: UInt64 = 700_000_000
    var crashes = false
    var losesPower = false
    var pauses = false
    var cutsNetwork = false
    var cutsOneWay = false
    var clogsLinks = false
    var changesMembers = false
    var transfers = false
    var cutsSnapshots = false
    var flipsSnapshotBits = false

    // Generation 2: damage that requires the replacement of the member.
    /// Bits flip in the log, while the process is down.
    var flipsLogBits = false
    /// Bits flip in stored records.
    var flipsRecordBits = false
    /// A member applies something other than the log's entry.
    var alters = false
    /// Generation 3: the newest records of the log vanish while the process is down, although they were synced.
    var cutsLogs = false
    /// Entries between two hashes that members compare.
    var hashStride: UInt64 = 256
    /// The quota, bytes; negative for none.
    var quotaBytes: Int64 = -1

    // Generation 3.
    /// The longest time until a connection between two members is open; 0 for no delay.
    var linkNanosecondsMax: UInt64 = 0

    // Generation 5.
    /// After everything else, a majority of the disks is replaced by old copies.
    var restoresDisks = false

    // Generation 6.
    /// Requests have users, and the clients change users and roles.
    var changesUsers = false

    // Workload.
    var clientCount = 4
    var watcherCount = 3
    var keyCount = 8
    var thinkNanosecondsMax: UInt64 = 60_000_000
    var usesLeases = false
    /// The interval at which the remaining time of a long lease is logged, seconds; 0 for never.
    var checkpointSeconds: UInt64 = 0
    var compacts = false
    var valueBytesMax = 60

    package init(
        seed: UInt64, members: Int? = nil, steps: Int = 12_000, bug: PlantedBug? = nil,
        generation: Int = SimulationOptions.newestGeneration
    ) {
        self.seed = seed
        self.generation = bug?.generation ?? generation
        self.bug = bug
        stepsMax = steps
        var random = PRNG(seed: seed &* 0x9e37_79b9 &+ 1)
        memberCount = members ?? [1, 2, 3, 3, 3, 3, 3, 4, 5, 5][random.next(in: 0..<10)]
        spareCount = 0
        drawNetwork(&random)
        drawDisk(&random)
        drawFaults(&random)
        drawWorkload(&random)
        if bug != nil { adaptToBug() }
        if self.generation >= 2 { drawDamage() }
        if bug == .forgetHashes { compacts = true }
        if self.generation >= 3 {
            drawLinks()
            drawLoss()
        }
        if self.generation >= 5 { drawRestoration() }
        if self.generation >= 6 { drawUsers() }
        if bug == .stayQuiescent || bug == .keepLeadership {
            (flipsLogBits, flipsRecordBits, alters, cutsLogs, changesMembers) = (false, false, false, false, false)
        }
    }

    private mutating func drawUsers() {
        var random = PRNG(seed: seed &* 0xe703_7ed1 &+ 17)
        // An altered entry must change the state, which a denied write does not.
        changesUsers = !alters && (random.chance(oneIn: 2) || bug != nil)
    }

    private mutating func drawRestoration() {
        var random = PRNG(seed: seed &* 0xa076_1d65 &+ 13)
        if bug == .reuseTerms {
            (flipsLogBits, flipsRecordBits, alters, cutsLogs) = (false, false, false, false)
            (changesMembers, spareCount, quotaBytes) = (false, 0, -1)
        }
        // Writes must not be refused for lack of space, and a member must be able to read its disk.
        let isSuited = memberCount >= 3 && quotaBytes < 0 && !flipsRecordBits
        restoresDisks = isSuited && (random.chance(oneIn: 2) || bug == .reuseTerms)
    }

    private mutating func drawLinks() {
        var random = PRNG(seed: seed &* 0xb504_f333 &+ 11)
        linkNanosecondsMax = [10_000, 20_000_000, 200_000_000, 1_000_000_000][random.next(in: 0..<4)]
        if bug == .forgetForwarded { linkNanosecondsMax = 1_000_000_000 }
    }

    /// True if members may have to be replaced.
    var hasDamage: Bool { flipsLogBits || flipsRecordBits || alters || cutsLogs }

    private mutating func drawDamage() {
        var random = PRNG(seed: seed &* 0xd1b5_4a33 &+ 7)
        hashStride = [16, 64, 256][random.next(in: 0..<3)]
        if random.chance(oneIn: 3) || bug == .keepNoSpace {
            quotaBytes = [4000, 12_000, 40_000][random.next(in: 0..<3)]
            compacts = true
        }
        flipsLogBits = random.chance(oneIn: 3) || bug == .cutDamage
        flipsRecordBits = random.chance(oneIn: 3) || bug == .trustRecords
        alters = random.chance(oneIn: 3) || bug == .ignoreDifferences || bug == .serveCorrupt
        switch bug {
        case .cutDamage, .keepNoSpace: (flipsRecordBits, alters) = (false, false)
        case .trustRecords: (flipsLogBits, alters) = (false, false)
        case .ignoreDifferences, .serveCorrupt:
            (flipsRecordBits, flipsLogBits) = (false, false)
            hashStride = 16
        default: break
        }
        if bug == .keepNoSpace { flipsLogBits = false }
        if bug == .repeatChange { (flipsLogBits, flipsRecordBits, alters) = (false, false, false) }
        guard memberCount >= 3 else {
            (flipsLogBits, flipsRecordBits, alters) = (false, false, false)
            return
        }
        guard hasDamage else { return }
        // The difference must be noticed while clients still write.
        if alters { hashStride = min(hashStride, 64) }
        // Only the operator changes the members.
        changesMembers = false
        spareCount = 2
    }

    private mutating func drawLoss() {
        var random = PRNG(seed: seed &* 0x94d0_49bb &+ 11)
        cutsLogs = memberCount >= 3 && bug != .repeatChange && (random.chance(oneIn: 3) || bug == .forgetMark)
        guard cutsLogs else { return }
        if bug == .forgetMark { (flipsLogBits, flipsRecordBits, alters) = (false, false, false) }
        changesMembers = false
        spareCount = 2
    }

    private mutating func drawNetwork(_ random: inout PRNG) {
        network.delayNanosecondsMin = [20_000, 100_000, 1_000_000][random.next(in: 0..<3)]
        network.delayNanosecondsMax =
            network.delayNanosecondsMin + [100_000, 2_000_000, 40_000_000][random.next(in: 0..<3)]
        network.lossOneIn = [0, 0, 200, 30, 8][random.next(in: 0..<5)]
        network.duplicateOneIn = [0, 0, 100, 10][random.next(in: 0..<4)]
        network.reorders = random.chance(oneIn: 2)
        network.slowOneIn = [0, 0, 300, 50][random.next(in: 0..<4)]
    }

    private mutating func drawDisk(_ random: inout PRNG) {
        syncNanosecondsMin = [10_000, 100_000, 1_000_000][random.next(in: 0..<3)]
        syncNanosecondsMax = syncNanosecondsMin + [50_000, 2_000_000, 30_000_000][random.next(in: 0..<3)]
        stallOneIn = [0, 0, 0, 400][random.next(in: 0..<4)]
        commitDelayNanosecondsMax = [5_000_000, 300_000_000, 2_000_000_000][random.next(in: 0..<3)]
        failsOperations = random.chance(oneIn: 3)
        fillsDisks = random.chance(oneIn: 5)
        segmentBytes = [4096, 8192, 65_536][random.next(in: 0..<3)]
        retainedBytes = [0, 0, 8192, 1 << 20][random.next(in: 0..<4)]
        recyclesSegments = random.chance(oneIn: 2)
        tailBytesMax = [2000, 20_000, 1 << 20][random.next(in: 0..<3)]
        markBytesMin = [0, 500, 64 << 10][random.next(in: 0..<3)]
    }

    private mutating func drawFaults(_ random: inout PRNG) {
        driftPermille = [0, 0, 5, 50][random.next(in: 0..<4)]
        jumps = random.chance(oneIn: 4)
        nemesisNanoseconds = [150_000_000, 500_000_000, 1_500_000_000, 4_000_000_000][random.next(in: 0..<4)]
        crashes = !random.chance(oneIn: 4)
        losesPower = random.chance(oneIn: 2)
        pauses = random.chance(oneIn: 2)
        cutsNetwork = !random.chance(oneIn: 3)
        cutsOneWay = random.chance(oneIn: 2)
        clogsLinks = random.chance(oneIn: 3)
        changesMembers = random.chance(oneIn: 3)
        transfers = random.chance(oneIn: 3)
        cutsSnapshots = random.chance(oneIn: 2)
        flipsSnapshotBits = random.chance(oneIn: 3)
        spareCount = changesMembers ? random.next(in: 1..<4) : 0
        preVote = !random.chance(oneIn: 10)
    }

    private mutating func drawWorkload(_ random: inout PRNG) {
        clientCount = random.next(in: 2..<8)
        watcherCount = random.next(in: 1..<6)
        keyCount = [2, 5, 12, 40][random.next(in: 0..<4)]
        thinkNanosecondsMax = [2_000_000, 30_000_000, 150_000_000][random.next(in: 0..<3)]
        usesLeases = random.chance(oneIn: 2)
        compacts = !random.chance(oneIn: 3)
        valueBytesMax = [8, 60, 2000][random.next(in: 0..<3)]
        checkpointSeconds = [0, 1, 2][random.next(in: 0..<3)]
    }

    /// Adds the conditions under which the planted bug does harm.
    private mutating func adaptToBug() {
        preVote = true
        memberCount = max(memberCount, 3)
        crashes = true
        nemesisNanoseconds = min(nemesisNanoseconds, 500_000_000)
        switch bug {
        case .skipSync, .voteBeforeSync, .forgetVote: losesPower = true
        case .readWithoutQuorum, .ignorePreVote, .staleRead, .commitByCount, .keepRefused: cutsNetwork = true
        case .shortLease:
            usesLeases = true
            transfers = true
            jumps = false
        case .doubleProposal: network.duplicateOneIn = 5
        case .earlyRenewal: usesLeases = true
        case .timeoutAsRefusal:
            // Clocks that jump end requests that are still under way.
            jumps = true
        case .repeatChange:
            changesMembers = true
            cutsNetwork = true
            spareCount = max(spareCount, 3)
        case .lateChange:
            changesMembers = true
            spareCount = max(spareCount, 2)
        case .keepDiskFull, .forgetFailedCommits: fillsDisks = true
        case .tornSnapshot:
            cutsSnapshots = true
            retainedBytes = 0
        default: break
        }
    }

    /// The options of a member's process.
    var driver: MemberDriver.Options {
        var driver = MemberDriver.Options()
        if generation >= 2 { driver.quota = SpaceQuota(bytes: quotaBytes) }
        driver.rests = generation >= 7
        if generation >= 8 { driver.quiescenceTicks = 3 }
        if generation >= 9 { driver.storePollMillisecondsMax = 100 }
        driver.honoursWakeUps = generation >= 9
        if hasSmallInbox { driver.replicaEventsMax = 1 }
        if compactsItself { driver.autoCompaction = seed % 8 == 1 ? .periodic(seconds: 2) : .revisions(20) }
        // The members have little data, so they reserve little room.
        driver.room.commitBytes = 64 << 10
        driver.room.fullCommitBytes = 300
        driver.room.reserveBytes = 4000
        driver.room.removalReserveBytes = 2000
        driver.room.returnBytes = 500
        driver.commitDelay = commitDelayNanosecondsMax
        driver.commitNanosecondsMax = 50_000_000
        if flipsRecordBits { driver.scrubPeriod = Duration.second }
        return driver
    }

    /// True if stores behave like large ones: a start verifies no record, a sweep takes many commits, and a
    /// deletion of two keys is a large one.
    var actsLarge: Bool { generation >= 7 && seed % 2 == 0 }
    var damagesCatalogs: Bool { generation >= 7 && seed % 3 == 0 }
    var compactsItself: Bool { generation >= 8 && seed % 4 == 1 }
    /// `--strict-reconfig-check`. It is off in most runs, because more can go wrong without it.
    var checksChangesStrictly: Bool { generation >= 9 && seed % 7 < 2 }
    var hasSmallInbox: Bool { generation >= 9 && seed % 13 < 2 }
    var comparesAtStart: Bool { generation >= 9 && seed % 11 < 5 }
    /// True if all clients pause in every other period of two seconds, so that faults meet a quiescent cluster.
    var hasLulls: Bool { generation >= 8 && seed % 5 == 0 }
    /// The failure in the phase `failover`; nil without that phase. Removed members would keep the others awake.
    var leaderFailure: Simulation.LeaderFailure? {
        guard generation >= 8, memberCount >= 3, !changesMembers, !hasDamage else { return nil }
        return Simulation.LeaderFailure.allCases[Int(seed % 3)]
    }

    package var machineCount: Int { memberCount + spareCount }

    package var description: String {
        var words = ["members \(memberCount)", "steps \(stepsMax)"]
        if spareCount > 0 { words.append("spares \(spareCount)") }
        if let bug { words.append("bug \(bug.rawValue)") }
        words.append("delay \(network.delayNanosecondsMin / 1000)...\(network.delayNanosecondsMax / 1000) us")
        if network.lossOneIn > 0 { words.append("loss 1/\(network.lossOneIn)") }
        if network.duplicateOneIn > 0 { words.append("doubled 1/\(network.duplicateOneIn)") }
        if network.slowOneIn > 0 { words.append("slow 1/\(network.slowOneIn)") }
        words.append("sync \(syncNanosecondsMin / 1000)...\(syncNanosecondsMax / 1000) us")
        if stallOneIn > 0 { words.append("stalls 1/\(stallOneIn)") }
        words.append("commits within \(commitDelayNanosecondsMax / 1_000_000) ms")
        words.append("segments \(segmentBytes) retained \(retainedBytes) tail \(tailBytesMax) marks \(markBytesMin)")
        words.append("fault every \(nemesisNanoseconds / 1_000_000) ms")
        let switches: [(Bool, String)] = [
            (network.reorders, "reorders"), (!preVote, "no pre-vote"), (failsOperations, "failing disks"),
            (fillsDisks, "full disks"), (recyclesSegments, "recycles"), (jumps, "clock jumps"), (crashes, "crashes"),
            (losesPower, "power loss"), (pauses, "pauses"), (cutsNetwork, "partitions"), (cutsOneWay, "one-way"),
            (clogsLinks, "clogs"), (changesMembers, "membership"), (transfers, "transfers"),
            (cutsSnapshots, "cut snapshots"), (flipsSnapshotBits, "flipped snapshots"), (usesLeases, "leases"),
            (compacts, "compaction"), (flipsLogBits, "flipped log"), (flipsRecordBits, "flipped records"),
            (alters, "other states"), (restoresDisks, "restored disks"), (changesUsers, "users"),
            (actsLarge, "large stores"), (damagesCatalogs, "damaged catalogs"), (hasLulls, "lulls"),
            (compactsItself, "auto-compaction"), (checksChangesStrictly, "strict changes"),
            (comparesAtStart, "initial check"), (hasSmallInbox, "small inbox"),
        ]
        words += switches.filter(\.0).map(\.1)
        if quotaBytes >= 0 { words.append("quota \(quotaBytes)") }
        if generation > 1 { words.append("hashes every \(hashStride)") }
        if linkNanosecondsMax > 0 { words.append("connections within \(linkNanosecondsMax / 1_000_000) ms") }
        if driftPermille > 0 { words.append("drift \(driftPermille)/1000") }
        if usesLeases, checkpointSeconds > 0 { words.append("lease checkpoints every \(checkpointSeconds) s") }
        words.append("clients \(clientCount) watchers \(watcherCount) keys \(keyCount) values \(valueBytesMax)")
        return words.joined(separator: ", ")
    }
}
