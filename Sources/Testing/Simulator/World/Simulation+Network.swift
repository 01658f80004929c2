import MartletFakes
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import MartletStateMachine
import Synchronization

/// A snapshot on its way from one member's disk to another's.
struct SnapshotTransfer {
    let from: Int
    let to: Int
    let fromIncarnation: Int
    let toIncarnation: Int
    let message: Message
    let writer: SnapshotWriter
    let backend: MemoryBackend
    let restore: SnapshotRestore
    var chunks = 0
    /// The chunk on its way; nil at the end of the stream.
    var chunk: Bytes?
    /// The connection breaks after this many chunks; 0 for never.
    var cutAfter: Int
    /// A bit flips in the chunk with this number; 0 for none.
    var flipIn: Int
    var wasFlipped = false
}

/// The messages and snapshots between members.
extension Simulation {
    /// Delivers an event to a process. A suspended process gets it when it continues.
    func hand(_ machine: Machine, _ event: ReplicaEvent) {
        switch machine.status {
        case .running:
            machine.driver?.deliver(event)
            schedule(machine)
        case .paused: machine.heldEvents.append(event)
        case .absent, .down, .removed: break
        }
    }

    func send(_ message: Message, from sender: Machine) {
        let message = withBug(message)
        durability.sent(message)
        guard let receiver = route(from: sender, to: message.to), receiver !== sender else {
            if message.type == .snapshot { hand(sender, .snapshotSent(to: message.to, succeeded: false)) }
            return
        }
        if message.type == .snapshot { return beginTransfer(message, from: sender, to: receiver) }

        var times = network.arrivals(from: sender.index, to: receiver.index, now: now, type: message.type)
        // This planted bug needs lost proposals even when there are no network faults.
        if options.bug == .forgetForwarded, message.type == .propose, random.chance(oneIn: 8) { times = [] }

        var envelope = Envelope(
            from: sender.index, to: receiver.index, incarnation: sender.incarnation, message: network.part(of: message))
        for time in times {
            queue.add(.deliver(envelope), at: time)
            if options.bug == .doubleProposal { envelope.message = Self.disguised(envelope.message) }
        }
        if times.isEmpty { lose(envelope) }
    }

    /// Drops a message. The sender's transport may notice the loss.
    private func lose(_ envelope: Envelope) {
        trace.note(
            .drop, time: now, member: envelope.from, UInt64(envelope.to), envelope.message.term.rawValue,
            envelope.message.index.rawValue, envelope.message.type.name)
        if options.bug == .forgetForwarded { pretendReceipt(of: envelope) }

        guard random.chance(oneIn: 4) else { return }
        queue.add(
            .unreachable(member: envelope.from, incarnation: envelope.incarnation, peer: envelope.to),
            at: now + time(1_000_000..<100_000_000))
    }

    /// Gives repeated proposals another number, so that the leader takes them for new ones.
    private static func disguised(_ message: Message) -> Message {
        guard message.type == .propose, !message.entries.isEmpty else { return message }
        var bytes = message.context.array
        bytes[0] ^= 0x80
        var copy = message
        copy.context = Bytes(bytes)
        return copy
    }

    /// Acknowledges a lost message with proposals in the receiver's name, so that the sender does not repeat it.
    private func pretendReceipt(of envelope: Envelope) {
        let lost = envelope.message
        guard lost.type == .propose, !lost.entries.isEmpty, machines[envelope.from].incarnation == envelope.incarnation
        else {
            return
        }

        var receipt = Message(
            type: .propose, to: lost.from, from: lost.to, logTerm: lost.logTerm, context: lost.context)
        receipt.nonce = lost.echo
        receipt.echo = lost.nonce
        hand(machines[envelope.from], .message(receipt))
    }

    func deliver(_ envelope: Envelope) {
        let receiver = machines[envelope.to]
        let sender = machines[envelope.from]
        guard receiver.isUp, let driver = receiver.driver else { return lose(envelope) }
        guard driver.core.identity.clusterID == Self.clusterID else { return noteCall(of: receiver, from: sender) }

        // The transport rejects messages from members that it knows to be removed.
        if driver.core.stateMachine.published.withLock({ $0.removed.contains(sender.id) }) { return }

        trace.note(
            .deliver, time: now, member: envelope.to, UInt64(envelope.from), envelope.message.term.rawValue,
            envelope.message.index.rawValue, envelope.message.type.name)
        hand(receiver, .message(envelope.message))
    }

