/// The free space of a backup directory's disk, and how much of it others need.
package struct LocationRoom: Sendable {
    private static let marginBytesMax = 1 << 30

    package var freeBytes: Int
    /// The space that is reserved for the store. The directory refuses every write that would use it.
    package var reserveBytes = 0
    /// The kubelet evicts its pods when less than this is free; 0 if it does not use this disk.
    package var evictionBytes = 0
    /// The distance that growing backups keep from `evictionBytes`.
    package var marginBytes = 0
    /// Backups up to this size are not what endangers the pods, so they are neither removed nor withheld for them.
    package var smallBytes = 64 << 20
    /// A file takes a multiple of this size.
    package var blockBytes = 1

    package init(freeBytes: Int) { self.freeBytes = freeBytes }

    /// Sets the kubelet's limit, and a margin of 2 % of the disk.
    package mutating func sparePods(percent: Int, ofDiskBytes diskBytes: Int) {
        guard percent > 0 else { return }
        evictionBytes = diskBytes / 100 * percent
        marginBytes = min(diskBytes / 50, Self.marginBytesMax)
    }

    /// The space that growing backups leave free.
    var sparedBytes: Int { max(reserveBytes, evictionBytes + marginBytes) }

    /// The space that not even a snapshot which makes room may use. The kubelet's limit does not count once other files
    /// have crossed it.
    var floorBytes: Int {
        guard freeBytes >= evictionBytes else { return reserveBytes }
        return max(reserveBytes, evictionBytes)
    }

    /// True if a write of this size would bring the disk to the kubelet's limit.
    ///
    /// - Parameter isUrgent: True if the write may use the last quarter of the margin.
    func endangersPods(writing bytes: Int, isUrgent: Bool) -> Bool {
        guard evictionBytes > reserveBytes, freeBytes >= evictionBytes else { return false }
        if isUrgent { return freeBytes - bytes < evictionBytes }
        return freeBytes - bytes < evictionBytes + marginBytes / 4
    }

    /// The failure of a write that `endangersPods`.
    var refusal: BackupFailure {
        BackupFailure(
            .full,
            "the backups leave \(evictionBytes >> 20) MiB of this disk free, so that the kubelet evicts no pods "
                + "(--backup-free-percent)")
    }

    /// The space that the files take on the disk.
    func bytes(of files: [BackupFile]) -> Int {
        files.reduce(0) { $0 + (($1.sizeBytes ?? 0) + blockBytes - 1) / blockBytes * blockBytes }
    }
}

/// What is known about the size of the next snapshot. Its compression shows only when it is written.
struct SnapshotSize: Sendable {
    /// The size if the store has not grown since the last snapshot.
    let lowBytes: Int
    /// The size if the store still contains all changes since then.
    let highBytes: Int

    /// The room that is kept for the snapshot.
    var roomBytes: Int { highBytes + highBytes / 4 }
    /// Fewer bytes of incremental files are not worth a snapshot.
    var worthwhileBytes: Int { max(1, lowBytes / 4) }

    func limited(to bytes: Int) -> SnapshotSize {
        SnapshotSize(lowBytes: min(lowBytes, bytes), highBytes: min(highBytes, bytes))
    }
}
