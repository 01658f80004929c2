import NIOCore
import Synchronization

/// Runs checks that other machines can cause, such as dialling a caller back. At most one check of each kind runs at a
/// time, and a pause follows it. Any thread.
final class PacedChecks<Kind: Hashable & Sendable>: Sendable {
    private let pause = TimeAmount.seconds(1)
    private let inboxes: Inboxes
    /// The earliest time for the next check of each kind; the distant future while one runs.
    private let nextChecks = Mutex<[Kind: NIODeadline]>([:])

    init(_ inboxes: Inboxes) { self.inboxes = inboxes }

    /// Starts the check, unless it is too early or the member is stopping.
    func run(_ kind: Kind, _ check: @escaping @Sendable () async -> Void) {
        let isDue: Bool = nextChecks.withLock { next in
            guard .now() >= next[kind] ?? .distantPast else { return false }
            next[kind] = .distantFuture
            return true
        }
        guard isDue, !inboxes.isStopping.load(ordering: .acquiring) else { return }

        Task {
            await check()
            nextChecks.withLock { $0[kind] = .now() + pause }
        }
    }
}
