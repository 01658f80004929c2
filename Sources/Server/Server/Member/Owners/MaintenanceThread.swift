import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletSystemIO

/// Runs long reads of the store, one after another. Between them, looks for damage in the files (`BackgroundCheck`)
/// and returns freed memory to the system (`HeapTrimPacing`).
final class MaintenanceThread {
    private let store: Store
    private let inbox: Mailbox<MaintenanceJob>
    private let context: MemberContext
    private let clock = SystemClock()

    init(_ context: MemberContext, store: Store) {
        self.store = store
        inbox = context.inboxes.maintenance
        self.context = context
    }

    /// Returns when the inbox is closed.
    func run() {
        do throws(StoreError) {
            let reader = try store.makeReader()
            var jobs: [MaintenanceJob] = []
            var check = BackgroundCheck(context, store: store, now: clock.now())
            var heap = Heap()
            var trimming = HeapTrimPacing(now: clock.now())

            while inbox.takeAll(into: &jobs, waiting: patience(check.pacing, trimming)) {
                for job in jobs { try job.run(reader) }
                if trimming.isDue(now: clock.now()) {
                    let outcome = heap.inspect(clock)
                    trimming.looked(outcome, now: clock.now())
                }
                if jobs.isEmpty, check.pacing.isDue(now: clock.now()) { try check.step(reader, clock) }
            }
        } catch {
            context.failStop.reading(error)
        }
    }

    /// The time in nanoseconds until the next check or trim is due.
    private func patience(_ pacing: ScrubPacing, _ trimming: HeapTrimPacing) -> UInt64 {
        let now = clock.now()
        return max(1, min(pacing.patience(now: now), trimming.patience(now: now)))
    }
}
