import MartletDiagnosis
import MartletMemberCore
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

    private struct Duplicate {
        let member: DuplicateMember
        let expiresAt: NIODeadline
    }

    private let duplicates = Mutex<[Duplicate]>([])
    private let rivals = Mutex<[Rival]>([])
    private let decided = Mutex(StartReport())
    private let strangers = Mutex<[Stranger]>([])

    var report: StartReport {
        var report: StartReport = decided.withLock { $0 }
        report.strangers = strangers.withLock { $0 }.filter { .now() < $0.expiresAt }.map(\.description).sorted()
        report.rivals = rivals.withLock { $0 }.filter { NIODeadline.now().uptimeNanoseconds < $0.expiresAt }.map {
            SplitClusterMember(name: $0.name, place: $0.location, kinship: $0.relation.rawValue)
        }
        report.duplicates = duplicates.withLock { $0 }.filter { .now() < $0.expiresAt }.map(\.member)
        return report
    }

    func show(_ confirmed: [Rival]) { rivals.withLock { $0 = confirmed } }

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