    // MARK: Snapshots

    private func beginTransfer(_ message: Message, from sender: Machine, to receiver: Machine) {
        let transfer = open(message, from: sender, to: receiver)
        guard let transfer, receiver.status == .running, receiver.incomingTransfer == nil,
            receiver.driver?.core.identity.clusterID == Self.clusterID,
            !network.isCut(from: sender.index, to: receiver.index)
        else {
            counters.snapshotsFailed += 1
            hand(sender, .snapshotSent(to: receiver.id, succeeded: false))
            return
        }

        if let core = receiver.driver?.core,
            !SnapshotReceiver(of: transfer.message, at: core).needsImage
        {
            hand(receiver, .message(transfer.message))
            return hand(sender, .snapshotSent(to: receiver.id, succeeded: true))
        }

        receiver.incomingTransfer = transfers.count
        trace.note(
            .snapshot, time: now, member: sender.index, UInt64(receiver.index),
            transfer.writer.header.appliedIndex.rawValue, UInt64(transfers.count))
        transfers.append(transfer)
        queue.add(
            .snapshotChunk(transfer: transfers.count - 1),
            at: network.arrival(from: sender.index, to: receiver.index, now: now))
    }

    /// Opens both ends of a snapshot's stream, and draws its faults. Returns nil if the sender cannot send a snapshot.
    private func open(_ message: Message, from sender: Machine, to receiver: Machine) -> SnapshotTransfer? {
        var options = SnapshotOptions()
        options.frameBytes = [300, 2000, 64 << 10][random.next(in: 0..<3)]

        // A member with a wrong state sends no snapshot, because the snapshot would spread the wrong state.
        guard sender.wrongSince == nil else { return nil }

        let incoming = MemoryBackend()
        guard let reader = try? sender.backend.makeReader(),
            let writer = try? SnapshotWriter(
                reader: reader, clusterID: Self.clusterID, memberID: sender.id, options: options),
            let restore = try? SnapshotRestore(into: incoming)
        else { return nil }

        let mayFail = phase == .safety
        let cuts = mayFail && self.options.cutsSnapshots && random.chance(oneIn: 2)
        let flips = mayFail && self.options.flipsSnapshotBits && random.chance(oneIn: 3)
        return SnapshotTransfer(
            from: sender.index, to: receiver.index, fromIncarnation: sender.incarnation,
            toIncarnation: receiver.incarnation,
            message: message.offering(index: writer.header.appliedIndex, term: writer.header.appliedTerm),
            writer: writer, backend: incoming, restore: restore, cutAfter: cuts ? random.next(in: 1..<6) : 0,
            flipIn: flips ? random.next(in: 1..<6) : 0)
    }

    /// Delivers the next chunk of a snapshot, or its end.
    func continueTransfer(_ number: Int) throws(Violation) {
        guard var transfer = transfers[number] else { return }
        let receiver = machines[transfer.to]
        let sender = machines[transfer.from]
        if receiver.status == .paused || sender.status == .paused {
            queue.add(.snapshotChunk(transfer: number), at: now + 100_000_000)
            return
        }

        let isBroken = network.isCut(from: transfer.from, to: transfer.to) || transfer.cutAfter == transfer.chunks + 1
        if isBroken, options.bug == .tornSnapshot, transfer.chunks > 1 {
            return try install(transfer, number)
        }

        let next: Bytes?
        do { next = isBroken ? nil : try transfer.writer.nextChunk() } catch {
            guard sender.hasCorruptValue else {
                throw Violation("snapshot", "an undamaged store cannot be read: \(error)")
            }
            return fail(number)
        }
        guard let chunk = next else { return isBroken ? fail(number) : try finish(transfer, number) }

        transfer.chunks += 1
        var bytes = chunk
        if transfer.flipIn == transfer.chunks {
            var array = chunk.array
            array[random.next(in: 0..<array.count)] ^= UInt8(1 << random.next(in: 0..<8))
            bytes = Bytes(array)
            transfer.wasFlipped = true
        }

        do throws(SnapshotError) {
            try bytes.withUnsafeBytes { (bytes) throws(SnapshotError) in try transfer.restore.append(bytes) }
        } catch {
            guard transfer.wasFlipped else {
                throw Violation("snapshot", "an undamaged stream is refused: \(error)")
            }
            return fail(number)
        }

        transfers[number] = transfer
        queue.add(
            .snapshotChunk(transfer: number),
            at: network.arrival(from: transfer.from, to: transfer.to, now: now))
    }

