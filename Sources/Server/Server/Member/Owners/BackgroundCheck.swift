import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO
import MartletWriteAheadLog
import Synchronization

/// Looks for damage in a running member's files, while other copies are still good. `ScrubPacing` decides when.
///
/// A pass verifies the store's records, compares the store on its device with the page cache, and verifies the log on
/// its device. The data of a damaged block or segment is still in memory, so the member repairs such damage while it
/// runs.
///
/// Owner: the maintenance thread.
struct BackgroundCheck {
    private enum Phase {
        case records(after: Revision?)
        case storeFile(offset: Int)
        case log(LogCheck)
    }

    private let context: MemberContext
    private let backend: LMDBBackend?
    private var phase = Phase.records(after: nil)
    private(set) var pacing: ScrubPacing

    init(_ context: MemberContext, store: Store, now: UInt64) {
        self.context = context
        backend = store.backend as? LMDBBackend
        pacing = ScrubPacing(now: now, isVerified: store.opening.isVerified)
    }

    /// Takes the next step.
    ///
    /// - Throws: damage of the store that cannot be healed. The process must stop.
    mutating func step(_ reader: StoreReader, _ clock: SystemClock) throws(StoreError) {
        let start = clock.now()
        let next: Phase? =
            switch phase {
            case .records(let cursor): try verifyRecords(after: cursor, reader)
            case .storeFile(let offset): try compareStore(at: offset)
            case .log(let check): verifyLog(check)
            }

        phase = next ?? .records(after: nil)
        pacing.stepped(endsPass: next == nil, from: start, to: clock.now())
    }

    private func verifyRecords(after cursor: Revision?, _ reader: StoreReader) throws(StoreError) -> Phase? {
        var verified = 0
        let last = try reader.scrub(
            after: cursor, maxRecords: ScrubPacing.stepRecordsMax, maxBytes: ScrubPacing.stepBytesMax,
            verified: &verified)
        context.metrics.scrubbedRecords.add(verified)

        if let last { return .records(after: last) }
        // The first pass only completes the start's verification, and leaves the disk to the clients that reconnect.
        return pacing.isVerified ? .storeFile(offset: 0) : nil
    }

    private func compareStore(at offset: Int) throws(StoreError) -> Phase {
        var step: LMDBBackend.DeviceStep?
        do throws(StoreError) {
            step = try backend?.compareWithDevice(at: offset, count: ScrubPacing.stepBytesMax)
        } catch {
            if case .corrupted = error { throw error }
            context.logger.error("cannot check the store on its disk", metadata: ["error": "\(error)"])
        }

        if let offsets = step?.rewritten, let first = offsets.first {
            context.metrics.healedDamage.add(offsets.count)
            context.logger.error(
                "the store is damaged on its disk, and was written again from memory; check this machine's disk",
                metadata: [
                    "file": "\(backend?.path ?? "")", "offset": .stringConvertible(first),
                    "blocks": .stringConvertible(offsets.count),
                ])
        }

        if let next = step?.next { return .storeFile(offset: next) }
        let files = SystemFileSystem()
        let directory = context.configuration.directory.log
        return .log(LogCheck(in: directory, files, open: files.openOnDevice, openNewest: files.openEvicted))
    }

    private func verifyLog(_ check: LogCheck) -> Phase? {
        var check = check
        do throws(IOError) {
            switch try check.step(bytesMax: ScrubPacing.stepBytesMax) {
            case .more: break
            case .finished: return nil
            case .damaged(let segment, let error):
                context.metrics.healedDamage.add(1)
                context.logger.error(
                    "the log is damaged on its disk, and continues without this segment; check this machine's disk",
                    metadata: ["error": "\(error)"])
                context.status.disks.damagedSegment.max(segment, ordering: .relaxed)
                // One of these two threads owns the log.
                context.inboxes.log.wake()
                context.inboxes.replica.wake()
            }
        } catch {
            context.logger.error("cannot check the log on its disk", metadata: ["error": "\(error)"])
            return nil
        }
        return .log(check)
    }
}
