// Simulates a whole cluster in one thread, from one seed. The members run production's code (`MemberParts` and the
// turns). Network, disks, clocks and clients are simulated with all their faults, and checkers verify the guarantees.
//
// Owner: one thread, which runs a `Simulation` from its start to its end.
//
// How it works: time is a number, and all events are in one queue. A `MemberDriver` runs the turns of one member. A
// turn that has work enters the queue with a latency, a message with a delay, and a client with a pause. All choices
// are drawn from the seed, so a seed and a commit are always the same run (`Trace.hash`).
//
// Phases: safety (there may be any fault), majority (the faults end, but a minority stays away: a write must succeed
// within a time limit), convergence (all members are back and must become equal within a time limit), and in some runs
// stall (a member whose log takes no writes serves its clients), failover (a failed leader is given up in time), slow
// disks (elections and writes succeed although every sync takes seconds) and restoration (a majority of the disks is
// replaced by old copies: no two members may serve different data) or a mishap (`Simulation.Mishap`).
//
// Invariants: this code reads no clock and no random generator without a seed. It never iterates over a dictionary or a
// set if the order could affect an event.

import MartletPrimitives
import MartletRaftCore

/// The result of a run.
package struct SimulationReport: Sendable {
    package var options: SimulationOptions
    package var violation: Violation?
    package var traceHash: UInt64
    package var steps: Int
    package var virtualNanoseconds: UInt64
    package var counters: SimulationCounters
    /// The last events, one line each.
    package var lastLines: [String]

    /// Everything needed to repeat and understand a failure.
    package var failureText: String? {
        guard let violation else { return nil }
        let head = "seed \(options.seed) FAILED at step \(steps): \(violation)\noptions: \(options)"
        return head + "\n" + lastLines.suffix(40).joined(separator: "\n")
    }
}

/// Counts the events that a run is meant to cause. A counter of 0 shows that the run did not test something.
package struct SimulationCounters: Sendable, Equatable {
    package var acknowledged = 0
    package var refused = 0
    package var abandoned = 0
    package var reads = 0
    package var watchEvents = 0
    package var watchResumes = 0
    package var watchCompactions = 0
    package var progressReplies = 0
    package var elections = 0
    package var crashes = 0
    package var powerLosses = 0
    package var diskStops = 0
    package var fullDisks = 0
    package var stalls = 0
    package var slowDisks = 0
    package var stalledReads = 0
    package var servedStalls = 0
    package var slowElections = 0
    package var tornTails = 0
    package var partitions = 0
    package var pauses = 0
    package var snapshotsInstalled = 0
    package var snapshotsFailed = 0
    package var logReads = 0
    package var membersAdded = 0
    package var membersPromoted = 0
    package var membersRemoved = 0
    package var membersUpdated = 0
    package var strictRefusals = 0
    package var transfers = 0
    package var failovers = 0
    package var compactions = 0
    package var leasesExpired = 0
    package var keepAlives = 0
    package var leaseQuestions = 0
    package var leaseLists = 0
    package var leaseCheckpoints = 0
    package var logFlips = 0
    package var recordFlips = 0
    package var alterations = 0
    package var membersBroken = 0
    package var wipes = 0
    package var repairs = 0
    package var recoveries = 0
    package var corruptAlarms = 0
    package var corruptRefusals = 0
    package var noSpaceRefusals = 0
    package var noSpaceAlarms = 0
    package var alarmsCleared = 0
    package var disksRestored = 0
    package var oldDisks = 0
    package var lossesAccepted = 0
    package var forcesIgnored = 0
    package var forcedClusters = 0
    package var foundersDisplaced = 0
    package var copiesRefused = 0
    package var moves = 0
    package var oldMachinesShutOut = 0
    package var pairRecoveries = 0
    package var stalePartners = 0
    package var keysLost = 0
    package var tokensUsed = 0
    package var copiesJudged = 0
    package var accessChanges = 0
    package var readsPermitted = 0
    package var readsDenied = 0
    package var writesPermitted = 0
    package var writesDenied = 0
    /// Writes that were refused because users or roles changed before the write was applied.
    package var writesOvertaken = 0

    package init() {}

    /// The name and value of each counter, in the order of their declaration.
    package var listing: [(name: String, value: Int)] {
        Mirror(reflecting: self).children.compactMap { child in
            (child.label).flatMap { name in (child.value as? Int).map { (name, $0) } }
        }
    }

    package static func += (a: inout Self, b: Self) {
        a.acknowledged += b.acknowledged
        a.refused += b.refused
        a.abandoned += b.abandoned
        a.reads += b.reads
        a.watchEvents += b.watchEvents
        a.watchResumes += b.watchResumes
        a.watchCompactions += b.watchCompactions
        a.progressReplies += b.progressReplies
        a.elections += b.elections
        a.crashes += b.crashes
        a.powerLosses += b.powerLosses
        a.diskStops += b.diskStops
        a.fullDisks += b.fullDisks
        a.stalls += b.stalls
        a.slowDisks += b.slowDisks
        a.stalledReads += b.stalledReads
        a.servedStalls += b.servedStalls
        a.slowElections += b.slowElections
        a.tornTails += b.tornTails
        a.partitions += b.partitions
        a.pauses += b.pauses
        a.snapshotsInstalled += b.snapshotsInstalled
        a.snapshotsFailed += b.snapshotsFailed
        a.logReads += b.logReads
        a.membersAdded += b.membersAdded
        a.membersPromoted += b.membersPromoted
        a.membersRemoved += b.membersRemoved
        a.membersUpdated += b.membersUpdated
        a.strictRefusals += b.strictRefusals
        a.transfers += b.transfers
        a.failovers += b.failovers
        a.compactions += b.compactions
        a.leasesExpired += b.leasesExpired
        a.keepAlives += b.keepAlives
        a.leaseQuestions += b.leaseQuestions
        a.leaseLists += b.leaseLists
        a.leaseCheckpoints += b.leaseCheckpoints
        a.logFlips += b.logFlips
        a.recordFlips += b.recordFlips
        a.alterations += b.alterations
        a.membersBroken += b.membersBroken
        a.wipes += b.wipes
        a.repairs += b.repairs
        a.recoveries += b.recoveries
        a.corruptAlarms += b.corruptAlarms
        a.corruptRefusals += b.corruptRefusals
        a.noSpaceRefusals += b.noSpaceRefusals
        a.noSpaceAlarms += b.noSpaceAlarms
        a.alarmsCleared += b.alarmsCleared
        a.disksRestored += b.disksRestored
        a.oldDisks += b.oldDisks
        a.lossesAccepted += b.lossesAccepted
        a.forcesIgnored += b.forcesIgnored
        a.forcedClusters += b.forcedClusters
        a.foundersDisplaced += b.foundersDisplaced
        a.copiesRefused += b.copiesRefused
        a.moves += b.moves
        a.oldMachinesShutOut += b.oldMachinesShutOut
        a.pairRecoveries += b.pairRecoveries
        a.stalePartners += b.stalePartners
        a.keysLost += b.keysLost
        a.tokensUsed += b.tokensUsed
        a.copiesJudged += b.copiesJudged
        a.accessChanges += b.accessChanges
        a.readsPermitted += b.readsPermitted
        a.readsDenied += b.readsDenied
        a.writesPermitted += b.writesPermitted
        a.writesDenied += b.writesDenied
        a.writesOvertaken += b.writesOvertaken
    }
}
