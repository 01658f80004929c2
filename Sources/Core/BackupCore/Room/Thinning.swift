import MartletPrimitives

/// Chooses the files that give way when a directory is short of room, although the retention keeps them.
///
/// Incremental files go from the oldest on, and always up to a snapshot. The rest of them before that snapshot could
/// not be restored anyway, and readers take such a gap for a period of which only snapshots are kept. The only
/// snapshots that go are *extra* ones, which this process has saved ahead of its schedule.
struct Thinning {
    /// The files that provably precede the member's state, in the order of `BackupName.precedes`.
    let files: [BackupFile]
    /// The snapshots of chains among `files` that are not known or suspected to be bad.
    let snapshots: [BackupName]
    /// The names of the files that restore the newest state.
    let needed: Set<String>
    /// The names of the extra snapshots.
    let extras: Set<String>
    let intervalSeconds: Int

    var sizes: HistorySizes {
        let extraFiles = files.filter { extras.contains($0.text) }
        let standIns = Set(standIns)
        return HistorySizes(
            incremental: files.filter { $0.name.kind == .changes }.compactMap(\.sizeBytes),
            extras: extraFiles.compactMap(\.sizeBytes),
            standIns: extraFiles.filter { standIns.contains($0.text) }.compactMap(\.sizeBytes))
    }

    /// Returns the files that must go before a new snapshot fits. An existing snapshot supersedes them.
    func beforeSnapshot(_ budget: RoomBudget) -> [BackupFile] {
        let disk = budget.disk
        let spareBytes = disk.freeBytes - disk.floorBytes
        let lackingBytes = disk.wholeBlocks(budget.size.highBytes) - spareBytes

        let chosen = oldest(freeing: lackingBytes, on: disk, with: extras)
        guard spareBytes + disk.bytes(of: chosen) >= disk.wholeBlocks(budget.size.lowBytes) else { return [] }
        return chosen
    }

    /// Returns the files to remove once a new snapshot is verified. They free more than the goal, so that the next
    /// snapshot does not follow at once.
    func afterSnapshot(_ budget: RoomBudget, for limit: RoomLimit) -> [BackupFile] {
        let disk = budget.disk
        let lackingBytes = limit.goalBytes - budget.leftBytes
        guard lackingBytes > 0, budget.givesWay(for: limit) else { return [] }

        let wantedBytes = lackingBytes + max(2 * budget.size.highBytes, budget.removableBytes(for: limit) / 4)
        var chosen = oldest(freeing: wantedBytes, on: disk, with: extras.subtracting(standIns))
        if !limit.isSoft, disk.bytes(of: chosen) < lackingBytes + budget.size.highBytes {
            chosen = oldest(freeing: wantedBytes, on: disk, with: extras)
        }

        // Other files may have grown while the snapshot was written.
        guard disk.freeBytes + disk.bytes(of: chosen) > limit.bytes else { return [] }
        return chosen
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
    private func oldest(freeing bytes: Int, on disk: LocationRoom, with removableSnapshots: Set<String>) -> [BackupFile]
    {
        let candidates = files.filter { !needed.contains($0.text) }
        let incrementalFiles = candidates.filter { $0.name.kind == .changes }
        let extraFiles = candidates.filter { removableSnapshots.contains($0.text) }

        var chosen: [BackupFile] = []
        for snapshot in snapshots where disk.bytes(of: chosen) < bytes {
            chosen = incrementalFiles.filter { $0.name.end.index <= snapshot.end.index }
            chosen += extraFiles.filter { BackupName.precedes($0.name, snapshot) }
        }
        return chosen
    }
}
