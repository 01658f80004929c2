import MartletPrimitives
import MartletRaftCore

/// A message on its way. A snapshot message includes its image.
struct Envelope {
    var message: Message
    var image: Image?
}

/// One member: a `Raft`, its disk, its state machine, and the queues between them. It does all its work at once (`run`)
/// or step by step (`takeReady`, `finishWrites`, `apply`).
final class TestNode {
    let id: MemberID
    let disk: TestDisk
    var raft: Raft
    var witness = RaftWitness()
    /// The state machine in memory. The disk has an older image.
    var image: Image
    var isUp = true
    /// The `Ready` values that are being written, oldest first.
    var writing: [Ready] = []
    /// Committed entries that are not applied yet.
    var applying: [Entry] = []
    var outgoing: [Envelope] = []
    var readStates: [ReadState] = []
    var abortedReads: [UInt64] = []
    /// All entries that were applied since the last start, without those in snapshots.
    var applied: [Entry] = []
    var options: RaftConfiguration

    init(options: RaftConfiguration, disk: TestDisk, keepAll: Bool = true, seed: UInt64) {
        id = options.id
        self.options = options
        self.disk = disk
        image = disk.image
        raft = Raft(
            configuration: options, restored: disk.restored(keepAll: keepAll), storage: disk,
            random: PRNG(seed: seed))
    }

    /// Stops the member. The first `survivors` of its unfinished writes reach the disk without being acknowledged.
    func crash(survivors: Int) {
        for ready in writing.prefix(survivors) { disk.write(ready) }
        isUp = false
        writing = []
        applying = []
        outgoing = []
        readStates = []
        abortedReads = []
        applied = []
    }

    /// Stops the member during its oldest write, of which the entries reach the disk and the hard state does not.
    func crashWithTornWrite() {
        if !writing.isEmpty { writing[0].hardState = nil }
        crash(survivors: 1)
    }

    func restart(keepAll: Bool, seed: UInt64) {
        raft = Raft(
            configuration: options, restored: disk.restored(keepAll: keepAll), storage: disk,
            random: PRNG(seed: seed))
        image = disk.image
        witness.noteRestart()
        isUp = true
    }

    func check() { witness.check(raft) }

    func takeReady() {
        let ready = raft.ready()
        emit(ready.messages)
        if ready.needsAppend || !ready.messagesAfterAppend.isEmpty { writing.append(ready) }
        applying += ready.committed
        readStates += ready.readStates
        abortedReads += ready.abortedReads
        check()
    }

    private func emit(_ messages: [Message]) {
        for var message in messages {
            if message.type == .snapshot {
                // The current image may be newer than the requested one.
                message.snapshot = try? disk.snapshot()
                if message.snapshot == nil {
                    raft.reportSnapshot(to: message.to, succeeded: false)
                    continue
                }
                outgoing.append(Envelope(message: message, image: disk.image))
            } else {
                outgoing.append(Envelope(message: message))
            }
        }
    }

    /// Finishes the oldest `count` writes and reports them together.
    func finishWrites(_ count: Int) {
        let done = writing.prefix(count)
        guard let last = done.last else { return }

        writing.removeFirst(done.count)
        for ready in done { disk.write(ready) }
        raft.appendDurable(through: last.number)
        check()
        emit(done.flatMap(\.messagesAfterAppend))
    }

    /// Applies up to `count` entries and reports them.
    func apply(_ count: Int) {
        let entries = applying.prefix(count)
        guard let last = entries.last else { return }

        applying.removeFirst(entries.count)
        for entry in entries {
            precondition(entry.index == image.last.index.advanced(by: 1), "a gap in what is applied")
            image.last = EntryID(term: entry.term, index: entry.index)
            applied.append(entry)
            if entry.kind.changesConfiguration {
                _ = try? raft.applyConfigurationChange(ChangeCodec.decode(entry.payload))
                image.configuration = raft.configurationState
                check()
            } else if !entry.payload.isEmpty {
                image.payloads.append(entry.payload)
            }
        }

        raft.applied(through: last.index)
        check()
    }

    /// Persists the state machine, unless it is ahead of the log.
    func persist() {
        if image.last.index <= raft.storableIndex { disk.image = image }
    }

    /// Does all work that needs no messages from other members.
    func run() {
        while raft.hasReady || !writing.isEmpty || !applying.isEmpty {
            if raft.hasReady { takeReady() }
            finishWrites(writing.count)
            apply(applying.count)
        }
    }

    /// Like a real member, installs an image that it needs by a restart. It then responds to the offer.
    func step(_ envelope: Envelope) throws(RaftError) {
        defer { check() }
        try raft.step(envelope.message)
        guard let image = envelope.image, image.last.index > raft.commit, raft.term == envelope.message.term else {
            return
        }

        takeReady()
        crash(survivors: writing.count)
        disk.install(image)
        restart(keepAll: true, seed: id.rawValue + image.last.index.rawValue)
        try raft.step(envelope.message)
    }

    func term(at index: UInt64) -> UInt64? { disk.entry(at: LogIndex(index))?.term.rawValue }
}
