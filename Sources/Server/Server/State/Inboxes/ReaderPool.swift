import DequeModule
import MartletMVCC
import Synchronization

/// A read that has been handed to a `ReaderPool`.
final class ReadJob: Sendable {
    let id: UInt64
    /// Set by the loop when nobody wants the result any more. The pool then skips the work.
    let isCancelled = Atomic<Bool>(false)
    fileprivate let inbox: LoopInbox?
    fileprivate let work: @Sendable (StoreReader) -> Void

    /// - Parameter inbox: receives `id` when the job is done or was skipped.
    init(id: UInt64, inbox: LoopInbox?, work: @escaping @Sendable (StoreReader) -> Void) {
        self.id = id
        self.inbox = inbox
        self.work = work
    }
}

/// Threads that read the store for the event loops. `LoopReads` bounds the queue. Any thread.
///
/// A thread takes one job at a time, and wakes another thread if more jobs wait. So a read that hangs delays no other
/// while a thread is free. Threads start when they are first needed.
final class ReaderPool: Sendable {
    /// The time that `close` waits for running jobs.
    private static let closingMilliseconds = 1000

    private struct State {
        var jobs = Deque<ReadJob>()
        /// The signals of the sleeping threads. The last one has the warmest caches.
        var sleepers: [Signal] = []
        var threadCount = 0
        var isClosed = false
    }

    /// The thread that takes the next job. It is chosen under the lock, and woken or started outside it.
    private enum Helper { case sleeper(Signal), new }

    private let name: String
    private let threadsMax: Int
    private let makeReader: @Sendable () -> StoreReader?
    private let state = Mutex(State())
    private let ended = Latch()

    /// - Parameter makeReader: called on each new thread. Returns nil if the store is closed.
    init(name: String, threadsMax: Int, makeReader: @escaping @Sendable () -> StoreReader?) {
        self.name = name
        self.threadsMax = threadsMax
        self.makeReader = makeReader
    }

    /// Queues jobs. A closed pool drops them.
    func submit(_ jobs: [ReadJob]) {
        let helper = state.withLock { state -> Helper? in
            guard !state.isClosed else { return nil }
            state.jobs.append(contentsOf: jobs)
            return takeHelper(&state)
        }
        activate(helper)
    }

    /// Drops the queued jobs, and delivers nothing from now on. Does not wait for a job that hangs.
    func close() {
        let (sleepers, threadCount) = state.withLock { state in
            state.isClosed = true
            state.jobs = []
            return (exchange(&state.sleepers, with: []), state.threadCount)
        }

        for sleeper in sleepers { sleeper.raise() }
        if threadCount > 0 { ended.wait(milliseconds: Self.closingMilliseconds) }
    }

    private func takeHelper(_ state: inout State) -> Helper? {
        guard !state.jobs.isEmpty else { return nil }
        if let sleeper = state.sleepers.popLast() { return .sleeper(sleeper) }
        guard state.threadCount < threadsMax else { return nil }
        state.threadCount += 1
        return .new
    }

    private func activate(_ helper: Helper?) {
        switch helper {
        case .sleeper(let signal): signal.raise()
        case .new: WorkerThread.start(name) { self.run() }.detach()
        case nil: break
        }
    }

    private func run() {
        if let reader = makeReader() { serve(with: reader) }

        let isLast = state.withLock { state in
            state.threadCount -= 1
            return state.threadCount == 0
        }
        if isLast { ended.open() }
    }

    private func serve(with reader: StoreReader) {
        let signal = Signal()
        var job: ReadJob?
        while true {
            var helper: Helper?
            let isOpen = state.withLock { state in
                guard !state.isClosed else { return false }
                // Delivered with the lock held, because the event loops may be gone once `close` has returned.
                if let job { job.inbox?.deliver { $0.finishedReads.append(job.id) } }

                job = state.jobs.popFirst()
                helper = takeHelper(&state)
                if job == nil { state.sleepers.append(signal) }
                return true
            }
            guard isOpen else { return }

            activate(helper)
            guard let job else {
                signal.wait()
                continue
            }
            if !job.isCancelled.load(ordering: .relaxed) { job.work(reader) }
        }
    }
}

/// The readers of a member. Long computations have their own threads, so that a disk that hangs does not delay them.
struct ReaderPools: Sendable {
    let disk: ReaderPool
    let memory: ReaderPool
    /// The pool that reads previous values ahead for `PreviousPrefetch`.
    let ahead: ReaderPool

    init(store: Store, failStop: FailStop) {
        let makeReader: @Sendable () -> StoreReader? = {
            do throws(StoreError) { return try store.makeReader() } catch {
                guard error == .closed else { failStop.reading(error) }
                return nil
            }
        }

        disk = ReaderPool(name: "martlet-read", threadsMax: 4, makeReader: makeReader)
        ahead = ReaderPool(name: "martlet-ahead", threadsMax: 1, makeReader: makeReader)
        memory = ReaderPool(name: "martlet-sort", threadsMax: 2) { store.makeMemoryReader(isBrief: false) }
    }

    func close() {
        disk.close()
        memory.close()
        ahead.close()
    }
}
