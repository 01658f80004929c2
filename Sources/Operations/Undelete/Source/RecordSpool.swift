import Glibc
import MartletBackups
import MartletPrimitives

/// Keeps records for later. Beyond a budget of memory, their values go into an unlinked file in `TMPDIR`.
///
/// The space of a released value is used again, so the file does not grow with the length of a history.
final class RecordSpool {
    /// A kept record. Its space is free when the last reference is gone.
    final class Entry {
        private let spool: RecordSpool
        /// It lacks its value if that is in the file.
        private var held: KeyRecord
        private let sizeBytes: Int
        private let offset: Int?

        init(_ record: KeyRecord, in spool: RecordSpool) {
            self.spool = spool
            held = record
            sizeBytes = record.value?.count ?? 0
            offset = spool.keep(record.value?.array ?? [])
            if offset != nil { held.value = nil }
        }

        deinit { spool.release(sizeBytes, at: offset) }

        var revision: Int64 { held.revision }
        var createRevision: Int64 { held.createRevision }

        func load() -> KeyRecord {
            var record = held
            if let offset { record.value = Bytes(spool.read(sizeBytes, at: offset)) }
            return record
        }
    }

    /// The first failure of the file. After one, no loaded value can be trusted.
    private(set) var failure: UndeleteError?
    private(set) var fileBytes = 0
    private let directory: String
    private var freeMemoryBytes: Int
    private var descriptor: Int32 = -1
    /// The offsets of the free slots, by their size.
    private var freeSlots: [Int: [Int]] = [:]

    init(memoryBytesMax: Int = 16 << 20, directory: String? = nil) {
        freeMemoryBytes = memoryBytesMax
        self.directory = directory ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Returns the value's offset in the file; nil if it fits into the memory.
    private func keep(_ value: [UInt8]) -> Int? {
        if value.count <= freeMemoryBytes {
            freeMemoryBytes -= value.count
            return nil
        }
        if descriptor < 0, failure == nil { createFile() }

        let size = Self.slotBytes(for: value.count)
        let offset = freeSlots[size]?.popLast() ?? fileBytes
        fileBytes = max(fileBytes, offset + size)
        if pwrite(descriptor, value, value.count, offset) != value.count { fail("write") }
        return offset
    }

    private func read(_ count: Int, at offset: Int) -> [UInt8] {
        var value = [UInt8](repeating: 0, count: count)
        if pread(descriptor, &value, count, offset) != count { fail("read") }
        return value
    }

    private func release(_ count: Int, at offset: Int?) {
        if let offset {
            freeSlots[Self.slotBytes(for: count), default: []].append(offset)
        } else {
            freeMemoryBytes += count
        }
    }

    private func createFile() {
        var path = Array("\(directory)/martlet-changes-XXXXXX".utf8CString)
        descriptor = mkstemp(&path)
        if descriptor < 0 || unlink(path) != 0 { fail("create") }
    }

    private func fail(_ action: String) {
        guard failure == nil else { return }
        failure = .failure("cannot \(action) a temporary file in \(directory): set TMPDIR to a directory with room")
    }

    /// The next power of two.
    private static func slotBytes(for count: Int) -> Int { 1 << (Int.bitWidth - count.leadingZeroBitCount) }
}
