import MartletPrimitives

/// Chooses the files that give way when a directory is short of room, although the retention keeps them.
///
/// Incremental files go from the oldest on, and always up to a snapshot. The rest of them before that snapshot could
/// not be restored anyway, and readers take such a gap for a period of which only snapshots are kept. The only
/// snapshots that go are *extra* ones, which this process has saved ahead of its schedule.
struct Thinning {
    let room: LocationRoom
    let size: SnapshotSize
    /// The size of the incremental file that is to be written next.
    let waitingBytes: Int
    /// The files that provably precede the member's state, in the order of `BackupName.precedes`.
    let files: [BackupFile]
    /// The snapshots of chains among `files` that are not known or suspected to be bad.
    let snapshots: [BackupName]
    /// The names of the files that restore the newest state.
    let needed: Set<String>
    /// The names of the extra snapshots.
    let extras: Set<String>
    let intervalSeconds: Int

    private var incrementalBytes: Int { room.bytes(of: files.filter { $0.name.kind == .changes }) }

    /// The space that a new snapshot would allow to free.
    private var removableBytes: Int { incrementalBytes + room.bytes(of: files.filter { extras.contains($0.text) }) }

    var isWorthwhile: Bool { incrementalBytes + waitingBytes >= size.worthwhileBytes }

    /// The space that is to be free beside the room for a snapshot; nil if it is free, or if no removal would help.
    var goalBytes: Int? {
        let reachableBytes = room.freeBytes + removableBytes - size.lowBytes
        guard isWorthwhile, reachableBytes > room.reserveBytes else { return nil }

        let leftBytes = room.freeBytes - waitingBytes - size.roomBytes
        let isLarge = incrementalBytes > room.smallBytes
        if isLarge, leftBytes < room.sparedBytes, reachableBytes > room.evictionBytes { return room.sparedBytes }
        if leftBytes < room.reserveBytes { return room.reserveBytes }
        return nil
    }

    /// Returns the files that must go before a new snapshot fits. An existing snapshot supersedes them.
    func beforeSnapshot() -> [BackupFile] {
        let spareBytes = room.freeBytes - room.floorBytes
        guard spareBytes < size.highBytes else { return [] }

        let chosen = oldest(freeing: size.highBytes - spareBytes, with: extras)
        guard spareBytes + room.bytes(of: chosen) >= size.lowBytes else { return [] }
        return chosen
    }

    /// Returns the files to remove once a new snapshot is verified. They free more than the goal, so that the next
    /// snapshot does not follow at once.
    func afterSnapshot(goalBytes: Int) -> [BackupFile] {
        let lackingBytes = goalBytes + waitingBytes + size.roomBytes - room.freeBytes
        guard lackingBytes > 0 else { return [] }

        let wantedBytes = lackingBytes + max(2 * size.highBytes, removableBytes / 4)
        let chosen = oldest(freeing: wantedBytes, with: extras.subtracting(standIns))
        if room.bytes(of: chosen) >= lackingBytes + size.highBytes { return chosen }
        return oldest(freeing: wantedBytes, with: extras)
    }

    /// The extra snapshots that take the place of scheduled ones: one for each interval, and the first of each day.
    private var standIns: [String] {
        var kept: [BackupName] = []
        for name in snapshots {
            if let last = kept.last?.end.seconds, extras.contains(name.text) {
                let isSameDay = last / 86_400 == name.end.seconds / 86_400
                if isSameDay, name.end.seconds - last < intervalSeconds * 9 / 10 { continue }
            }
            kept.append(name)
        }
        return kept.map(\.text)
    }

    /// Returns the files before the first snapshot that frees enough, or else before the last one.
    private func oldest(freeing bytes: Int, with removableSnapshots: Set<String>) -> [BackupFile] {
        let candidates = files.filter { !needed.contains($0.text) }
        let incrementalFiles = candidates.filter { $0.name.kind == .changes }
        let extraFiles = candidates.filter { removableSnapshots.contains($0.text) }

        var chosen: [BackupFile] = []
        for snapshot in snapshots where room.bytes(of: chosen) < bytes {
            chosen = incrementalFiles.filter { $0.name.end.index <= snapshot.end.index }
            chosen += extraFiles.filter { BackupName.precedes($0.name, snapshot) }
        }
        return chosen
    }
}
