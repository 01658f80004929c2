package import MartletPrimitives
import MartletWire

/// A stored record without its value: all that the key index and the lessor need of it.
///
/// Format, in varints: the key's length, the key, main revision, sub revision, size of the record, version number. A
/// put also has its distance from the create revision, and its lease.
struct CatalogEntry {
    let key: UnsafeRawBufferPointer
    let version: KeyVersion
    let lease: LeaseID

    /// Describes a record, whose key it borrows. Throws `.corrupted` if no store writes such a record.
    @inline(__always)
    init(_ stored: StoredRecord) throws(StoreError) {
        let at = stored.revision
        let view = try KeyValueView.decode(stored.bytes, at: at)
        if view.key.count == 0 { throw .corrupted(revision: at, detail: "no key") }
        key = view.key

        if stored.isTombstone {
            version = .tombstone(main: at.main, sub: at.sub, recordBytes: stored.bytes.count)
            lease = .none
            return
        }

        guard view.modRevision == at.main, view.version > 0, view.createRevision > 0 else {
            throw .corrupted(revision: at, detail: "the record says revision \(view.modRevision)")
        }

        lease = LeaseID(view.lease)
        version = KeyVersion(
            main: at.main, sub: at.sub, createRevision: view.createRevision, version: view.version,
            hasLease: view.lease != 0, recordBytes: stored.bytes.count)
    }

    @inline(__always)
    init(from reader: inout FieldReader) {
        key = reader.bytes()
        let main = reader.number()
        let sub = reader.number()
        let recordBytes = reader.number()
        let number = reader.number()

        let isTombstone = number == 0
        let created = isTombstone ? 0 : main &- reader.number()
        lease = isTombstone ? .none : LeaseID(reader.number())

        version = KeyVersion(
            main: main, sub: UInt32(sub), createRevision: created, version: number, hasLease: lease != .none,
            recordBytes: Int(recordBytes))
    }

    var byteCountMax: Int { key.count + 7 * FieldWriter.numberBytesMax }

    @inline(__always)
    func write(to writer: inout FieldWriter) {
        writer.bytes(key)
        writer.number(version.main)
        writer.number(Int64(version.sub))
        writer.number(Int64(version.recordBytes))
        writer.number(version.version)

        if version.isTombstone { return }
        writer.number(version.main &- version.createRevision)
        writer.number(lease.rawValue)
    }
}

/// A row of the catalog, over borrowed bytes. It has the entries of all records after the previous block's `last`, up
/// to its own.
///
/// Format: a checksum over `last` and the entries (`RecordChecksum`, 4 bytes, little-endian), then the entries in
/// revision order.
package struct CatalogBlock {
    /// The key of the row.
    package let last: Revision
    package let bytes: UnsafeRawBufferPointer

    static var headBytes: Int { 4 }

    package init(last: Revision, bytes: UnsafeRawBufferPointer) {
        self.last = last
        self.bytes = bytes
    }

    /// The number of entries in a range; nil if the block is damaged.
    package func count(in range: Range<Revision>) -> Int? {
        var count = 0
        let isSound = visit { entry, _ in
            if range.contains(entry.version.revision) { count += 1 }
        }
        return isSound ? count : nil
    }

    /// Passes each entry and its address to `body`. Returns false instead if the block is damaged.
    @inline(__always)
    func visit(_ body: (CatalogEntry, UnsafeRawPointer) -> Void) -> Bool {
        guard let base = bytes.baseAddress, bytes.count > Self.headBytes,
            UInt32(littleEndian: base.loadUnaligned(as: UInt32.self)) == checksum
        else { return false }

        var reader = FieldReader(position: base + Self.headBytes)
        while reader.position < base + bytes.count {
            let start = reader.position
            body(CatalogEntry(from: &reader), start)
        }
        return true
    }

    fileprivate var checksum: UInt32 {
        RecordChecksum.of(last, isTombstone: false, UnsafeRawBufferPointer(rebasing: bytes[Self.headBytes...]))
    }
}

/// Encodes one block after another.
struct CatalogBlockBuilder {
    private var buffer = [UInt8](repeating: 0, count: bytesMax)
    private(set) var count = CatalogBlock.headBytes

    /// A block fits into one page of LMDB, unless a single key is longer. Any free page can then take it.
    private static var bytesMax: Int { 4080 }

    var isEmpty: Bool { count == CatalogBlock.headBytes }

    func hasRoom(for entry: CatalogEntry) -> Bool { isEmpty || count + entry.byteCountMax <= Self.bytesMax }

    @inline(__always)
    mutating func append(_ entry: CatalogEntry) {
        if count + entry.byteCountMax > buffer.count {
            buffer += repeatElement(0, count: entry.byteCountMax)
        }

        count = buffer.withUnsafeMutableBytes { [count] bytes in
            var writer = FieldWriter(position: bytes.baseAddress.unsafelyUnwrapped + count)
            entry.write(to: &writer)
            return writer.position - bytes.baseAddress.unsafelyUnwrapped
        }
    }

    /// Returns the block, or nil if it has no entry, and begins the next one.
    mutating func finish(last: Revision) -> Bytes? {
        if isEmpty { return nil }
        defer { count = CatalogBlock.headBytes }

        return buffer.withUnsafeMutableBytes { [count] bytes in
            let block = CatalogBlock(last: last, bytes: UnsafeRawBufferPointer(rebasing: bytes[..<count]))
            bytes.storeBytes(of: block.checksum.littleEndian, as: UInt32.self)
            return Bytes(copying: block.bytes)
        }
    }
}
