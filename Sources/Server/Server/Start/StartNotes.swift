import Diagnosis
import NIOCore
import Peers
import Primitives
import Synchronization

/// Collects the `StartReport` of a process, over all lives of its member. Any thread.
final class StartNotes: Sendable {
    private static let strangersMax = 4
    /// A member that runs dials an address again within seconds.
    private static let strangerTime = TimeAmount.seconds(60)

    private struct Stranger {
        let description: String
        let forgottenAt: NIODeadline
    }

    private let decided = Mutex(StartReport())
    private let strangers = Mutex<[Stranger]>([])

    var report: StartReport {
        var report: StartReport = decided.withLock { $0 }
        report.strangers = strangers.withLock { $0 }.filter { .now() < $0.forgottenAt }.map(\.description).sorted()
        return report
    }

    func noteIgnoredForce(because reason: String) { decided.withLock { $0.ignoredForce = reason } }

    func noteDisk(wasEmpty: Bool) { decided.withLock { $0.wasEmpty = wasEmpty } }

    func noteStranger(_ caller: PeerCaller) {
        let place: String = caller.urls.first.map { " at \($0)" } ?? ""
        let description = "member \(caller.member)\(place) of another cluster, \(caller.clusterID.hex())"
        strangers.withLock { strangers in
            strangers.removeAll { $0.description == description }
            strangers.append(Stranger(description: description, forgottenAt: .now() + Self.strangerTime))
            if strangers.count > Self.strangersMax { strangers.removeFirst() }
        }
    }
}
