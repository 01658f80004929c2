import MartletIOInterfaces
import MartletPrimitives
import MartletStateMachine
import MartletWire

/// etcd's write-ahead log: segments named `SEQUENCE-INDEX.wal`, each a series of frames, then zeros.
///
/// A frame is a little-endian u64, a record, and padding to 8 bytes. The low 56 bits are the record's length. With
/// padding, the high byte is 0x80 plus the padding's length. A record is a protobuf message: kind (1), checksum (2),
/// data (3). The checksum is a CRC-32C over the data of all records so far. An entry replaces those with the same or a
/// higher index.
struct EtcdLog {
    private static let sectorBytes = 512
    private static let lengthBytes = 8

    private enum Kind: UInt64 {
        /// The fields are the member ID (1) and the cluster ID (2).
        case identity = 1
        case entry = 2
        case hardState = 3
        /// Begins a segment, and repeats the last checksum of the one before.
        case checksum = 4
        /// The fields are index (1), term (2) and `raftpb.ConfState` (3). The store has all entries up to this
        /// position.
        case snapshot = 5
    }

    private(set) var identity = StateMachine.Identity(clusterID: 0, memberID: .none)
    private(set) var hardState = HardState()
    /// The positions of the committed snapshots, ascending. A log that still has its first segment has a snapshot at
    /// index 0.
    private(set) var snapshots: [EntryID] = []

    private let directory: String
    private let fileSystem: any FileSystem
    private let names: [String]

    // MARK: Reading

    /// Reads and verifies all segments, one at a time.
    init(directory: String, _ fileSystem: any FileSystem) throws {
        self.directory = directory
        self.fileSystem = fileSystem
        names = try fileSystem.exists(directory) ? fileSystem.list(directory).filter { $0.hasSuffix(".wal") } : []
        guard !names.isEmpty else {
            throw EtcdFormatError(
                "\(directory) holds no log of etcd: --wal-dir must be the same as for etcd. "
                    + "If etcd never completed its first start, remove the directory member")
        }

        let log = self
        try log.forEachRecord { kind, data in
            switch kind {
            case .identity:
                let ids = try ProtoFields(decoding: data).numbers
                identity = StateMachine.Identity(clusterID: ids[2] ?? 0, memberID: MemberID(ids[1] ?? 0))
            case .hardState:
                let state = try RaftHardStateRecord(decoding: data)
                hardState = HardState(
                    term: Term(state.term), vote: MemberID(state.vote), commit: LogIndex(state.commit))
            case .snapshot:
                let numbers = try ProtoFields(decoding: data).numbers
                snapshots.append(EntryID(term: Term(numbers[2] ?? 0), index: LogIndex(numbers[1] ?? 0)))
            case .entry, .checksum: break
            }
        }

        let commit = hardState.commit
        snapshots = snapshots.filter { $0.index <= commit }.sorted { $0.index < $1.index }
        guard identity.memberID != .none, !snapshots.isEmpty else {
            throw EtcdFormatError.damaged(directory, "the beginning of the log is missing")
        }
    }

    /// The entries after one of `snapshots`. Those for which `needsPayload` is false have an empty payload.
    func entries(after start: EntryID, needsPayload: (RaftEntryView) throws -> Bool) throws -> [Entry] {
        var entries: [Entry] = []
        try forEachRecord { kind, data in
            guard kind == .entry else { return }
            let view = try RaftEntryView(decoding: data)
            // An entry of an earlier term belongs to a history that the snapshot of a leader has replaced.
            guard view.index > start.index.rawValue, view.term >= start.term.rawValue else {
                entries = []
                return
            }

            let position = view.index - start.index.rawValue - 1
            guard position <= entries.count else {
                throw EtcdFormatError.damaged(directory, "the entry before \(view.index) is missing")
            }
            guard let kind = UInt8(exactly: view.type).flatMap(EntryKind.init) else {
                throw EtcdFormatError.damaged(directory, "entry \(view.index) has the type \(view.type)")
            }

            entries.removeLast(entries.count - Int(position))
            let payload = try needsPayload(view) ? Bytes(copying: view.data) : Bytes()
            entries.append(Entry(term: Term(view.term), index: LogIndex(view.index), kind: kind, payload: payload))
        }
        return entries
    }

    private func forEachRecord(_ body: (Kind, UnsafeRawBufferPointer) throws -> Void) throws {
        var checksum: UInt32?
        for name in names {
            let path = "\(directory)/\(name)"
            try fileSystem.contents(path).withUnsafeBytes { segment in
                var offset = 0
                while let frame = Frame(segment, at: offset, after: checksum), frame.isIntact, let kind = frame.kind {
                    try decoding(path) { try body(kind, frame.data) }
                    offset = frame.end
                    checksum = frame.checksum
                }

                // Only zeros may follow the intact frames, or a torn write in the last segment.
                if offset > 0, Self.isZero(segment, from: offset) { return }
                if offset > 0, name == names.last, Self.isTorn(segment, at: offset, after: checksum) { return }
                throw EtcdFormatError.damaged(
                    path,
                    "the record at offset \(offset) does not continue the log. After a power failure, start and stop "
                        + "etcd once, so that it repairs its log")
            }
        }
    }

