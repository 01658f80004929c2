import MartletBackupCore

/// A disk that the backups share with a neighbour, such as a pod's log. Its sizes are in scale with a snapshot of
/// `SimulatedLocation.snapshotBytes`.
struct SharedDisk {
    static let sizeBytes = 1_000_000
    static let blockBytes = 256
    static let smallBytes = sizeBytes / 20
    static let marginBytes = sizeBytes / 50
    static let snapshotBytes = wholeBlocks(SimulatedLocation.snapshotBytes)

    /// The disk at one moment.
    struct Usage {
        let freeBytes: Int
        let incrementalBytes: Int
        /// The size of the snapshots that the observing process may have saved ahead of its schedule.
        let extraBytes: Int
    }

    private(set) var reserveBytes = 0
    private(set) var evictionBytes = 0
    private(set) var imageBytes = 0
    var neighbourBytes = 0

    /// - Parameter isOfHost: True if the store and the kubelet use the disk too.
    init(isOfHost: Bool) {
        guard isOfHost else { return }
        reserveBytes = Self.sizeBytes / 100
        evictionBytes = Self.sizeBytes / 100 * 5
        imageBytes = Self.sizeBytes / 100 * 15
    }

    static func wholeBlocks(_ bytes: Int) -> Int { (bytes + blockBytes - 1) / blockBytes * blockBytes }

    static func bytes(of files: [SimulatedLocation.Stored]) -> Int {
        files.reduce(0) { $0 + wholeBlocks($1.sizeBytes) }
    }

    /// A snapshot never takes the reserve, and does not cross the limit of evictions.
    func fitsSnapshot(freeBytes: Int) -> Bool {
        if freeBytes >= evictionBytes { return freeBytes - Self.snapshotBytes >= evictionBytes }
        return freeBytes - Self.snapshotBytes >= reserveBytes
    }

    func room(beside files: [SimulatedLocation.Stored]) -> LocationRoom {
        let freeBytes = max(0, Self.sizeBytes - neighbourBytes - Self.bytes(of: files))
        var room = LocationRoom(freeBytes: freeBytes, diskBytes: Self.sizeBytes)
        room.blockBytes = Self.blockBytes
        room.reserveBytes = reserveBytes
        if evictionBytes > 0 { room.sparePods(percent: nil) }
        return room
    }
}
