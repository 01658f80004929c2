import MartletBackupCore
import MartletPrimitives

/// Runs `BackupTurn` and executes its actions, as the server's backup threads do.
extension BackupSimulation {
    func beginBackups(_ member: SimulatedMember, _ process: SimulatedProcess) {
        process.servingTime = now
        process.backlog.noteCaughtUp(with: member.applied)
        process.turn = BackupTurn(
            process.schedule, view(of: member, process), backlog: process.backlog, peersNote: member.peersNote,
            lagNote: member.lagNote)

        for lane in BackupLane.allCases where lane == .snapshots || process.schedule.isContinuous {
            process.lanes[lane] = SimulatedProcess.Lane()
            finish(lane, of: member, after: 1) { .woke }
        }
    }

    /// Wakes a lane. If the lane is not waiting now, its next wait ends at once.
    func raise(_ lane: BackupLane, of member: SimulatedMember) {
        guard let process = member.process, let state = process.lanes[lane] else { return }
        process.lanes[lane]?.isRaised = !state.isWaiting
        if state.isWaiting { finish(lane, of: member, after: 1) { .woke } }
    }

    private func view(of member: SimulatedMember, _ process: SimulatedProcess) -> BackupMember {
        let cluster = member.cluster
        let branch = Branch(entry: EntryID(term: process.term, index: member.applied), terms: process.terms)
        var lineage = BackupLineage(
            history: cluster.history, branch: branch, ancestors: cluster.past.ancestors, ended: cluster.past.ended)
        if bug == .keepEnded { lineage.ended = [] }

        var view = BackupMember(
            id: member.id, lineage: lineage, milliseconds: process.milliseconds(at: now),
            seconds: process.seconds(at: now))
        view.revision = cluster.log[member.applied].revision
        view.storeBytes = SimulatedLocation.snapshotBytes
        view.leader = process.leader
        view.leadingTerm = process.leader == member.id ? process.term : nil
        view.others = cluster.members.filter { $0 !== member }.map { BackupMember.Other(id: $0.id, name: "m") }
        view.isStopping = process.isStopping
        return view
    }

    /// Ends the lane's action after a time, unless the process is gone by then.
    private func finish(
        _ lane: BackupLane, of member: SimulatedMember, after milliseconds: Int, _ result: @escaping () -> BackupEvent
    ) {
        guard let process = member.process else { return }

        process.lanes[lane]?.count += 1
        process.lanes[lane]?.isWaiting = false
        let count = process.lanes[lane]?.count

        after(milliseconds) { [self] in
            guard member.process === process, process.lanes[lane]?.count == count else { return }
            process.lanes[lane]?.isWaiting = false
            process.lanes[lane]?.writing = nil
            step(lane, of: member, process, after: result())
        }
    }

    private func step(
        _ lane: BackupLane, of member: SimulatedMember, _ process: SimulatedProcess, after event: BackupEvent
    ) {
        let view = view(of: member, process)
        guard violation == nil, let step = process.turn?.run(lane, after: event, view) else { return }

        steps += 1
        process.status = step.status
        process.shownTerm = view.leadingTerm
        member.peersNote = step.effects.peersNote ?? member.peersNote
        member.lagNote = step.effects.lagNote ?? member.lagNote

        for notice in step.effects.notices { note(notice, member, process) }
        if step.effects.wakesOtherLane { raise(lane.other, of: member) }

        check { () throws(BackupViolation) in try BackupChecker(self).checkStep(of: member, process) }
        perform(step.action, lane, member, process)
        if location.disk != nil { interruptSometimes(member, during: step.action) }
    }

    private func note(_ notice: BackupNotice, _ member: SimulatedMember, _ process: SimulatedProcess) {
        trace("\(member.title): \(String(String(describing: notice).prefix(200)))")
        switch notice {
        case .beganChain, .resumedChain:
            process.chainTerm = process.term
            if case .resumedChain = notice { count("chains resumed") }
        case .leftChain(let reason):
            process.chainTerm = nil
            count(reason)
        case .snapshotFailed: process.failureTime = now
        case .saved: count("snapshots saved")
        case .endedHistoryLivesOn: count("ended histories that live on")
        case .awaitsSettings: count("waits for a member's settings")
        case .thinned: count("thinnings")
        case .forked: count("forks noticed")
        default: break
        }
    }

