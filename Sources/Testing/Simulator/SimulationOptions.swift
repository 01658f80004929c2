import MartletMemberCore
import MartletPrimitives
import MartletStateMachine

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
    /// All disks are slow for a while.
    var slowsDisks = false
    /// Reads of the store hang for a while. Watchers read it in later turns, as in production.
    var stallsReads = false
    var segmentBytes = 8192
    var retainedBytes = 0
    var recyclesSegments = false
    /// The log fills its blocks, and revocations wait for other writes.
    var sparesFlash = false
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

    // Damage.
    /// `--auto-repair`. Without it, the operator replaces a damaged member.
    var repairs = false
    /// The disks of a minority are emptied.
    var wipes = false
    /// The first member has `--force-new-cluster` at every start.
    var leavesForceOn = false
    /// The last phase of a run that restores no disks.
    var mishap: Simulation.Mishap?
    /// Bits flip in the log, while the process is down.
    var flipsLogBits = false
    /// Bits flip in stored records.
    var flipsRecordBits = false
    /// A member applies something other than the log's entry.
    var alters = false
    /// The newest records of the log vanish while the process is down, although they were synced.
    var cutsLogs = false
    /// Entries between two hashes that members compare.
    var hashStride: UInt64 = 256
    /// The quota, bytes; negative for none.
    var quotaBytes: Int64 = -1

    // Members.
    /// The longest time until a connection between two members is open.
    var linkNanosecondsMax: UInt64 = 10_000
    /// True if stores behave like large ones: a start verifies no record, a sweep takes many commits, and a
    /// deletion of two keys is a large one.
    var actsLarge = false
    var damagesCatalogs = false
    var autoCompaction: AutoCompactor.Policy?
    /// `--strict-reconfig-check`. It is off in most runs, because more can go wrong without it.
    var checksChangesStrictly = false
    var hasSmallInbox = false
    var comparesAtStart = false
    /// The members have keys, and a new one needs a token.
    var hasTokens = false
    /// The last initial member is a store-only member.
    var hasStoreOnly = false

    // The phases after the first convergence.
    var stall = StallOptions()
    /// The failure in the phase `failover`; nil without that phase.
    var leaderFailure: Simulation.LeaderFailure?
    /// The time of a sync in the phase `slow disks`; nil without that phase.
    var slowSyncNanoseconds: UInt64?
    /// After everything else, a majority of the disks is replaced by old copies.
    var restoresDisks = false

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
    /// Requests have users, and the clients change users and roles.
    var changesUsers = false
    /// All clients pause in every other period of two seconds, so that faults meet an idle cluster.
    var hasLulls = false

    /// - Parameter moves: true to end the run with a move, in place of the later phases that the seed has drawn.
    package init(seed: UInt64, members: Int? = nil, steps: Int = 12_000, bug: PlantedBug? = nil, moves: Bool = false) {
        self.seed = seed
        self.bug = bug
        stepsMax = steps

        var random = PRNG(seed: seed &* 0x9e37_79b9 &+ 1)
        memberCount = members ?? [1, 2, 3, 3, 3, 3, 3, 4, 5, 5][random.next(in: 0..<10)]
        spareCount = 0

        drawNetwork(&random)
        drawDisk(&random)
        drawFaults(&random)
        drawWorkload(&random)
        drawMembers(&random)
        drawDamage(&random)
        drawPhases(&random)
        stallsReads = random.chance(oneIn: 2) && bug == nil
        hasStoreOnly = random.chance(oneIn: 3) && bug == nil && memberCount >= 3
        sparesFlash = random.chance(oneIn: 2) && bug == nil

        if let bug { adapt(to: bug) }
        if moves { endWithMove(&random) }
        stall.draw(for: bug, &random)
        if moves { stall.incident = nil }
        resolveConflicts()
    }

    private mutating func endWithMove(_ random: inout PRNG) {
        mishap = if random.chance(oneIn: 4) { .quietMove } else { .oldMachine }
        memberCount = max(memberCount, 2)
        leaderFailure = nil
        slowSyncNanoseconds = nil
        restoresDisks = false
        quotaBytes = -1
        flipsRecordBits = false
    }

    /// True if members may have to be replaced.
    var hasDamage: Bool { flipsLogBits || flipsRecordBits || alters || cutsLogs || wipes }

    /// Leaves out the faults that a cluster of this kind cannot survive, or that the checkers cannot follow together.
    private mutating func resolveConflicts() {
        if memberCount < (repairs ? 2 : 3) {
            flipsLogBits = false
            flipsRecordBits = false
            alters = false
            cutsLogs = false
        }
        if memberCount < 3 || !repairs { wipes = false }

        // Random membership changes are left out if the operator replaces damaged members, if a state can be wrong, or
        // if a wiped member must be known to all others.
        if hasDamage {
            changesMembers = changesMembers && repairs && !alters && !wipes
            spareCount = 2
        }

        // An altered entry must change the state, which a denied write does not. The difference must be noticed while
        // clients still write.
        if alters {
            changesUsers = false
            hashStride = min(hashStride, 64)
        }
        if quotaBytes >= 0 { compacts = true }

        // Writes must not be refused for lack of space, and a member must be able to read its disk.
        let mayRefuseRequests = quotaBytes >= 0 || flipsRecordBits
        if memberCount < 3 || mayRefuseRequests { restoresDisks = false }
        if restoresDisks || mayRefuseRequests { mishap = nil }

        if mishap == .hastyRemoval { checksChangesStrictly = true }
        if mishap == .lostKey {
            hasTokens = true
            changesMembers = false
            repairs = true
        }

        // Members that are added in the safety phase have no keys, so such a run cannot use tokens.
        let addsMembers = changesMembers || (hasDamage && !repairs)
        if addsMembers { hasTokens = false }

        if mishap == .lostKey {
            spareCount = max(spareCount, 1)
            leaderFailure = nil
            slowSyncNanoseconds = nil
        }

        // The flag may rightly take effect again on a member that has become the only one, and whose new peer has not
        // started yet.
        if memberCount < 3 || changesMembers { leavesForceOn = false }

        // These phases need a cluster that survives the loss of its leader.
        if memberCount < 3 || changesMembers || hasDamage {
            stall.incident = nil
            leaderFailure = nil
            slowSyncNanoseconds = nil
        }

        // Without pre-votes, all members with slow disks become candidates, and only luck ends the split vote.
        if !preVote { slowSyncNanoseconds = nil }
    }

    private mutating func drawMembers(_ random: inout PRNG) {
        linkNanosecondsMax = [10_000, 20_000_000, 200_000_000, 1_000_000_000][random.next(in: 0..<4)]
        actsLarge = random.chance(oneIn: 2)
        if random.chance(oneIn: 4) { autoCompaction = random.chance(oneIn: 2) ? .periodic(seconds: 2) : .revisions(20) }

        checksChangesStrictly = random.chance(oneIn: 3)
        hasSmallInbox = random.chance(oneIn: 6)
        comparesAtStart = random.chance(oneIn: 2)
        hashStride = [16, 64, 256][random.next(in: 0..<3)]
        if random.chance(oneIn: 3) { quotaBytes = [4000, 12_000, 40_000][random.next(in: 0..<3)] }
    }

    private mutating func drawDamage(_ random: inout PRNG) {
        damagesCatalogs = random.chance(oneIn: 3)
        guard random.chance(oneIn: 2) else { return }

        flipsLogBits = random.chance(oneIn: 2)
        flipsRecordBits = random.chance(oneIn: 2)
        alters = random.chance(oneIn: 2)
        cutsLogs = random.chance(oneIn: 2)
        repairs = !random.chance(oneIn: 4)
        wipes = random.chance(oneIn: 2)
    }

    private mutating func drawPhases(_ random: inout PRNG) {
        leaderFailure = Simulation.LeaderFailure.allCases[random.next(in: 0..<3)]
        if random.chance(oneIn: 2) { slowSyncNanoseconds = [1200, 2500, 4000][random.next(in: 0..<3)] * 1_000_000 }
        restoresDisks = random.chance(oneIn: 2)
        mishap = Simulation.Mishap.allCases[random.next(in: 0..<Simulation.Mishap.allCases.count)]
        leavesForceOn = random.chance(oneIn: 5)
        hasTokens = random.chance(oneIn: 2)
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
        slowsDisks = random.chance(oneIn: 6)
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
        changesUsers = random.chance(oneIn: 2)
        hasLulls = random.chance(oneIn: 5)
    }

    /// Adds the faults under which the planted bug does harm, and leaves out those that would hide it.
    private mutating func adapt(to bug: PlantedBug) {
        preVote = true
        crashes = true
        slowsDisks = false
        hasLulls = false

        flipsLogBits = false
        flipsRecordBits = false
        alters = false
        cutsLogs = false

        repairs = false
        wipes = false
        leavesForceOn = false
        mishap = bug.mishap
        quotaBytes = -1
        slowSyncNanoseconds = nil
        restoresDisks = false

        changesUsers = bug == .stalePermissions || bug == .writeAsCluster
        memberCount = max(memberCount, 3)
        nemesisNanoseconds = min(nemesisNanoseconds, 500_000_000)

        // Nothing before a move exposes its bugs, and some of them take many seeds.
        if mishap == .oldMachine || mishap == .quietMove { stepsMax = min(stepsMax, 100) }

        addFaults(exposing: bug)
    }

    private mutating func addFaults(exposing bug: PlantedBug) {
        switch bug {
        case .skipSync, .forgetVote: losesPower = true
        // The power must fail during the sync of a vote.
        case .voteBeforeSync:
            losesPower = true
            syncNanosecondsMin = 100_000_000
            syncNanosecondsMax = 300_000_000
        case .readWithoutQuorum, .ignorePreVote, .staleRead, .commitByCount, .keepRefused: cutsNetwork = true
        case .shortLease:
            usesLeases = true
            transfers = true
            jumps = false
        // A heartbeat must overtake the move.
        case .fenceMove:
            network.reorders = true
            network.delayNanosecondsMax = 100_000_000
        case .doubleProposal: network.duplicateOneIn = 5
        case .forgetForwarded: linkNanosecondsMax = 1_000_000_000
        // The followers must apply a revocation before the leader's disk has it.
        case .earlyRenewal:
            usesLeases = true
            syncNanosecondsMax = 30_000_000
            thinkNanosecondsMax = 2_000_000
            network = NetworkOptions()
            nemesisNanoseconds = 4_000_000_000
        // Clocks that jump end requests that are still under way.
        case .timeoutAsRefusal: jumps = true
        case .repeatChange:
            changesMembers = true
            cutsNetwork = true
            spareCount = 3
        case .lateChange:
            changesMembers = true
            spareCount = 2
        case .keepDiskFull, .forgetFailedCommits: fillsDisks = true
        case .tornSnapshot:
            cutsSnapshots = true
            retainedBytes = 0
        case .cutDamage: flipsLogBits = true
        case .forgetMark: cutsLogs = true
        case .forceAgain:
            leavesForceOn = true
            changesMembers = false
            spareCount = 0
        case .voteWhileRecovering, .forgetRecovery, .countRecovering, .vouchAlways:
            repairs = true
            cutsLogs = true
            cutsNetwork = true
        case .trustStalePartner:
            memberCount = 2
            changesMembers = false
            spareCount = 0
        case .trustWiped:
            repairs = true
            wipes = true
            cutsNetwork = true
        case .trustRecords: flipsRecordBits = true
        case .ignoreDifferences, .serveCorrupt:
            alters = true
            hashStride = 16
            comparesAtStart = false
        case .keepNoSpace: quotaBytes = 4000
        case .forgetHashes: compacts = true
        case .reuseTerms:
            restoresDisks = true
            changesMembers = false
            spareCount = 0
        case .countReceived, .changeAhead, .unboundedAhead: addUnevenSyncs(exposing: bug)
        case .keepLeadership, .storeAhead, .storeOverwritten, .dropReports, .storeAllAtStop:
            changesMembers = false
            spareCount = 0
        case .yieldToEqual, .hastyElections:
            slowSyncNanoseconds = 2_500_000_000
            changesMembers = false
            spareCount = 0
        default: break
        }
    }

    /// The options of a member's process.
    var driver: MemberDriver.Options {
        var driver = MemberDriver.Options()
        driver.quota = SpaceQuota(bytes: quotaBytes)
        driver.rests = true
        if hasSmallInbox { driver.replicaEventsMax = 1 }
        driver.autoCompaction = autoCompaction ?? .off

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
            (autoCompaction != nil, "auto-compaction"), (checksChangesStrictly, "strict changes"),
            (comparesAtStart, "initial check"), (hasSmallInbox, "small inbox"), (slowsDisks, "slow disks"),
            (cutsLogs, "cut logs"), (repairs, "repairs"), (wipes, "wipes"), (leavesForceOn, "force left on"),
            (hasTokens, "tokens"), (stallsReads, "stalled reads"), (hasStoreOnly, "store-only member"),
            (sparesFlash, "padded log"),
        ]
        words += switches.filter(\.0).map(\.1) + stall.words

        if let mishap { words.append("mishap \(mishap)") }
        if quotaBytes >= 0 { words.append("quota \(quotaBytes)") }
        words.append("hashes every \(hashStride)")
        if let slowSyncNanoseconds { words.append("later syncs of \(slowSyncNanoseconds / 1_000_000) ms") }
        words.append("connections within \(linkNanosecondsMax / 1_000_000) ms")
        if driftPermille > 0 { words.append("drift \(driftPermille)/1000") }
        if usesLeases, checkpointSeconds > 0 { words.append("lease checkpoints every \(checkpointSeconds) s") }
        words.append("clients \(clientCount) watchers \(watcherCount) keys \(keyCount) values \(valueBytesMax)")

        return words.joined(separator: ", ")
    }
}
