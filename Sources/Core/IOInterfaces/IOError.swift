internal import CMartletPlatform

/// A failed file operation: the operation, its file and offset, and the error of the operating system.
///
/// `description` is one line, such as `write default.martlet/wal/0000.wal at offset 4096: No space left on device`.
package struct IOError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Operation: String, CaseIterable, Sendable {
        case createDirectory = "create directory"
        case list
        case open
        case create
        case rename
        case remove
        case size = "size of"
        case exists = "look up"
        case syncDirectory = "sync directory"
        case lock
        case freeBytes = "free space at"
        case read
        case write
        case preallocate
        case truncate
        case sync
        case close
    }

    package var operation: Operation
    package var path: String
    /// The operating system's error number (`ENOSPC`, `EIO`...).
    package var errno: Int32
    /// The offset in the file in bytes, if the operation has one.
    package var offset: Int?
    /// Additional information, such as the holder of a lock or the new name of a rename.
    package var detail: String?
    /// True if the disk has lost the bytes that were to be read: a bad sector, or a wrong checksum of the file system.
    package var isDamage = false

    package init(_ operation: Operation, _ path: String, errno: Int32, offset: Int? = nil, detail: String? = nil) {
        self.operation = operation
        self.path = path
        self.errno = errno
        self.offset = offset
        self.detail = detail
    }

    package var description: String {
        var text = "\(operation.rawValue) \(path)"
        if let offset { text += " at offset \(offset)" }
        text += ": " + errorText(errno)
        if let detail { text += " (\(detail))" }
        return text
    }

    /// True if the disk or a quota is full. The same call can succeed later, when there is free space.
    package var isNoSpace: Bool { errno == martlet_enospc() || errno == martlet_edquot() }
}

/// The operating system's message for an error number.
package func errorText(_ errno: Int32) -> String {
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { buffer in
        martlet_error_text(errno, buffer.baseAddress!, buffer.count)
        return String(cString: buffer.baseAddress!)
    }
}
