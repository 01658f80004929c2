/// The sizes of the files that a new snapshot would allow to remove.
struct HistorySizes: Sendable {
    var incremental: [Int] = []
    /// The extra snapshots, and those of them that take the place of scheduled ones.
    var extras: [Int] = []
    var standIns: [Int] = []
}

/// Decides whether a history gives way, and for which limit. Both lanes ask it, so that changes wait only for a relief
/// that can help. It counts whole blocks.
struct RoomBudget {
    let disk: LocationRoom
    let size: SnapshotSize
    private let waitingBytes: Int
    private let incrementalBytes: Int
    private let extraBytes: Int
    private let standInBytes: Int

    /// - Parameter waitingBytes: The size of the incremental file that is to be written next.
    init(_ disk: LocationRoom, _ history: HistorySizes, size: SnapshotSize, waitingBytes: Int) {
        func total(_ sizes: [Int]) -> Int { sizes.reduce(0) { $0 + disk.wholeBlocks($1) } }

        self.disk = disk
        self.size = size
        self.waitingBytes = disk.wholeBlocks(waitingBytes)
        incrementalBytes = total(history.incremental)
        extraBytes = total(history.extras)
        standInBytes = total(history.standIns)
    }

    /// The space that is free after the waiting file and a snapshot.
    var leftBytes: Int { disk.freeBytes - waitingBytes - disk.wholeBlocks(size.roomBytes) }

    var isWorthwhile: Bool { incrementalBytes + waitingBytes >= size.worthwhileBytes }

    /// Extra snapshots count, because they have replaced incremental files.
    var isLarge: Bool { incrementalBytes + extraBytes + waitingBytes > disk.smallBytes }

    /// The highest limit that is in danger, and that a thinning would regain; nil if there is none.
    var limit: RoomLimit? {
        guard isWorthwhile else { return nil }

        return disk.limits.first { limit in
            let reachableBytes = disk.freeBytes + removableBytes(for: limit) - disk.wholeBlocks(size.lowBytes)
            let isRegained = reachableBytes > max(limit.bytes, disk.reserveBytes)
            return leftBytes < limit.goalBytes && isRegained && givesWay(for: limit)
        }
    }

    /// The kubelet's own cleaning keeps many disks near the soft limit, so extra snapshots do not count there.
    func givesWay(for limit: RoomLimit) -> Bool {
        guard limit.isSoft else { return isLarge }
        return incrementalBytes + waitingBytes > disk.smallBytes
    }

    func removableBytes(for limit: RoomLimit) -> Int {
        guard limit.isSoft else { return incrementalBytes + extraBytes }
        return incrementalBytes + extraBytes - standInBytes
    }
}
