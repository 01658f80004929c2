/// The free space of a backup directory's disk, and how much of it others need.
package struct LocationRoom: Sendable {
    private static let marginBytesMax = 1 << 30
    /// An ordinary day has 8,640 incremental files of one or two blocks, which are at most 68 MiB.
    private static let smallBytesMax = 128 << 20
    /// These are the limits of k3s' kubelet.
    private static let evictionPercent = 5
    private static let imagePercent = 15

    package var freeBytes: Int
    /// The space that is reserved for the store. The directory refuses every write that would use it.
    package var reserveBytes = 0
    /// The kubelet evicts its pods when less than this is free; 0 if it does not use this disk.
    package var evictionBytes = 0
    /// The distance that growing backups keep from `evictionBytes`.
    package var marginBytes = 0
    /// With less free space than this, the kubelet deletes unused images, and does not end an eviction; 0 if the
    /// backups need not respect that.
    package var imageBytes = 0
    /// Backups up to this size are not what fills the disk, so they are neither thinned nor withheld.
    package var smallBytes: Int
    /// A file takes a multiple of this size.
    package var blockBytes = 1
    private let diskBytes: Int

    package init(freeBytes: Int, diskBytes: Int) {
        self.freeBytes = freeBytes
        self.diskBytes = diskBytes
        smallBytes = min(Self.smallBytesMax, diskBytes / 20)
    }

    /// Sets the kubelet's limits, with a margin of 2 % of the disk.
    ///
    /// - Parameter percent: The operator's limit, which replaces both of k3s' limits; nil if there is none.
    package mutating func sparePods(percent: Int?) {
        guard percent != 0 else { return }

        evictionBytes = diskBytes / 100 * (percent ?? Self.evictionPercent)
        marginBytes = min(diskBytes / 50, Self.marginBytesMax)
        if percent == nil { imageBytes = diskBytes / 100 * Self.imagePercent }
    }

    /// The limits for which a history gives way, from the highest down.
    var limits: [RoomLimit] {
        let images = RoomLimit(bytes: imageBytes, goalBytes: imageBytes + diskBytes / 50, isSoft: true)
        let pods = RoomLimit(bytes: evictionBytes, goalBytes: evictionBytes + marginBytes)
        let store = RoomLimit(bytes: reserveBytes, goalBytes: reserveBytes)
        return [images, pods].filter { $0.bytes > 0 && $0.goalBytes > reserveBytes } + [store]
    }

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
        if isUrgent { return freeBytes - wholeBlocks(bytes) < evictionBytes }
        return freeBytes - wholeBlocks(bytes) < evictionBytes + marginBytes / 4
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
        files.reduce(0) { $0 + wholeBlocks($1.sizeBytes ?? 0) }
    }

    /// The space that a file of this size takes on the disk.
    func wholeBlocks(_ bytes: Int) -> Int { (bytes + blockBytes - 1) / blockBytes * blockBytes }
}

/// An amount of free space that others need.
struct RoomLimit: Equatable, Sendable {
    let bytes: Int
    /// The limit with its margin. Thinning begins here.
    let goalBytes: Int
    /// True if nothing stops at this limit. No backup is withheld for it, and one snapshot of each interval stays.
    var isSoft = false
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
