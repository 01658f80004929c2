internal import CMartletPlatform
package import MartletIOInterfaces

extension SystemFileSystem {
    /// Opens a file whose reads go to the device. A file that is in use is usually in the page cache, so an ordinary
    /// read says nothing about its disk. On a file system without direct reads, the file reads from the cache.
    package func openOnDevice(_ path: String) throws(IOError) -> any File {
        let descriptor = martlet_open(path, Int32(MARTLET_OPEN_DEVICE))
        guard descriptor >= 0 else { return try open(path, .readOnly) }
        return SystemFile(path: path, descriptor: descriptor, reading: .device)
    }

    /// Opens a file whose reads return zeros for the blocks that the disk cannot read. Checksums then show what is
    /// lost.
    package func openSkippingDamage(_ path: String) throws(IOError) -> any File {
        SkippingFile(try open(path, .readOnly), device: try openOnDevice(path))
    }
}

/// A file that repeats a failed read block by block, and fills the unreadable blocks with zeros.
private final class SkippingFile: File {
    private static let blockBytes = 4096

    var path: String
    private let cached: any File
    private let device: any File

    init(_ cached: any File, device: any File) {
        path = cached.path
        self.cached = cached
        self.device = device
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(IOError) -> Int {
        if let count = try attempt(cached, buffer, at: offset) { return count }

        let end = max(offset, min(offset + buffer.count, try size()))
        var start = offset
        while start < end {
            let blockEnd = min(end, (start / Self.blockBytes + 1) * Self.blockBytes)
            let block = UnsafeMutableRawBufferPointer(rebasing: buffer[start - offset..<blockEnd - offset])
            // The device is tried first, because the page cache reads in larger units, which fail as a whole.
            if try attempt(device, block, at: start) == nil, try attempt(cached, block, at: start) == nil {
                block.initializeMemory(as: UInt8.self, repeating: 0)
            }
            start = blockEnd
        }
        return end - offset
    }

    /// Returns the number of bytes read, or nil if the disk cannot read them.
    private func attempt(
        _ file: any File, _ buffer: UnsafeMutableRawBufferPointer, at offset: Int
    ) throws(IOError) -> Int? {
        do throws(IOError) { return try file.read(into: buffer, at: offset) } catch {
            guard error.isDamage else { throw error }
            return nil
        }
    }

    var writtenEnd: Int { cached.writtenEnd }
    func size() throws(IOError) -> Int { try cached.size() }
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(IOError) { try cached.write(bytes, at: offset) }
    func preallocate(_ size: Int) throws(IOError) { try cached.preallocate(size) }
    func truncate(_ size: Int) throws(IOError) { try cached.truncate(size) }
    func syncData() throws(IOError) { try cached.syncData() }

    func close() throws(IOError) {
        try device.close()
        try cached.close()
    }
}
