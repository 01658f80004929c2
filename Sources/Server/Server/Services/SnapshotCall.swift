import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// The snapshot calls of one event loop. Owner: that loop.
final class SnapshotService {
    /// The limit of concurrent calls on one loop. Each keeps an image of the store open and takes 1 MiB of memory.
    private static let callsMax = 4

    private let store: Store
    private let identity: StateMachine.Identity
    private let inboxes: Inboxes
    private let durations: Histogram
    private let version: ClusterVersion
    private let logger: Logger
    private let limits: SnapshotCall.Limits
    private(set) var callCount = 0

    /// - Parameter durations: records how long each snapshot took to send.
    init(
        store: Store, identity: StateMachine.Identity, inboxes: Inboxes, durations: Histogram,
        version: ClusterVersion, logger: Logger, limits: SnapshotCall.Limits = SnapshotCall.Limits()
    ) {
        self.store = store
        self.identity = identity
        self.inboxes = inboxes
        self.durations = durations
        self.version = version
        self.logger = logger
        self.limits = limits
    }

    /// Begins a call. Refuses it when too many are open.
    func open(_ call: RPCCall) -> (any RPCStreamHandler)? {
        guard callCount < Self.callsMax else {
            call.fail(RPCStatus(.tooManyRequests))
            return nil
        }

        callCount += 1
        return SnapshotCall(
            call: call, store: store, identity: identity, inboxes: inboxes, durations: durations,
            version: version.current.full, logger: logger, limits: limits
        ) { [self] in callCount -= 1 }
    }
}

/// One `Maintenance.Snapshot` call. It sends everything that was applied when the request came, and then the SHA-256 of
/// those bytes. The format is etcd's, unless the client asks for Martlet's (see `Snapshots`). Source:
/// docs/internals/etcd-behaviour.md, section 1.5.
///
/// The maintenance thread reads and encodes, one chunk ahead of the client. Each chunk is a job of its own, so that
/// other jobs do not wait long. The image is closed when the call ends, however it ends.
///
/// Owner: the event loop.
final class SnapshotCall: RPCStreamHandler, RPCMessageSource {
    /// The limits of one call. While an image is open, the store cannot reuse the pages in it, and its file grows with
    /// every write.
    struct Limits {
        /// The longest wait for the applied entries to be persisted.
        var persistTimeout = TimeAmount.seconds(30)
        /// The call is aborted if a chunk is ready and the client reads nothing for this long.
        var stallTimeout = TimeAmount.seconds(60)
        /// The base time limit for the whole snapshot.
        var totalTime = TimeAmount.minutes(10)
        /// The slowest allowed rate. The store's size in use divided by this rate is added to `totalTime`.
        var bytesPerSecondMin = 4 << 20
    }

    private enum Phase {
        case waitingForRequest, waitingForPersistence, streaming, ended
    }

    /// Bytes of snapshot in one message.
    private static let blobBytesMax = 256 << 10
    private static let persistPoll = TimeAmount.milliseconds(5)
    /// After a write to the store, the call pauses for `chunkPause` between chunks, until `pausingTime` has passed.
    private static let chunkPause = TimeAmount.milliseconds(2)
    private static let pausingTime = TimeAmount.milliseconds(100)
    private static let checkInterval = TimeAmount.milliseconds(250)

    private let call: RPCCall
    private let store: Store
    private let identity: StateMachine.Identity
    private let inboxes: Inboxes
    private let durations: Histogram
    /// The version of etcd that the file is for. A downgrade lowers it.
    private let version: String
    private let logger: Logger
    private let clock = SystemClock()
    private let limits: Limits
    private let onEnd: () -> Void
    private var phase = Phase.waitingForRequest
    /// The snapshot must contain all entries up to this index.
    private var appliedIndex = LogIndex.zero
    private var deadline = NIODeadline.distantFuture
    private var startedAt: UInt64 = 0
    private var producer: SnapshotProducer?
    private var isProducing = false
    /// The chunk that is being sent, and how many bytes of it have been sent.
    private var chunk: SnapshotChunk?
    private var sentBytes = 0
    /// The time since which data has been ready for the client.
    private var readySince = NIODeadline.now()
    /// The store's revision after the last chunk. A change shows that clients are writing.
    private var seenRevision: Int64 = 0
    private var pausesUntil = NIODeadline.distantPast
    private var checkTimer: RepeatedTask?

