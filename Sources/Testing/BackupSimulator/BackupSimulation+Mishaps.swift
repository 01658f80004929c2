import MartletBackupCore
import MartletPrimitives

/// The mishaps of a run: failures of members, faults of the backup location, and actions of the operator.
extension BackupSimulation {
    private enum Mishap: CaseIterable {
        case crash, restart, newSettings, isolation, election, dayOff, idleness, loop, unreadableNotes
        case fault, restartInOutage, lostFile, cutFile, emptiedLocation, swappedLocation, tightLocation, roomyLocation
        case restore, restoreWithoutStore, rehearsal, rehearsalOnCopy, clone, oldImage, stranger, switchOff
    }

    private static let runningMax = 3

    func causeMishap() {
        guard let mishap = pick(Mishap.allCases + [.fault, .crash, .restore, .cutFile]), let cluster = pick(running),
            let member = random.chance(oneIn: 2) ? cluster.leader ?? pick(cluster.members) : pick(cluster.members)
        else { return }

        trace("mishap \(mishap) at \(member.title)")
        count("mishap \(mishap)")
        disturbedAt = max(disturbedAt, now)

        switch mishap {
        case .crash, .restart, .newSettings, .isolation, .election, .dayOff, .idleness, .loop, .unreadableNotes:
            cause(mishap, to: member)
        case .fault, .restartInOutage, .lostFile, .cutFile, .emptiedLocation, .swappedLocation, .tightLocation,
            .roomyLocation:
            causeAtLocation(mishap, member)
        case .restore, .restoreWithoutStore, .rehearsal, .rehearsalOnCopy, .clone, .oldImage, .stranger, .switchOff:
            causeByOperator(mishap, member)
        }
    }

    func endMishaps() {
        trace("the mishaps end")
        location.faults = []
        disturbedAt = max(disturbedAt, now)
        for cluster in running {
            for member in cluster.members {
                member.isIsolated = false
                start(member)
            }
            settle(cluster)
        }
    }

    /// Leaves room for up to three more snapshots.
    func tighten() {
        location.capacityBytes = location.usedBytes + random.next(in: 0..<3 * SimulatedLocation.snapshotBytes)
    }

    private func later(_ body: @escaping () -> Void) {
        after(random.next(in: 100..<90_000)) { [self] in
            disturbedAt = max(disturbedAt, now)
            body()
        }
    }

    private func cause(_ mishap: Mishap, to member: SimulatedMember) {
        let cluster = member.cluster
        switch mishap {
        case .isolation where cluster.members.count > 1:
            member.isIsolated = true
            settle(cluster)
            later { [self] in
                member.isIsolated = false
                settle(cluster)
            }
        case .election, .isolation:
            cluster.leader = nil
            settle(cluster)
        case .idleness: cluster.isIdle.toggle()
        case .loop:
            cluster.isLooping = true
            later { cluster.isLooping = false }
        case .dayOff:
            let members = running.flatMap(\.members)
            for member in members { crash(member) }
            now += 86_400_000
            for member in members { start(member) }
        default:
            if mishap == .restart || mishap == .newSettings { stop(member) } else { crash(member) }
            if mishap == .newSettings { member.rule = randomRule() }
            if mishap == .unreadableNotes {
                member.peersNote = .unreadable
                member.lagNote = .unreadable
                member.debt = nil
            }
            restartLater(member)
        }
    }

    private func restartLater(_ member: SimulatedMember) {
        later { [self] in
            if member.process?.isStopping == true { crash(member) }
            start(member)
        }
    }

    private func causeAtLocation(_ mishap: Mishap, _ member: SimulatedMember) {
        // Damage hits one of the newest files, because a restore depends on those.
        let position = location.files.count - 1 - random.next(in: 0..<8)
        switch mishap {
        case .fault:
            guard let fault = pick(SimulatedLocation.Fault.allCases) else { return }
            trace("the location: \(fault)")
            location.faults.insert(fault)
            later { [self] in location.faults.remove(fault) }
            return
        case .restartInOutage:
            location.faults.insert(.isDown)
            later { [self] in
                crash(member)
                start(member)
                later { [self] in location.faults.remove(.isDown) }
            }
            return
        case .tightLocation: return tighten()
        case .roomyLocation:
            location.capacityBytes = .max
            return
        case .lostFile where position >= 0: location.change { $0.remove(at: position) }
        case .cutFile where position >= 0:
            let sizeBytes = random.chance(oneIn: 2) ? 0 : location.files[position].sizeBytes / 2
            location.change { files in
                files[position].file.sizeBytes = sizeBytes
                files[position].isBad = true
            }
        case .emptiedLocation: location.change { $0 = [] }
        case .swappedLocation:
            let away = location.away
            // A member forgets the sizes of files that are gone.
            location.away = location.files.map { SimulatedLocation.Stored(file: $0.file, isBad: $0.isBad) }
            location.change { $0 = away }
        default: return
        }

        location.noteDamage(at: now)
    }

