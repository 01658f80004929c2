package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// An entry by which the cluster remembers a fact about the members' logs.
///
/// On the wire it is a request to publish attributes that names no member. Releases that do not know the fact ignore
/// such a request, and the stored fact is part of no hash, so members of different releases stay equal. The fact is in
/// field 100, 101 or 102 of that request.
package enum LogRecord: Equatable, Sendable {
    /// The member recovers, and its log will reach this entry. A log that ends earlier is from before the recovery.
    case fence(MemberID)
    /// Every later entry is committed by both voters of a cluster of two. The value is `MemberTable.pair`.
    case pair(Bytes)
    /// The member is about to move, and has acknowledged this committed entry. A log that ends earlier is an old copy.
    case floor(MemberID, EntryID)

    private static let fenceField: UInt32 = 100
    private static let pairField: UInt32 = 101
    private static let floorField: UInt32 = 102
    /// Requests of clients begin with another byte, so the replica need not decode them.
    private static let firstByte: UInt8 = LogRecord.fence(.none).payload[0]

    package var payload: Bytes {
        let (field, value): (UInt32, Bytes) =
            switch self {
            case .fence(let member): (Self.fenceField, Bytes(MetaKeys.bigEndian(member.rawValue)))
            case .pair(let pair): (Self.pairField, pair)
            case .floor(let member, let entry): (Self.floorField, entry.encoded(after: member.rawValue))
            }

        let body = Bytes(count: ProtoSize.bytes(field, count: value.count)) { buffer in
            var writer = ProtoWriter(buffer)
            writer.bytes(field, value)
            writer.finish()
        }
        return InternalRaftRequest.encode(
            id: 0, fieldNumber: InternalRaftRequest.FieldNumber.clusterMemberAttrSet, body: body)
    }

    /// Returns nil for any other entry.
    package init?(_ entry: Entry) {
        guard entry.kind == .normal, !entry.payload.isEmpty, entry.payload[0] == Self.firstByte else { return nil }

        let record: LogRecord? = entry.payload.withUnsafeBytes { bytes in
            guard case .clusterMemberAttrSet(let body)? = try? InternalRaftRequestView(decoding: bytes).body else {
                return nil
            }
            return LogRecord(request: body)
        }
        guard let record else { return nil }
        self = record
    }

    init?(request: UnsafeRawBufferPointer) {
        var reader = ProtoReader(request)
        guard let tag = try? reader.nextField(), tag.wireType == .lengthDelimited, let bytes = try? reader.bytes()
        else { return nil }

        let value = Bytes(copying: bytes)
        if tag == .bytes(Self.fenceField), let member = MetaKeys.parseBigEndian(value) {
            self = .fence(MemberID(member))
        } else if tag == .bytes(Self.pairField) {
            self = .pair(value)
        } else if tag == .bytes(Self.floorField), let (member, entry) = EntryID.decode(value) {
            self = .floor(MemberID(member), entry)
        } else {
            return nil
        }
    }
}

extension EntryID {
    /// Returns an ID, the term and the index, as 8 bytes big-endian each.
    fileprivate func encoded(after id: UInt64) -> Bytes {
        Bytes([id, term.rawValue, index.rawValue].flatMap(MetaKeys.bigEndian))
    }

    fileprivate static func decode(_ value: Bytes) -> (id: UInt64, entry: EntryID)? {
        let bytes: [UInt8] = value.array
        guard bytes.count == 24 else { return nil }

        let numbers: [UInt64] = [0, 8, 16].compactMap { MetaKeys.parseBigEndian(Bytes(Array(bytes[$0..<$0 + 8]))) }
        return (numbers[0], EntryID(term: Term(numbers[1]), index: LogIndex(numbers[2])))
    }
}

extension MemberTable {
    /// Identifies the current pair of voters. The value differs from that of any earlier pair. It is nil unless the
    /// cluster has exactly two voters.
    package func pair(clusterID: UInt64) -> Bytes? {
        guard voters.count == 2 else { return nil }
        return Bytes(([clusterID, UInt64(removed.count)] + voters.map(\.rawValue)).flatMap(MetaKeys.bigEndian))
    }
}

/// The stored facts contain the ID of their cluster. A restore keeps them, even if its release does not know them. But
/// it gives the cluster another ID and a new log, so the old facts no longer match.
extension StateMachine {
    /// The last fence or floor that the cluster has applied for a member; zero if there is none. Apply thread.
    package static func fence(of member: MemberID, in store: Store, clusterID: UInt64) -> EntryID {
        guard let stored = store.meta(MetaKeys.fence(member)).flatMap(EntryID.decode), stored.id == clusterID else {
            return .zero
        }
        return stored.entry
    }

    /// Stores the record in the entry that is being applied.
    func keep(_ record: LogRecord) {
        switch record {
        case .fence(let member):
            let fence = EntryID(term: term, index: store.appliedIndex.advanced(by: 1))
            store.setMeta(MetaKeys.fence(member), fence.encoded(after: identity.clusterID))
        case .floor(let member, let floor):
            // A recovery may have begun between the floor and its record.
            guard Self.fence(of: member, in: store, clusterID: identity.clusterID).index < floor.index else { return }
            store.setMeta(MetaKeys.fence(member), floor.encoded(after: identity.clusterID))
        case .pair(let pair):
            store.setMeta(MetaKeys.pair, pair)
            publish()
        }
    }
}