    // MARK: Actions

    private func perform(
        _ action: BackupAction, _ lane: BackupLane, _ member: SimulatedMember, _ process: SimulatedProcess
    ) {
        switch action {
        case .wait(let milliseconds):
            let isRaised = process.lanes[lane]?.isRaised == true
            process.lanes[lane]?.isRaised = false
            process.lanes[lane]?.usage = nil
            finish(lane, of: member, after: isRaised ? 1 : max(1, milliseconds)) { .woke }
            process.lanes[lane]?.isWaiting = !isRaised
        case .end:
            process.lanes[lane] = nil
            if process.lanes.isEmpty { crash(member) }
        case .ask:
            finish(lane, of: member, after: random.next(in: 1..<100)) { [self] in .responded(responses(to: member)) }
        case .openImage:
            finish(lane, of: member, after: random.next(in: 1..<300)) { [self] in
                member.persisted = member.applied
                let log = member.cluster.log
                return .opened(
                    BackupMoment(
                        entry: log.entry(at: member.applied), revision: log[member.applied].revision,
                        seconds: process.seconds(at: now)))
            }
        case .list(let scope): access(lane, member) { [self] in list(scope, lane, process) }
        case .measure: access(lane, member, millisecondsMax: 5) { [self] in measure(lane, process) }
        case .send(let batches, let name):
            check { () throws(BackupViolation) in try BackupChecker(self).checkContents(batches, name, of: member) }
            process.lanes[lane]?.writing = name
            let bytes = batches.flatMap(\.entries).reduce(100) { $0 + 20 + $1.payload.count }
            check { () throws(BackupViolation) in try BackupChecker(self).checkSending(bytes, by: member, process) }
            access(lane, member) { [self] in write(name, bytes: bytes, lane, member, process) }
        case .writeImage(let name):
            process.lanes[lane]?.writing = name
            access(lane, member, millisecondsMax: 6000) { [self] in
                write(name, bytes: SimulatedLocation.snapshotBytes, lane, member, process)
            }
        case .verify(let receipt): access(lane, member) { [self] in verify(receipt, process) }
        case .remove(let text):
            // A response that comes while the request is on its way cannot call it back.
            let told = member.told
            access(lane, member, millisecondsMax: 30) { [self] in remove(text, member, process, told: told) }
        case .checkRecipients, .identify: invariantFailed("no simulated file is encrypted, or of an earlier release")
        }
    }

    private func responses(to member: SimulatedMember) -> [PeerAnnouncement] {
        guard !member.isIsolated else { return [] }
        return member.cluster.connected.filter { $0 !== member }.compactMap { other in
            guard let process = other.process else { return nil }

            member.told[other.id] = process.schedule.rule
            let lag = process.status.notedLagSeconds(at: process.milliseconds(at: now))
            var announcement = BackupAnnouncement(
                decoding: BackupAnnouncement(process.schedule, lagSeconds: lag).encoded)
            if bug == .ignoreSettings { announcement?.rule = nil }
            return PeerAnnouncement(id: other.id, announcement: announcement)
        }
    }

    /// Runs `body` as a request to the backup location, after a delay. The request fails if the location is down or
    /// hangs.
    private func access(
        _ lane: BackupLane, _ member: SimulatedMember, millisecondsMax: Int = 200, _ body: @escaping () -> BackupEvent
    ) {
        let hangs = location.faults.contains(.hangs)
        let milliseconds = hangs ? random.next(in: 10_000..<120_000) : random.next(in: 1..<millisecondsMax)
        if hangs {
            location.noteHidden(at: now, until: now + milliseconds)
            disturbedAt = max(disturbedAt, now + milliseconds)
        }

        finish(lane, of: member, after: milliseconds) { [self] in
            guard location.faults.isDisjoint(with: [.isDown, .hangs]) else {
                location.noteHidden(at: now, until: now)
                return .failed(BackupFailure(.other, "the location does not respond"))
            }
            return body()
        }
    }

    private func list(_ scope: ListingScope, _ lane: BackupLane, _ process: SimulatedProcess) -> BackupEvent {
        let files = location.list(scope, by: process.number)
        if lane == .snapshots {
            let names = files.filter { !$0.isPart }.map(\.name)
            process.seen = names + (scope == .all ? [] : process.seen.filter { !names.contains($0) })
        }

        guard bug == .trustSizes else { return .listed(files) }
        return .listed(files.map { BackupFile($0.name, sizeBytes: nil, isPart: $0.isPart) })
    }