    private func causeByOperator(_ mishap: Mishap, _ member: SimulatedMember) {
        let cluster = member.cluster
        let hasRoom = running.count < Self.runningMax
        switch mishap {
        case .restore, .restoreWithoutStore:
            switchOff(cluster)
            let endsRestored = mishap == .restoreWithoutStore && random.chance(oneIn: 2)
            restore(after: cluster, replacing: mishap == .restore ? member : nil, endsRestored: endsRestored)
            if random.chance(oneIn: 2) { tighten() }
        case .rehearsal where hasRoom: restore(after: cluster, replacing: nil, endsRestored: false)
        case .rehearsalOnCopy where hasRoom: restore(after: cluster, replacing: member, endsRestored: false)
        case .clone where hasRoom, .oldImage:
            var last = member.applied
            if mishap == .oldImage {
                switchOff(cluster)
                last = LogIndex(UInt64(random.next(in: 1..<Int(last.rawValue) + 1)))
            }
            // The copy becomes a branch of its own, because it elects its leader in a term that the original never
            // uses.
            begin(
                history: cluster.history, log: cluster.log.prefix(through: last), past: cluster.past,
                rules: [member.rule])
        case .stranger where hasRoom: bootstrapCluster(memberCount: 1)
        case .switchOff where running.count > 1: switchOff(cluster)
        default: break
        }
    }

    /// Restores a new cluster from a state of `old`, or of one of its ancestors.
    private func restore(after old: SimulatedCluster, replacing member: SimulatedMember?, endsRestored: Bool) {
        let earlier = clusters.filter { other in old.past.ancestors.contains { $0.history == other.history } }
        let source = random.chance(oneIn: 3) ? pick(earlier) ?? old : old
        let last = Int(source.log.lastIndex.rawValue)
        let index = LogIndex(UInt64(random.chance(oneIn: 2) ? last : random.next(in: 1..<last + 1)))
        let image = source.log.prefix(through: index)

        // Production's code decides which histories this restore ends.
        var ending = HistoryEnding()
        ending.replaced = member.map { old.lineage(at: $0.persisted) }
        ending.replacedLogEnd = member?.applied ?? .zero
        ending.endsRestored = endsRestored || bug == .endAncestors
        // A restore from a single file knows nothing of the location.
        for stored in random.chance(oneIn: 4) ? [] : location.files where !stored.file.isPart {
            guard let history = stored.name.history else { continue }
            ending.locationEnds[history] = max(ending.locationEnds[history] ?? .zero, stored.name.end.index)
        }

        var past = SimulatedPast()
        past.ancestors = [Ancestor(history: source.history, index: index)] + source.past.ancestors
        let value = EndedHistory.encode(ending.histories(restoring: source.lineage(at: index)), clusterID: 1)
        past.ended = EndedHistory.list(value, clusterID: 1)
        past.contained = source.past.contained
        past.contained[source.history] = image

        // The checker needs the ended histories too, computed without production's code.
        func end(_ history: UInt64, _ log: SimulatedLog, last: LogIndex) -> SimulatedPast.End {
            SimulatedPast.End(history: history, log: log, last: max(last, ending.locationEnds[history] ?? .zero))
        }
        var ends: [SimulatedPast.End] = []
        if let member {
            ends = [end(old.history, old.log.prefix(through: member.persisted), last: member.applied)] + old.past.ends
        }
        if endsRestored { ends.append(end(source.history, image, last: index)) }
        if ends.contains(where: { $0.history == source.history }) { ends += source.past.ends }

        for var end in ends where !past.ends.contains(where: { $0.history == end.history }) {
            if end.history == source.history, image.has(end.log.entry(at: end.log.lastIndex)) {
                end.log = image
                end.last = max(end.last, index)
            }
            past.ends.append(end)
        }

        let first = SimulatedLog.Record(term: Term(1), revision: image[index].revision + 1000, time: now)
        let rules = random.chance(oneIn: 2) ? old.members.map(\.rule) : rules(1)
        begin(history: random.next(), log: SimulatedLog(records: [first]), past: past, rules: rules)
    }
}
