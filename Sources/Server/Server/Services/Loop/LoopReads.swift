import DequeModule
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import NIOCore
import Synchronization

/// The store's reads of one event loop. The loop's own `reader` serves short reads from memory. All others run in a
/// `ReaderPool`, and their results come back to the loop.
///
/// A read that waits here holds no records. Only a window of reads is in the pool at a time, which bounds the memory of
/// their results. Owner: the event loop.
final class LoopReads {
    /// The expected size of the results of all reads that this loop has in one pool.
    private static let windowBytes = 16 << 20
    /// The share of the window that one read takes, at least and at most. Reads that hang on three of the disk's four
    /// threads leave room for others.
    private static let weightBytes = (4 << 10)...(4 << 20)
    /// More reads than this are refused while they wait for the window.
    private static let waitingMax = 1 << 16

    private struct Read {
        let job: ReadJob
        let weight: Int
        /// Both closures are nil once the read is cancelled.
        var isWanted: (() -> Bool)?
        var finish: ((_ refusal: RequestError?) -> Void)?
    }

    /// The reads for one pool.
    private final class Lane {
        let pool: ReaderPool
        var waiting = Deque<Read>()
        var running: [UInt64: Read] = [:]
        var runningBytes = 0

        init(_ pool: ReaderPool) { self.pool = pool }
    }

    private final class Outcome<Value>: @unchecked Sendable {
        // Written by the pool's thread before it reports the job's end, and read by the loop afterwards.
        var result: Result<Value, StoreError>?
    }

    let reader: StoreReader
    let failStop: FailStop
    private let inbox: LoopInbox
    private let disk: Lane
    private let memory: Lane
    private var nextID: UInt64 = 0
    private var isSubmitScheduled = false
    private var isStopped = false

    init(store: Store, pools: ReaderPools, inbox: LoopInbox, failStop: FailStop) {
        reader = store.makeMemoryReader(isBrief: true)
        self.inbox = inbox
        self.failStop = failStop
        disk = Lane(pools.disk)
        memory = Lane(pools.memory)
    }

    /// Runs `work` with a reader of at least `scope`, and later passes its result to `then`. A damaged store ends the
    /// process.
    ///
    /// - Parameters:
    ///   - bytes: the expected size of the result.
    ///   - bypassesLimit: the caller bounds the number of its reads, and they must not be refused for lack of room.
    ///   - isWanted: asked on the loop. Once it returns false, the read is dropped and `then` is not called. The errors
    ///     of such a read are ignored too, because the history that it needed may have been removed.
    func run<Value: Sendable>(
        _ scope: ReaderScope, bytes: Int = 0, bypassesLimit: Bool = false, while isWanted: @escaping () -> Bool,
        _ work: @escaping @Sendable (StoreReader) throws(StoreError) -> Value,
        then: @escaping (Result<Value, RequestError>) -> Void
    ) {
        let lane = scope == .disk ? disk : memory
        guard !isStopped, bypassesLimit || lane.waiting.count < Self.waitingMax else {
            let refusal: RequestError = isStopped ? .stopped : .tooManyRequests
            return inbox.eventLoop.assumeIsolated().execute { if isWanted() { then(.failure(refusal)) } }
        }

        let outcome = Outcome<Value>()
        nextID += 1
        let job = ReadJob(id: nextID, inbox: inbox) { reader in
            do throws(StoreError) { outcome.result = .success(try work(reader)) } catch {
                outcome.result = .failure(error)
            }
        }

        let weight = min(max(bytes, Self.weightBytes.lowerBound), Self.weightBytes.upperBound)
        let read = Read(job: job, weight: weight, isWanted: isWanted) { [self] refusal in
            if let refusal { return then(.failure(refusal)) }
            switch outcome.result {
            case .success(let value): then(.success(value))
            case .failure(.wouldBlock) where scope != .disk: run(.disk, bytes: bytes, while: isWanted, work, then: then)
            case .failure(let error): then(.failure(self.refusal(error)))
            case nil: invariantFailed("a read that is wanted was skipped")
            }
        }

        lane.waiting.append(read)
        scheduleSubmit()
    }

    /// Reads the records that the prepared slice of a plan lacks. The plan must live while `isWanted` returns true.
    func fetch(
        _ missing: MissingRecords, while isWanted: @escaping () -> Bool,
        then: @escaping (Result<[Bytes], RequestError>) -> Void
    ) {
        run(
            .disk, bytes: missing.bytes, while: isWanted,
            { (reader) throws(StoreError) -> [Bytes] in try reader.fetch(missing) }, then: then)
    }

    /// Makes a plan that the loop's reader has refused with `.wouldBlock(needed: scope)`.
    func plan(
        _ scope: ReaderScope, while isWanted: @escaping () -> Bool,
        _ make: @escaping @Sendable (StoreReader) throws(StoreError) -> RangePlan,
        then: @escaping (Result<MovedPlan, RequestError>) -> Void
    ) {
        run(
            scope, bytes: ReaderScope.briefBytesMax, while: isWanted,
            { (reader) throws(StoreError) -> MovedPlan in try reader.movedPlan(make) }, then: then)
    }

    /// The client's error for a failed read. A damaged store ends the process.
    func refusal(_ error: StoreError) -> RequestError {
        switch error {
        case .compacted: return .compacted
        case .futureRevision: return .futureRevision
        default: failStop.reading(error)
        }
    }

    /// Continues the calls whose jobs have ended.
    func receive(finished ids: [UInt64]) {
        for id in ids {
            let lane = disk.running[id] != nil ? disk : memory
            guard let read = lane.running.removeValue(forKey: id) else { continue }
            lane.runningBytes -= read.weight
            if read.isWanted?() == true { read.finish?(nil) }
        }

        if !disk.waiting.isEmpty || !memory.waiting.isEmpty { scheduleSubmit() }
    }

    /// Drops the reads of cancelled calls. Called several times a second.
    func tick() {
        for lane in [disk, memory] {
            lane.waiting.removeAll { $0.isWanted?() != true }
            for (id, read) in lane.running where read.isWanted?() == false {
                read.job.isCancelled.store(true, ordering: .relaxed)
                lane.running[id] = Read(job: read.job, weight: read.weight)
            }
        }
    }

    /// Fails all reads when the server stops.
    func stop() {
        isStopped = true
        for lane in [disk, memory] {
            let reads = lane.running.values.sorted { $0.job.id < $1.job.id } + lane.waiting
            lane.running = [:]
            lane.waiting = []
            lane.runningBytes = 0

            for read in reads where read.isWanted?() == true { read.finish?(.stopped) }
        }
    }

    /// Submits after the loop has read its sockets, so that their reads share one wake-up.
    private func scheduleSubmit() {
        guard !isSubmitScheduled else { return }
        isSubmitScheduled = true
        inbox.eventLoop.assumeIsolated().execute { [self] in
            isSubmitScheduled = false
            submit(disk)
            submit(memory)
        }
    }

    private func submit(_ lane: Lane) {
        var jobs: [ReadJob] = []
        while lane.runningBytes < Self.windowBytes, let read = lane.waiting.popFirst() {
            guard read.isWanted?() == true else { continue }
            lane.running[read.job.id] = read
            lane.runningBytes += read.weight
            jobs.append(read.job)
        }

        if !jobs.isEmpty { lane.pool.submit(jobs) }
    }
}
