package import Synchronization

/// The users and roles of a member for its other threads, and the tokens that it knows. The apply thread publishes; any
/// thread reads.
package final class PublishedAuth: Sendable {
    /// True if authentication is enabled. While it is false, requests read nothing else of this object.
    package let isEnabled: Atomic<Bool>
    /// The revision of `table`. Threads compare it with that of their copy to notice changes.
    package let revision: Atomic<UInt64>
    package let tokens = SimpleTokens()
    private let current: Mutex<AuthTable>

    package init(_ table: AuthTable) {
        isEnabled = Atomic(table.isEnabled)
        revision = Atomic(table.revision)
        current = Mutex(table)
    }

    package var table: AuthTable { current.withLock { $0 } }

    /// Publishes the table. Call this before the writes of later entries become readable.
    package func publish(_ table: AuthTable) {
        current.withLock { $0 = table }
        revision.store(table.revision, ordering: .releasing)
        isEnabled.store(table.isEnabled, ordering: .releasing)
    }
}