    init(
        call: RPCCall, store: Store, identity: StateMachine.Identity, inboxes: Inboxes, durations: Histogram,
        version: String, logger: Logger, limits: Limits, onEnd: @escaping () -> Void
    ) {
        self.call = call
        self.store = store
        self.identity = identity
        self.inboxes = inboxes
        self.durations = durations
        self.version = version
        self.logger = logger
        self.limits = limits
        self.onEnd = onEnd
    }

    // MARK: RPCStreamHandler

    /// The request has no fields.
    func received(message: UnsafeRawBufferPointer) {
        guard phase == .waitingForRequest else { return end(RPCStatus(.malformed)) }

        phase = .waitingForPersistence
        appliedIndex = store.numbers().appliedIndex
        deadline = .now() + limits.persistTimeout
        waitForPersistence()
    }

    func halfClosed() {
        if phase == .waitingForRequest { end(RPCStatus(.malformed)) }
    }

    func cancelled() { release() }

    // MARK: Before the stream

    /// Waits until `appliedIndex` is persisted, because an image of the store contains only persisted data.
    private func waitForPersistence() {
        guard phase == .waitingForPersistence else { return }
        if store.numbers().persistedIndex >= appliedIndex { return begin() }
        if inboxes.isStopping.load(ordering: .relaxed) { return end(RPCStatus(.stopped)) }
        if NIODeadline.now() >= deadline { return end(RPCStatus(.timeout)) }

        inboxes.wantsCommit.store(true, ordering: .releasing)
        inboxes.backendSignal.raise()
        let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
        call.eventLoop.scheduleTask(in: Self.persistPoll) { bound.value.waitForPersistence() }
    }

    private func begin() {
        phase = .streaming
        startedAt = clock.now()

        let sizes = store.backendSizes
        let seconds = sizes.inUseBytes / limits.bytesPerSecondMin
        deadline = .now() + limits.totalTime + .seconds(Int64(seconds))

        let wantsCompressed = call.metadata(named: compressedSnapshotHeader.name) == compressedSnapshotHeader.value
        let format: SnapshotStream.Format =
            wantsCompressed
            ? .martlet(clusterID: identity.clusterID, memberID: identity.memberID)
            : .etcd(storageVersion: version)
        producer = SnapshotProducer(store: store, format: format, estimatedBytes: sizes.inUseBytes)
        produce()

        let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
        checkTimer = call.eventLoop.scheduleRepeatedTask(
            initialDelay: Self.checkInterval, delay: Self.checkInterval
        ) { _ in bound.value.check() }
        call.stream(from: self)
    }

    // MARK: The stream

    func nextMessage(_ call: RPCCall) -> Bool {
        guard phase == .streaming else { return false }
        guard let chunk else { return true }

        let end = min(sentBytes + Self.blobBytesMax, chunk.bytes.count)
        let isLast = chunk.isLast && end == chunk.bytes.count
        let left = UInt64(chunk.bytes.count - end) + chunk.remainingBytes
        send(chunk.bytes, sentBytes..<end, remainingBytes: left)
        sentBytes = end
        readySince = .now()

        if isLast {
            let nanoseconds = clock.now() - startedAt
            durations.observe(nanoseconds: nanoseconds)
            logger.info(
                "successfully sent database snapshot to client",
                metadata: ["took": .duration(nanoseconds), "storage-version": "\(version)"])
            release()
            return false
        }

        if end == chunk.bytes.count {
            self.chunk = nil
            call.keptBytes = 0
            produceAfterPause()
        }
        return true
    }

