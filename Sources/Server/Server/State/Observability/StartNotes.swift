import MartletDiagnosis
import MartletPeers
import MartletPrimitives
import NIOCore
import Synchronization

/// Collects the `StartReport` of a process, across all restarts of its member. Any thread may use it.
///
/// A stranger is a caller from another cluster. A rival belongs to a second cluster that descends from the same data. A
/// duplicate is a moved member that also runs on its old machine. Each note expires unless it is renewed.
final class StartNotes: Sendable {
    private static let strangersMax = 4
    /// How long a stranger is reported. One that keeps running dials again within seconds.
    private static let strangerTime = TimeAmount.seconds(60)

    private struct Stranger {
        let description: String
        let expiresAt: NIODeadline
    }

    /// How long a rival is remembered. A member that suspects a split checks again within seconds.
    private static let rivalTime = TimeAmount.seconds(30)
    private static let rivalsMax = 8

    private struct Sighting {
        var rival: SplitClusterMember
        let firstAt: NIODeadline
        var expiresAt: NIODeadline
        var isConfirmed = false
    }

    private struct Duplicate {
        let member: DuplicateMember
        let expiresAt: NIODeadline
    }

    private let duplicates = Mutex<[Duplicate]>([])
    private let sightings = Mutex<[Sighting]>([])
    private let decided = Mutex(StartReport())
    private let strangers = Mutex<[Stranger]>([])

    var report: StartReport {
        var report: StartReport = decided.withLock { $0 }
        report.strangers = strangers.withLock { $0 }.filter { .now() < $0.expiresAt }.map(\.description).sorted()
        report.rivals = sightings.withLock { $0 }.filter { $0.isConfirmed && .now() < $0.expiresAt }.map(\.rival)
        report.duplicates = duplicates.withLock { $0 }.filter { .now() < $0.expiresAt }.map(\.member)
        return report
    }

    var suspectsSplit: Bool { sightings.withLock { $0.contains { .now() < $0.expiresAt } } }

    /// Notes a rival, which is reported once it is seen again after `delay`. Returns true at that moment.
    func noteRival(_ rival: SplitClusterMember, confirmedAfter delay: TimeAmount) -> Bool {
        let now: NIODeadline = .now()
        return sightings.withLock { sightings in
            sightings.removeAll { now >= $0.expiresAt }
            guard let position = sightings.firstIndex(where: { $0.rival.place == rival.place }) else {
                guard sightings.count < Self.rivalsMax else { return false }
                sightings.append(Sighting(rival: rival, firstAt: now, expiresAt: now + Self.rivalTime))
                return false
            }

            sightings[position].rival = rival
            sightings[position].expiresAt = now + Self.rivalTime

            guard !sightings[position].isConfirmed, now >= sightings[position].firstAt + delay else { return false }
            sightings[position].isConfirmed = true
            return true
        }
    }

    func forgetRival(at place: String) { sightings.withLock { $0.removeAll { $0.rival.place == place } } }

    /// Returns true if the member was not being reported yet.
    func noteDuplicate(_ member: DuplicateMember) -> Bool {
        let now: NIODeadline = .now()
        let expiresAt: NIODeadline = now + .minutes(Int64(DuplicateMember.reportedMinutes))

        return duplicates.withLock { duplicates in
            let isNew: Bool = !duplicates.contains { $0.member.id == member.id && now < $0.expiresAt }
            duplicates.removeAll { $0.member.id == member.id }
            duplicates.append(Duplicate(member: member, expiresAt: expiresAt))
            return isNew
        }
    }

    func noteIgnoredForce(because reason: String) { decided.withLock { $0.ignoredForce = reason } }

    func noteDisk(wasEmpty: Bool) { decided.withLock { $0.wasEmpty = wasEmpty } }

    func noteStranger(_ caller: PeerCaller) {
        let place: String = caller.urls.first.map { " at \($0)" } ?? ""
        let description = "member \(caller.member)\(place) of another cluster, \(caller.clusterID.hex())"
        strangers.withLock { strangers in
            strangers.removeAll { $0.description == description }
            strangers.append(Stranger(description: description, expiresAt: .now() + Self.strangerTime))
            if strangers.count > Self.strangersMax { strangers.removeFirst() }
        }
    }
}