    /// Lets the receiver verify a complete stream, and installs the snapshot if the receiver accepts it.
    private func finish(_ transfer: SnapshotTransfer, _ number: Int) throws(Violation) {
        let receiver = machines[transfer.to]
        guard let header = transfer.restore.header, let driver = receiver.driver else { return fail(number) }

        let judge = SnapshotReceiver(of: transfer.message, at: driver.core)
        var refusal = judge.refusal(clusterID: header.clusterID, appliedIndex: header.appliedIndex)
        do throws(SnapshotError) {
            if refusal == nil { _ = try transfer.restore.finish { refusal = judge.accept(&$0) } }
        } catch {
            guard transfer.wasFlipped else { throw Violation("snapshot", "a complete stream is refused: \(error)") }
            return fail(number)
        }

        switch refusal {
        case nil:
            if transfer.wasFlipped { throw Violation("snapshot", "a stream with a flipped bit is taken for whole") }
            try install(transfer, number)
        case .notNews:
            transfers[number] = nil
            receiver.incomingTransfer = nil
            hand(machines[transfer.from], .snapshotSent(to: receiver.id, succeeded: false))
        case .otherHistory(_, let proof) where phase == .restoration:
            hand(receiver, .message(proof))
            fail(number)
        case let refusal?: throw Violation("snapshot", "a sound image is refused: \(refusal)")
        }
    }

    /// Replaces the store by the received snapshot and restarts the process.
    private func install(_ transfer: SnapshotTransfer, _ number: Int) throws(Violation) {
        let receiver = machines[transfer.to]
        transfers[number] = nil
        receiver.incomingTransfer = nil

        counters.snapshotsInstalled += 1
        let header = transfer.writer.header
        trace.note(
            .install, time: now, member: receiver.index, header.appliedIndex.rawValue, header.appliedTerm.rawValue,
            UInt64(receiver.incarnation))

        hand(machines[transfer.from], .snapshotSent(to: receiver.id, succeeded: true))
        hand(receiver, .message(transfer.message))
        abandonRequests(at: receiver)
        breakWatches(at: receiver)
        breakTransfers(of: receiver)
        closeRoutes(to: receiver)

        // The process ends cleanly, or crashes in the middle of the installation.
        if random.chance(oneIn: 2) { try? receiver.driver?.core.logWriter.close() }
        let crashes = phase == .safety && options.crashes && random.chance(oneIn: 4)
        let crashesBeforeReplacement = crashes && random.chance(oneIn: 2)
        receiver.die(losesPower: crashes && options.losesPower)
        if !crashesBeforeReplacement { receiver.replaceStore(by: transfer.backend) }

        if crashes {
            queue.add(.start(member: receiver.index), at: now + time(10_000_000..<1_000_000_000))
        } else {
            if usesAddresses { receiver.previousRun = .handled }
            try start(receiver)
        }
    }

    private func fail(_ number: Int) {
        guard let transfer = transfers[number] else { return }
        transfers[number] = nil
        counters.snapshotsFailed += 1
        trace.note(.snapshotCut, time: now, member: transfer.to, UInt64(number))
        if machines[transfer.to].incomingTransfer == number { machines[transfer.to].incomingTransfer = nil }

        let sender = machines[transfer.from]
        if sender.incarnation == transfer.fromIncarnation {
            hand(sender, .snapshotSent(to: machines[transfer.to].id, succeeded: false))
        }
    }

    /// Ends the transfers of a machine whose process is gone.
    func breakTransfers(of machine: Machine) {
        for (number, transfer) in transfers.enumerated() {
            guard let transfer, transfer.from == machine.index || transfer.to == machine.index else { continue }
            fail(number)
        }
    }
}

extension MessageType {
    /// The name for the trace.
    var name: StaticString {
        switch self {
        case .propose: "propose"
        case .append: "append"
        case .appendResponse: "appendResponse"
        case .vote: "vote"
        case .voteResponse: "voteResponse"
        case .snapshot: "snapshot"
        case .heartbeat: "heartbeat"
        case .heartbeatResponse: "heartbeatResponse"
        case .transferLeader: "transferLeader"
        case .timeoutNow: "timeoutNow"
        case .readIndex: "readIndex"
        case .readIndexResponse: "readIndexResponse"
        case .preVote: "preVote"
        case .preVoteResponse: "preVoteResponse"
        }
    }
}