    private func send(_ bytes: Bytes, _ range: Range<Int>, remainingBytes: UInt64) {
        let size =
            ProtoSize.uint64(2, remainingBytes) + ProtoSize.bytes(3, count: range.count) + ProtoSize.string(4, version)
        call.send(size: size) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(2, remainingBytes)
            bytes.withUnsafeBytes { writer.bytes(3, UnsafeRawBufferPointer(rebasing: $0[range])) }
            writer.string(4, version)
        }
    }

    /// Pauses between chunks while clients write. At full speed, a snapshot and its client use two cores and delay
    /// writes.
    private func produceAfterPause() {
        let now = NIODeadline.now()
        let revision = store.currentRevision
        if revision != seenRevision {
            seenRevision = revision
            pausesUntil = now + Self.pausingTime
        }

        guard now < pausesUntil else { return produce() }
        call.eventLoop.assumeIsolated().scheduleTask(in: Self.chunkPause) { self.produce() }
    }

    /// Starts the production of the next chunk, unless it is under way or the chunk is already there.
    private func produce() {
        guard phase == .streaming, !isProducing, chunk == nil, let producer else { return }

        let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
        let eventLoop = call.eventLoop
        // The job ignores the maintenance thread's reader, because the snapshot's image must outlive the job.
        let job = MaintenanceJob { _ throws(StoreError) in
            let result = try producer.next()
            eventLoop.execute { bound.value.produced(result) }
        }

        isProducing = inboxes.maintenance.push(job)
        if !isProducing, inboxes.isStopping.load(ordering: .relaxed) { end(RPCStatus(.stopped)) }
    }

    private func produced(_ result: Result<SnapshotChunk, RPCStatus>) {
        isProducing = false
        guard phase == .streaming else { return }
        switch result {
        case .failure(let status): end(status)
        case .success(let chunk) where chunk.bytes.isEmpty: produceAfterPause()
        case .success(let chunk):
            self.chunk = chunk
            call.keptBytes = chunk.bytes.count
            sentBytes = 0
            readySince = .now()
            call.bodyReady()
        }
    }

    /// Ends the call of a client that is too slow. Also repeats a job for which the maintenance thread had no room.
    private func check() {
        guard phase == .streaming else { return }

        let now = NIODeadline.now()
        if chunk != nil, now - readySince >= limits.stallTimeout {
            return end(RPCStatus(.aborted, "etcdserver: snapshot given up: the client has not read for too long"))
        }
        if now >= deadline {
            return end(RPCStatus(.aborted, "etcdserver: snapshot given up: the client reads too slowly"))
        }
        produce()
    }

    // MARK: The end

    private func end(_ status: RPCStatus) {
        guard phase != .ended else { return }
        release()
        call.fail(status)
    }

    private func release() {
        guard phase != .ended else { return }
        phase = .ended

        checkTimer?.cancel()
        checkTimer = nil
        // Closing the image writes to LMDB's lock file, which may wait for the disk.
        if let producer = producer.take() { inboxes.maintenance.push(MaintenanceJob { _ in producer.close() }) }
        chunk = nil
        onEnd()
    }
}

/// A part of a snapshot on its way to the client.
private struct SnapshotChunk: Sendable {
    var bytes: Bytes
    /// The estimated bytes after this chunk. 0 only for the last chunk, because a client may take 0 for the end.
    var remainingBytes: UInt64
    var isLast: Bool
}

/// Makes the chunks of one snapshot. Owner: the maintenance thread, one job at a time.
private final class SnapshotProducer: @unchecked Sendable {
    // No lock is needed, because each job starts only after the previous job's result has arrived.
    private let store: Store
    private let format: SnapshotStream.Format
    private let estimatedBytes: Int
    private var stream: SnapshotStream?
    /// The last estimate of the remaining bytes, without the digest.
    private var leftBytes = UInt64.max

    init(store: Store, format: SnapshotStream.Format, estimatedBytes: Int) {
        self.store = store
        self.format = format
        self.estimatedBytes = estimatedBytes
    }

    /// Returns the next chunk. The last one is the digest of the others. Throws only if the store can no longer be
    /// trusted.
    func next() throws(StoreError) -> Result<SnapshotChunk, RPCStatus> {
        do throws(SnapshotError) {
            let stream = try openedStream()
            let bytes = try stream.nextChunk() ?? Bytes()
            let remaining = stream.isFinished || bytes.isEmpty ? 0 : remainingBytes(stream, after: bytes.count)
            return .success(SnapshotChunk(bytes: bytes, remainingBytes: remaining, isLast: stream.isFinished))
        } catch {
            stream = nil
            guard case .store(let storeError) = error else { return .failure(RPCStatus(.internal, "\(error)")) }
            switch storeError {
            // LMDB has no room for one more reader. The store itself is fine.
            case .system, .closed: return .failure(RPCStatus(.unavailable, "etcdserver: snapshot: \(storeError)"))
            default: throw storeError
            }
        }
    }

    /// Closes the image.
    func close() { stream = nil }

    private func openedStream() throws(SnapshotError) -> SnapshotStream {
        if let stream { return stream }
        let reader: any BackendReader
        do throws(StoreError) { reader = try store.makeImageReader() } catch { throw .store(error) }
        let opened = try SnapshotStream(format, reader: reader)
        stream = opened
        return opened
    }

    /// Estimates the remaining bytes, including the digest. Uses the store's size until the stream has its own
    /// estimate. The result never grows, because clients show it as progress.
    private func remainingBytes(_ stream: SnapshotStream, after bytes: Int) -> UInt64 {
        leftBytes = min(stream.remainingBytes ?? UInt64(estimatedBytes), leftBytes - min(leftBytes, UInt64(bytes)))
        return UInt64(SnapshotFormat.digestBytes) + leftBytes
    }
}
