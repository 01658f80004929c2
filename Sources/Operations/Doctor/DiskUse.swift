import Glibc

/// The size and the free space of the file system that contains a path, as the kubelet measures them.
struct DiskUse {
    var device: dev_t = 0
    let sizeBytes: Int
    let freeBytes: Int
}

extension DiskUse {
    /// Returns nil if the path is missing, or if its file system reports no size or an endless one.
    init?(of path: String) {
        var status = stat()
        var disk = statvfs()
        guard stat(path, &status) == 0, statvfs(path, &disk) == 0 else { return nil }

        let unitBytes = Int(clamping: disk.f_frsize)
        let unitCount = Int(clamping: disk.f_blocks)
        guard unitBytes > 0, unitCount > 0, unitCount < Int.max / 200 / unitBytes else { return nil }

        device = status.st_dev
        sizeBytes = unitCount * unitBytes
        freeBytes = min(unitCount, Int(clamping: disk.f_bavail)) * unitBytes
    }
}
