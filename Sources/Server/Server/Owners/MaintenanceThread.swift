import IOInterfaces
import MVCC
import MemberCore
import SystemIO

/// Work that takes too long for an event loop, such as hashing and snapshots.
package struct MaintenanceJob: Sendable {
    let run: @Sendable (StoreReader) throws(StoreError) -> Void

    init(_ run: @escaping @Sendable (StoreReader) throws(StoreError) -> Void) { self.run = run }
}

/// Runs long reads of the store, one after another. Between them, verifies checksums of stored records (`ScrubPacing`)
/// and returns freed memory to the system (`HeapTrimPacing`).
final class MaintenanceThread {
    private let store: Store
    private let inbox: Mailbox<MaintenanceJob>
    private let scrubbedRecords: Counter
    private let failStop: FailStop
    private let clock = SystemClock()

    /// - Parameter scrubbedRecords: counts the records whose checksum was verified.
    init(store: Store, inbox: Mailbox<MaintenanceJob>, scrubbedRecords: Counter, failStop: FailStop) {
        self.store = store
        self.inbox = inbox
        self.scrubbedRecords = scrubbedRecords
        self.failStop = failStop
    }

    /// Returns when the inbox is closed.
    func run() {
        do throws(StoreError) {
            let reader = try store.makeReader()
            var jobs: [MaintenanceJob] = []
            var pacing = ScrubPacing(now: clock.now(), isVerified: store.opening.isVerified)
            var heap = Heap()
            var trimming = HeapTrimPacing(now: clock.now())
            while inbox.takeAll(into: &jobs, waiting: patience(pacing, trimming)) {
                for job in jobs { try job.run(reader) }
                if trimming.isDue(now: clock.now()) {
                    let outcome = heap.look(clock)
                    trimming.looked(outcome, now: clock.now())
                }
                if jobs.isEmpty, pacing.isDue(now: clock.now()) { try scrub(reader, &pacing) }
            }
        } catch {
            failStop.reading(error)
        }
    }

    /// The time in nanoseconds until the next check or trim is due.
    private func patience(_ pacing: ScrubPacing, _ trimming: HeapTrimPacing) -> UInt64 {
        let now = clock.now()
        return max(1, min(pacing.patience(now: now), trimming.patience(now: now)))
    }

    private func scrub(_ reader: StoreReader, _ pacing: inout ScrubPacing) throws(StoreError) {
        let start = clock.now()
        var verified = 0
        let cursor = try reader.scrub(
            after: pacing.cursor, maxRecords: ScrubPacing.stepRecordsMax, maxBytes: ScrubPacing.stepBytesMax,
            verified: &verified)
        scrubbedRecords.add(verified)
        pacing.stepped(to: cursor, from: start, to: clock.now())
    }
}
