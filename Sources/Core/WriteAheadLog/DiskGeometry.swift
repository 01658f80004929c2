import MartletPrimitives

/// The units in which the kernel writes and caches the log's files. They are no part of the format: a log opens with
/// any geometry, and a wrong one costs only time.
package struct DiskGeometry: Hashable, Sendable {
    /// The size of a file system block. A write of whole blocks reads nothing, even if they are only a part of a page
    /// or of a large folio. Writing more than the changed blocks would wear the disk.
    package let blockBytes: Int
    /// The size of a memory page. A write waits while any part of its page is being read.
    package let pageBytes: Int

    /// - Parameter blockBytes: The size that the file system reports. NFS and ZFS report a preferred transfer size of
    ///   up to megabytes, so the page size replaces a value that cannot be a part of a page.
    package init(blockBytes: Int = 4096, pageBytes: Int = 4096) {
        invariant(pageBytes >= 512 && pageBytes.nonzeroBitCount == 1, "a page is not a power of two of sectors")

        let dividesPage = blockBytes >= 512 && pageBytes.isMultiple(of: blockBytes)
        self.blockBytes = dividesPage ? blockBytes : pageBytes
        self.pageBytes = pageBytes
    }

    /// Rounds down to a block boundary.
    func blockStart(_ offset: Int) -> Int { offset & -blockBytes }

    /// Rounds up to a block boundary.
    func blockEnd(_ offset: Int) -> Int { blockStart(offset + blockBytes - 1) }

    /// Rounds down to a page boundary.
    func pageStart(_ offset: Int) -> Int { offset & -pageBytes }
}
