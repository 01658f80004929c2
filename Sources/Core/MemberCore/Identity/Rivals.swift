/// A member of a second cluster that descends from the same data, and also serves.
package struct Rival: Sendable, Equatable {
    package let name: String
    package let location: String
    package let relation: Meeting.ClusterRelation
    /// The time at which it is forgotten, unless it is met again.
    package let expiresAt: UInt64
}

/// The rivals that a process has met. Each is only a suspicion at first, because members of one cluster can name
/// different leaders until the election timer of the stale member expires.
struct Rivals: Sendable {
    /// A member that suspects a split checks again within seconds.
    static let lifetimeNanoseconds: UInt64 = 30_000_000_000
    private static let countMax = 8

    private struct Sighting {
        var rival: Rival
        let firstAt: UInt64
        var isConfirmed = false
    }

    private var sightings: [Sighting] = []

    var confirmed: [Rival] { sightings.filter(\.isConfirmed).map(\.rival) }

    func suspectSplit(now: UInt64) -> Bool { sightings.contains { now < $0.rival.expiresAt } }

    /// Notes a rival, which is confirmed once it is met again after `delay`. Returns true at that moment.
    mutating func note(_ rival: Rival, confirmedAfter delay: UInt64, now: UInt64) -> Bool {
        sightings.removeAll { now >= $0.rival.expiresAt }
        guard let position = sightings.firstIndex(where: { $0.rival.location == rival.location }) else {
            if sightings.count < Self.countMax { sightings.append(Sighting(rival: rival, firstAt: now)) }
            return false
        }

        sightings[position].rival = rival
        guard !sightings[position].isConfirmed, now >= sightings[position].firstAt + delay else { return false }
        sightings[position].isConfirmed = true
        return true
    }

    mutating func forget(at location: String) { sightings.removeAll { $0.rival.location == location } }
}
