import MartletMemberCore
import MartletPrimitives

/// The settings of a run that concern applying ahead of the log.
struct StallOptions: Sendable {
    /// The event in the middle of the phase `stall`.
    enum Incident: CaseIterable { case election, reconnect, lostAppends, powerCut, stop, stopOnFullDisk }

    /// This limit is reached even while a disk is only slow.
    private static let smallBytesMax = 1000

    var unsyncedBytesMax = ReplicaOptions().unsyncedBytesMax
    /// Nil for a run without the phase `stall`.
    var incident: Incident?
    /// The stalled member is a former leader, whose disk has entries that its successor replaces.
    var hasReplacedEntries = false

    mutating func draw(for bug: PlantedBug?, _ random: inout PRNG) {
        switch bug {
        case nil:
            if random.chance(oneIn: 4) {
                unsyncedBytesMax = Self.smallBytesMax
            } else {
                incident = Incident.allCases[random.next(in: 0..<Incident.allCases.count)]
                hasReplacedEntries = random.chance(oneIn: 4)
            }
        // This bug needs a leader that applies later than its followers.
        case .earlyRenewal: unsyncedBytesMax = 0
        case .unboundedAhead: unsyncedBytesMax = Self.smallBytesMax
        case .storeAhead, .dropReports: incident = .election
        case .storeOverwritten:
            incident = .powerCut
            hasReplacedEntries = true
        case .storeAllAtStop: incident = .stopOnFullDisk
        default: break
        }
    }

    var words: [String] {
        guard let incident else { return ["ahead by \(unsyncedBytesMax)"] }
        return ["stall with \(incident)"]
    }
}

extension SimulationOptions {
    /// Adds faults under which a member often learns of a commit before its own sync.
    mutating func addUnevenSyncs(exposing bug: PlantedBug) {
        syncNanosecondsMax = 200_000_000
        commitDelayNanosecondsMax = 5_000_000
        stallOneIn = 50
        cutsNetwork = true

        guard bug == .changeAhead else { return }
        changesMembers = true
        spareCount = 3
    }
}
