import MartletBackupCore
import MartletPrimitives

/// One leader's turn and a location that responds at once, in simulated time. It counts what a bucket would charge.
final class Rig {
    /// A name in a listing of Amazon S3, with its date, tag, size and storage class.
    static let listedBytes = 330
    /// The headers of a request, and those of its response.
    static let headerBytes = 400
    static let monday = 1_769_385_600

    let schedule: BackupSchedule
    var member: BackupMember
    var files: [BackupFile] = []
    var responses: [PeerAnnouncement] = []
    var isDown = false
    var isFull = false
    /// The directory's disk as it is without any backup; nil for a location that does not tell its free space.
    var disk: LocationRoom?
    /// The size of each write, which its incremental file has in addition to 600 bytes.
    var payloadBytes = 0
    var refusesRemovals = false
    var refusesReadingSnapshots = false
    private(set) var lowestFreeBytes = Int.max
    /// True if the location takes the bytes of a snapshot, and then drops them with an error.
    var dropsSnapshots = false
    /// Runs after each removal, before the turn hears of it.
    var afterRemoval: (() -> Void)?
    /// Runs after each attempt to write a snapshot, before the turn hears of it.
    var afterSnapshot: (() -> Void)?
    var peersNote = BackupNote.missing
    var lagNote = BackupNote.missing
    private(set) var status = BackupStatus.idle
    private(set) var notices: [BackupNotice] = []
    var requests = 0
    var uploadedBytes = 0
    var downloadedBytes = 0
    private var backlog = ChangeBacklog()
    private var turn: BackupTurn?
    private var due: [BackupLane: Int] = [:]
    private(set) var last = EntryID(term: Term(2), index: LogIndex(2))

    init(
        snapshotSeconds: Int = 3600, keep: Int = 24, isBucket: Bool = true, isEncrypted: Bool = false,
        isContinuous: Bool = true
    ) {
        schedule = BackupSchedule(
            rule: RetentionRule(.init(newest: keep), intervalSeconds: snapshotSeconds),
            changesMilliseconds: isContinuous ? 10_000 : 0,
            isEncrypted: isEncrypted, isBucket: isBucket)

        let lineage = BackupLineage(history: 7, branch: Branch(entry: last))
        member = BackupMember(id: MemberID(1), lineage: lineage, milliseconds: 0, seconds: Self.monday)
        member.storeBytes = 50_000
        member.leader = member.id
        member.leadingTerm = last.term
    }

    var lagSeconds: Int { status.lagSeconds(backlog, at: member.milliseconds) }
    var snapshotCount: Int { files.count { $0.name.kind == .snapshot } }

    var room: LocationRoom? {
        guard var room = disk else { return nil }
        let blockBytes = room.blockBytes
        room.freeBytes -= files.reduce(0) { $0 + (($1.sizeBytes ?? 0) + blockBytes - 1) / blockBytes * blockBytes }
        return room
    }

    /// Begins a process, with the side files of the one before.
    func start() {
        backlog = ChangeBacklog()
        backlog.begin(after: last)
        turn = BackupTurn(schedule, member, backlog: backlog, peersNote: peersNote, lagNote: lagNote)
        due = [:]
    }

    /// Stops the process cleanly, and begins the next.
    func restart() {
        member.isStopping = true
        for lane in BackupLane.allCases { runRound(lane) }
        member.isStopping = false
        start()
    }

    /// Lets time pass in steps of one interval.
    func run(seconds: Int, isWriting: Bool = true) {
        for _ in 0..<seconds / 10 {
            if isWriting { write() }
            while let lane = BackupLane.allCases.first(where: { due[$0] ?? 0 <= member.milliseconds }) {
                runRound(lane)
            }
            member.milliseconds += 10_000
            member.seconds += 10
        }
    }

    private func write() {
        last = EntryID(term: last.term, index: last.index.advanced(by: 1))
        member.revision += 1
        member.lineage.branch = Branch(entry: last)

        let payload = Bytes([UInt8](repeating: 0, count: payloadBytes))
        let batch = ChangeBatch(
            entries: [Entry(term: last.term, index: last.index, payload: payload)], seconds: member.seconds,
            revision: member.revision,
            stateHash: 0)
        _ = backlog.record(batch, at: member.milliseconds)
    }

    func runRound(_ lane: BackupLane) {
        var event = BackupEvent.woke
        while let step = turn?.run(lane, after: event, member) {
            status = step.status
            notices += step.effects.notices
            peersNote = step.effects.peersNote ?? peersNote
            lagNote = step.effects.lagNote ?? lagNote
            if step.effects.wakesOtherLane { due[lane.other] = 0 }

            if case .end = step.action { return }
            if case .wait(let milliseconds) = step.action {
                due[lane] = member.milliseconds + milliseconds
                return
            }
            event = perform(step.action)
        }
    }

    private func perform(_ action: BackupAction) -> BackupEvent {
        if case .ask = action { return .responded(responses) }
        if case .openImage = action {
            return .opened(BackupMoment(entry: last, revision: member.revision, seconds: member.seconds))
        }

        if isDown { return .failed(BackupFailure(.other, "down")) }
        charge()

        switch action {
        case .list(let scope):
            let listed = list(scope)
            for _ in 0..<listed.count / 1000 { charge() }
            downloadedBytes += Self.headerBytes + Self.listedBytes * listed.count
            return .listed(listed)
        case .measure: return .measured(room)
        case .send(let batches, let name):
            return put(name, bytes: batches.flatMap(\.entries).reduce(600) { $0 + $1.payload.count })
        case .writeImage(let name):
            defer { afterSnapshot?() }
            return put(name, bytes: member.storeBytes)
        case .verify(let receipt) where refusesReadingSnapshots && receipt.name.kind == .snapshot:
            return .failed(BackupFailure(.other, "denied"))
        case .remove where refusesRemovals: return .failed(BackupFailure(.other, "denied"))
        case .verify(let receipt): downloadedBytes += receipt.sizeBytes
        case .remove(let text):
            if let position = files.firstIndex(where: { $0.text == text }) { files.remove(at: position) }
            afterRemoval?()
        default: break
        }
        return .done
    }

    private func charge() {
        requests += 1
        downloadedBytes += Self.headerBytes
    }

    private func list(_ scope: ListingScope) -> [BackupFile] {
        switch scope {
        case .all: return files
        case .files(let names): return files.filter { names.contains($0.name) }
        case .chain(let chain, let first):
            // The files are nearly in the order of their entries.
            let recent = files.reversed().prefix { $0.name.first.advanced(by: 2) >= first }
            return recent.filter { $0.name.chain == chain && $0.name.first >= first }
        }
    }

    private func put(_ name: BackupName, bytes: Int) -> BackupEvent {
        if isFull { return .failed(BackupFailure(.full, "no room")) }
        if let room {
            guard room.freeBytes - bytes >= room.reserveBytes else { return .failed(BackupFailure(.full, "no room")) }
            lowestFreeBytes = min(lowestFreeBytes, room.freeBytes - bytes)
        }

        uploadedBytes += bytes
        let receipt = BackupReceipt(name: name, sizeBytes: bytes, sha256: [])
        if dropsSnapshots, name.kind == .snapshot { return .failed(BackupFailure(.other, "reset", receipt: receipt)) }

        let earlier = files.lastIndex { $0.name.first <= name.first }
        files.insert(BackupFile(name, sizeBytes: bytes), at: earlier.map { $0 + 1 } ?? 0)
        return .written(receipt)
    }
}
