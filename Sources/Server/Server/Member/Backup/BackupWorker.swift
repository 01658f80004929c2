import MartletBackups
import MartletDataTransfer
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Performs the actions of one lane of a `BackupTurn`: either those for snapshots or those for incremental files. Each
/// lane has its own thread. The worker only does the I/O, and `BackupTurn` makes all decisions.
final class BackupWorker: @unchecked Sendable {
    // Only the lane's thread uses `location` and `held`.
    private static let persistPollMilliseconds = 10
    private static let persistPollsMax = 3000
    /// An upload may keep the store's image open for one interval, or for this time if that is more.
    private static let uploadSecondsMin = 3600

    /// The consistent view of the store that is being uploaded as a snapshot.
    private final class Held {
        var image: HeldImage?
    }

    /// The backup settings and the lag that the other members announce. The responses arrive on an event loop.
    private final class Responses: Sendable {
        let list = Mutex<[PeerAnnouncement]>([])
    }

    /// Cancels the action that is under way.
    let isStopped: Latch
    private let location: any BackupLocation
    private let recipients: [AgeRecipient]
    private let uploadSecondsMax: Int
    private let held: Held

    init(_ settings: BackupSettings, recipients: [AgeRecipient]) throws(ConfigurationError) {
        let isStopped = Latch()
        let held = Held()
        location = try settings.openLocation { milliseconds in
            held.image?.closeIfOverLimit()
            return isStopped.wait(milliseconds: milliseconds)
        }

        uploadSecondsMax = max(Int(settings.intervalSeconds), Self.uploadSecondsMin)
        self.recipients = recipients
        self.isStopped = isStopped
        self.held = held
    }

    func run(_ lane: BackupLane, _ steps: BackupSteps, peers: PeerNetwork) {
        var event = BackupEvent.woke
        while true {
            let action = steps.step(lane, after: event)
            // Only a write needs the image. Any other action releases it, so that the store can reuse its pages.
            if case .writeImage = action {} else { held.image = nil }
            if case .end = action { return }
            do { event = try perform(action, lane, steps, peers) } catch { event = .failed(Self.failure(error)) }
        }
    }

    private func perform(
        _ action: BackupAction, _ lane: BackupLane, _ steps: BackupSteps, _ peers: PeerNetwork
    ) throws -> BackupEvent {
        switch action {
        case .wait(let milliseconds):
            steps.signal(of: lane).wait(milliseconds: milliseconds)
            return .woke
        case .end: return .done
        case .ask(let members): return .responded(Self.ask(members, peers))
        case .list(let scope): return .listed(try location.files(in: scope))
        case .measure: return .measured(try location.room())
        case .send(let batches, let name):
            guard let chain = name.chain else { invariantFailed("an incremental file belongs to a chain") }
            var file: Bytes? = IncrementalFile(chain: chain, batches: batches).encoded()
            return write(name) { file.take() }
        case .openImage: return .opened(try openImage(steps.context))
        case .writeImage(let name):
            return write(name) {
                try checkRunning()
                return try held.image?.nextChunk()
            }
        case .verify(let receipt):
            // A stop cancels only the verification of a snapshot. The last incremental file is still verified.
            try BackupUpload.verify(receipt, at: location) { if lane == .snapshots { try checkRunning() } }
        case .checkRecipients(let name):
            guard try BackupUpload.isWritten(name, at: location, for: recipients) else {
                throw TransferError("\(name.text) is encrypted for other recipients")
            }
        case .identify(let name):
            return .identified(
                try SnapshotIdentity(of: name.text, at: location) { try checkRunning() }.completedName(name))
        case .remove(let text): try location.remove(text)
        }
        return .done
    }

    private static func failure(_ error: any Error, receipt: BackupReceipt? = nil) -> BackupFailure {
        let kind: BackupFailure.Kind =
            if error is LocationFull {
                .full
            } else if error is BackupUpload.Mismatch {
                .mismatch
            } else {
                .other
            }
        return BackupFailure(kind, "\(error)", receipt: receipt)
    }

    private func write(_ name: BackupName, chunks next: () throws -> Bytes?) -> BackupEvent {
        let upload = BackupUpload(name, to: location)
        do { return .written(try upload.write(for: recipients, chunks: next)) } catch {
            return .failed(Self.failure(error, receipt: upload.receipt))
        }
    }

    private static func ask(_ members: [MemberID], _ peers: PeerNetwork) -> [PeerAnnouncement] {
        let responses = Responses()
        let calls = members.map { id in
            let isOver = Latch()
            peers.call(to: id, method: PeerCallKind.backupAnnouncement.number, body: Bytes(), timeout: .seconds(1)) {
                result in
                defer { isOver.open() }
                // A member whose release does not know this call is listed without an announcement.
                if case .failure(let failure) = result, failure.status.code != .unimplemented { return }
                let announcement = (try? result.get()).flatMap(BackupAnnouncement.init(decoding:))
                responses.list.withLock { $0.append(PeerAnnouncement(id: id, announcement: announcement)) }
            }
            return isOver
        }

        for isOver in calls { isOver.wait(milliseconds: 1500) }
        return responses.list.withLock { $0 }
    }

    private func openImage(_ context: MemberContext) throws -> BackupMoment {
        let state = context.stateMachine
        try waitForPersistence(state.store, context.inboxes)
        let image = try HeldImage(
            of: state.store, clusterID: state.identity.clusterID, memberID: state.identity.memberID,
            secondsMax: uploadSecondsMax)
        held.image = image
        return image.header.moment(at: UTCTime.now)
    }

    /// Waits until all applied entries are persisted, because an image of the store contains only persisted data.
    private func waitForPersistence(_ store: Store, _ inboxes: Inboxes) throws {
        let applied = store.numbers().appliedIndex
        for _ in 0..<Self.persistPollsMax {
            if store.numbers().persistedIndex >= applied { return }
            inboxes.wantsCommit.store(true, ordering: .releasing)
            inboxes.backendSignal.raise()
            try checkRunning(waiting: Self.persistPollMilliseconds)
        }
        throw TransferError("the store has not persisted entry \(applied) in time")
    }

    private func checkRunning(waiting milliseconds: Int = 0) throws {
        if isStopped.wait(milliseconds: milliseconds) { throw CancellationError() }
    }
}