    /// Returns whether etcd crashed while it wrote this frame: the frame's last sector and everything after it are
    /// unwritten. Data after a broken frame may have been acknowledged, so that counts as damage.
    private static func isTorn(_ segment: UnsafeRawBufferPointer, at offset: Int, after checksum: UInt32?) -> Bool {
        guard let frame = Frame(segment, at: offset, after: checksum) else { return true }
        // The record is complete, so its length or its kind is damaged.
        if frame.matchesChecksum { return false }

        let lastSector = (frame.end - 1) / sectorBytes * sectorBytes
        return frame.end > segment.count || isZero(segment, from: max(lastSector, offset + lengthBytes))
    }

    private static func isZero(_ bytes: UnsafeRawBufferPointer, from start: Int) -> Bool {
        if start >= bytes.count { return true }
        guard bytes[start] == 0 else { return false }

        // All bytes are equal if each equals the next one.
        return compareBytes(bytes.part(start..<bytes.count - 1), bytes.part(start + 1..<bytes.count)) == 0
    }

    private struct Frame {
        var kind: Kind?
        var checksum: UInt32 = 0
        var data = UnsafeRawBufferPointer.empty
        /// The offset of the next frame.
        var end: Int
        var matchesChecksum = false
        var isIntact = false

        /// Returns nil if the segment ends before the frame's length field is complete.
        init?(_ segment: UnsafeRawBufferPointer, at offset: Int, after previous: UInt32?) {
            let start = offset + lengthBytes
            guard start <= segment.count else { return nil }

            let word = UInt64(littleEndian: segment.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let length = Int(word & (1 << 56 - 1))
            let paddingBytes = word >> 63 == 1 ? Int(word >> 56 & 7) : 0
            end = start + length + paddingBytes

            var reader = ProtoReader(segment.part(start..<min(start + length, segment.count)))
            do {
                while data.isEmpty, let tag = try reader.nextField() {
                    switch tag {
                    case .varint(1): kind = Kind(rawValue: try reader.uint64())
                    case .varint(2): checksum = try reader.uint32()
                    case .bytes(3): data = try reader.bytes()
                    default: return
                    }
                }
            } catch { return }

            // The segments before the first one may have been removed, so its first checksum cannot be verified.
            matchesChecksum = previous.map { CRC32C.checksum(data, continuing: $0) == checksum } ?? (kind == .checksum)
            isIntact = matchesChecksum && reader.offset == length
        }
    }

    // MARK: Writing

    /// Writes a log of one segment whose entries follow a snapshot at `start`.
    static func write(
        in directory: String, _ fileSystem: any FileSystem, identity: StateMachine.Identity, members: MemberTable,
        start: EntryID, entries: [Entry], hardState: HardState
    ) throws {
        var bytes: [UInt8] = []
        var checksum: UInt32 = 0
        func append(_ kind: Kind, _ message: some WireEncodable) {
            let data = message.encoded()
            checksum = data.withUnsafeBytes { CRC32C.checksum($0, continuing: checksum) }
            let record = ProtoFields(numbers: [1: kind.rawValue, 2: UInt64(checksum)], strings: [3: data]).encoded()
            let padding = UInt64(-record.count & 7)
            bytes.append(littleEndian: UInt64(record.count) | (padding == 0 ? 0 : (0x80 | padding) << 56))
            bytes += record.array
            bytes.pad(to: lengthBytes)
        }

        append(.checksum, ProtoFields())
        append(.identity, ProtoFields(numbers: [1: identity.memberID.rawValue, 2: identity.clusterID]))
        append(
            .snapshot,
            ProtoFields(
                numbers: [1: start.index.rawValue, 2: start.term.rawValue],
                strings: [3: members.configuration.encoded()]))

        // The entry at `start` is written although the snapshot covers it, because etcd names its next segment after
        // the last entry that it has read.
        for entry in [Entry(term: start.term, index: start.index)] + entries {
            append(
                .entry,
                RaftEntryRecord(
                    type: Int32(entry.kind.rawValue), term: entry.term.rawValue, index: entry.index.rawValue,
                    data: entry.payload))
        }

        append(
            .hardState,
            RaftHardStateRecord(
                term: hardState.term.rawValue, vote: hardState.vote.rawValue, commit: hardState.commit.rawValue))

        try fileSystem.create("\(directory)/\(0.hex(width: 16))-\(0.hex(width: 16)).wal", Bytes(bytes))
    }
}