    private func measure(_ lane: BackupLane, _ process: SimulatedProcess) -> BackupEvent {
        if location.disk != nil { process.lanes[lane]?.usage = location.usage(extras: process.extras) }
        if bug == .ignoreRoom { return .measured(nil) }
        if bug == .fillAtStop, process.isStopping { return .measured(nil) }

        var room = location.room
        if bug == .thinSmall { room.smallBytes = 0 }
        if bug == .ignoreImages { room.imageBytes = 0 }

        // A snapshot and a whole backlog together are smaller than three snapshots.
        let ampleBytes = room.evictionBytes + room.marginBytes + 3 * SimulatedLocation.snapshotBytes
        if lane == .snapshots { process.isShortOfRoom = room.freeBytes < ampleBytes }
        return .measured(room)
    }

    private func write(
        _ name: BackupName, bytes: Int, _ lane: BackupLane, _ member: SimulatedMember, _ process: SimulatedProcess
    ) -> BackupEvent {
        check { () throws(BackupViolation) in try BackupChecker(self).checkLoop(writing: bytes, by: member) }

        let receipt = BackupReceipt(name: name, sizeBytes: bytes, sha256: [])
        guard location.fits(bytes) else {
            count("writes without room")
            let since = process.lanes[lane]?.refusedSince ?? now
            process.lanes[lane]?.refusedSince = since
            check { () throws(BackupViolation) in try BackupChecker(self).checkRoom(for: member, refusedSince: since) }
            // A bucket learns the size only when it has all bytes.
            let failure = BackupFailure(
                options.hidesFullness ? .other : .full, "no room", receipt: options.isBucket ? receipt : nil)
            return .failed(failure)
        }

        trace("\(member.title) writes \(name.text)")
        process.lanes[lane]?.refusedSince = nil
        let isGarbled = location.faults.contains(.garbles)
        let file = BackupFile(name, sizeBytes: bytes)
        location.put(
            SimulatedLocation.Stored(file: file, isBad: isGarbled, witnesses: isGarbled ? [] : [process.number]))

        if name.kind == .snapshot {
            process.seen = process.seen.filter { $0 != name } + [name]
            process.unverified.insert(name.text)
            process.written.insert(name.text)
            noteSchedule(of: name, process)
        }

        guard location.faults.contains(.losesResponses) else { return .written(receipt) }
        return .failed(BackupFailure(.other, "no response", receipt: receipt))
    }

    private func verify(_ receipt: BackupReceipt, _ process: SimulatedProcess) -> BackupEvent {
        guard !location.faults.contains(.refusesReads), var stored = location.stored(receipt.name) else {
            return .failed(BackupFailure(.other, "\(receipt.name.text) cannot be read"))
        }

        guard stored.isBad || stored.sizeBytes != receipt.sizeBytes else {
            process.unverified.remove(receipt.name.text)
            return .done
        }

        location.noteDamage(at: now)
        stored.witnesses.insert(process.number)
        location.put(stored)
        if !location.faults.contains(.refusesRemovals) { location.change { $0.removeAll { $0.file == stored.file } } }
        return .failed(BackupFailure(.mismatch, "\(receipt.name.text) was stored wrongly"))
    }

    private func remove(
        _ text: String, _ member: SimulatedMember, _ process: SimulatedProcess, told: [MemberID: RetentionRule]
    ) -> BackupEvent {
        if location.faults.contains(.refusesRemovals) { return .failed(BackupFailure(.other, "access denied")) }

        trace("\(member.title) removes \(text)")
        if let stored = location.files.first(where: { $0.file.text == text }), !stored.file.isPart {
            count(stored.name.history == member.cluster.history ? "files removed" : "files of ended histories removed")
            check { () throws(BackupViolation) in
                try BackupChecker(self).checkRemoval(of: stored, by: member, process, told: told)
            }
            // A clone may need the file, and notices its loss like any other.
            if running.contains(where: { $0 !== member.cluster && $0.history == stored.name.history }) {
                location.noteDamage(at: now)
            }
        }

        process.seen.removeAll { $0.text == text }
        location.change { $0.removeAll { $0.file.text == text } }
        return .done
    }
}
