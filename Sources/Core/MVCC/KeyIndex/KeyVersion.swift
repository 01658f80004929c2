import MartletPrimitives
import MartletWire

/// A version of a key in the index: its revisions, its version number and the size of its record, but not its value. 32
/// bytes.
package struct KeyVersion: Equatable, Sendable {
    /// The revision that wrote this version (`mod_revision`).
    package var main: Int64
    /// The revision that created the key (`create_revision`); 0 for a tombstone.
    package var createRevision: Int64
    /// The version number times two, plus one if the key is attached to a lease.
    var versionBits: UInt64
    /// The position among the changes of revision `main`.
    package var sub: UInt32
    /// The size of the stored record.
    package var recordBytes: UInt32

    package init(
        main: Int64, sub: UInt32, createRevision: Int64, version: Int64, hasLease: Bool, recordBytes: Int
    ) {
        self.main = main
        self.createRevision = createRevision
        versionBits = UInt64(bitPattern: version) << 1 | (hasLease ? 1 : 0)
        self.sub = sub
        self.recordBytes = UInt32(recordBytes)
    }

    /// The version that a deletion writes.
    package static func tombstone(main: Int64, sub: UInt32, recordBytes: Int) -> KeyVersion {
        KeyVersion(main: main, sub: sub, createRevision: 0, version: 0, hasLease: false, recordBytes: recordBytes)
    }

    var revision: Revision { Revision(main: main, sub: sub) }

    /// 1 for the put that created the key; 0 for a tombstone.
    package var version: Int64 { Int64(bitPattern: versionBits >> 1) }
    package var hasLease: Bool { versionBits & 1 != 0 }
    package var isTombstone: Bool { versionBits == 0 }

    /// The size of the record as a row of a response: an element of a repeated message field with a one-byte tag.
    package var rowBytes: Int { 1 + ProtoSize.varint(UInt64(recordBytes)) + Int(recordBytes) }
}
