internal import CMartletPlatform
internal import Glibc
package import MartletIOInterfaces

extension SystemFileSystem {
    /// The size of a memory page in bytes.
    package static var pageBytes: Int { Int(getpagesize()) }

    /// The block size of the file system that contains `path`, or that will contain it once it is created.
    package func blockBytes(_ path: String) -> Int {
        var status = statvfs()
        if statvfs(path, &status) == 0 { return Int(status.f_bsize) }

        let parent = parentDirectory(of: path)
        return parent == path ? Self.pageBytes : blockBytes(parent)
    }

    /// Opens a file for reads that do not delay another thread's writes to other pages of the file.
    package func openBesideWriter(_ path: String) throws(IOError) -> any File {
        SystemFile(path: path, descriptor: try openWithoutReadAhead(path), reading: .besideWriter)
    }

    /// Like `openBesideWriter`, but first drops the file from the page cache, so that reads show what the disk has.
    /// `openOnDevice` does not suit a file that is being written, because every write waits for a direct read.
    package func openEvicted(_ path: String) throws(IOError) -> any File {
        let descriptor = try openWithoutReadAhead(path)

        // Only clean pages are dropped. Linux reports a failed sync to each descriptor, so the writer learns of it too.
        _ = martlet_sync_data(descriptor)
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
        return SystemFile(path: path, descriptor: descriptor, reading: .besideWriter)
    }

    private func openWithoutReadAhead(_ path: String) throws(IOError) -> Int32 {
        let descriptor = martlet_open(path, Int32(MARTLET_OPEN_READ_ONLY))
        guard descriptor >= 0 else { throw IOError(.open, path, errno: -descriptor) }

        // Read-ahead would lock the pages that the writer needs next.
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM)
        return descriptor
    }
}

enum PageCache {
    /// `MADV_POPULATE_READ` of Linux 5.14, which older C libraries do not define.
    private static let populateRead: Int32 = 22
    /// The kernel cuts a request for pages to the device's read-ahead, which usually has this size.
    private static let requestBytesMax = 128 << 10

    /// Waits until a range of a file is cached. XFS blocks all writes to a file while a `pread` waits for the disk,
    /// but not while a map does. Errors are ignored, because the `pread` that follows reports them.
    static func load(_ range: Range<Int>, of descriptor: Int32) {
        let start = range.lowerBound - range.lowerBound % SystemFileSystem.pageBytes
        let count = range.upperBound - start
        guard let map = mmap(nil, count, PROT_READ, MAP_SHARED, descriptor, start), map != MAP_FAILED else { return }
        defer { munmap(map, count) }

        madvise(map, count, MADV_RANDOM)
        for offset in stride(from: 0, to: count, by: requestBytesMax) {
            madvise(map + offset, min(requestBytesMax, count - offset), MADV_WILLNEED)
        }
        madvise(map, count, populateRead)
    }
}
