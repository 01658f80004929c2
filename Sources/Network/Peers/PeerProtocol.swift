import MartletPrimitives
import MartletTransport
import MartletWire

/// The protocol between members: methods, metadata and encodings.
///
/// All messages are protobuf, so that captured traffic can be decoded. Unknown fields are skipped, so that members of
/// different versions can communicate. A change in the meaning of a field requires a new `version`.
enum PeerProtocol {
    /// The version of the protocol. A member refuses calls of any other version.
    static let version = "2"

    enum Method: Int, CaseIterable {
        case messages, snapshot, probe, members, call, lend, join, meet
    }

    static let messagesPath = RPCPath("/martlet.Peer/Messages")
    static let snapshotPath = RPCPath("/martlet.Peer/Snapshot")
    static let probePath = RPCPath("/martlet.Peer/Probe")
    static let membersPath = RPCPath("/martlet.Peer/Members")
    static let callPath = RPCPath("/martlet.Peer/Call")
    static let lendPath = RPCPath("/martlet.Peer/Lend")
    static let joinPath = RPCPath("/martlet.Peer/Join")
    static let meetPath = RPCPath("/martlet.Peer/Meet")

    /// The largest size in bytes of a probe, of a part of a snapshot including its raft message, and of a request for
    /// the members.
    static let probeBytesMax = 1 << 20
    static let snapshotPartBytesMax = (1 << 20) + (64 << 10)
    static let membersRequestBytesMax = 1 << 10
    static let joinRequestBytesMax = 16 << 10
    static let meetRequestBytesMax = 48 << 10
    /// The largest size in bytes of a message on a lent connection. It exceeds the size of any single socket read.
    static let lentBytesMax = 1 << 20
    /// The most bytes of data in one part of a snapshot; the size of a usual chunk.
    static let snapshotDataBytesMax = 512 << 10

    /// The methods, in the order of `Method`. `Probe` and `Call` are declared as streams, although callers treat them
    /// as unary, so that the headers are checked before the message is buffered.
    static func methods(_ limits: PeerLimits) -> RPCMethodTable {
        RPCMethodTable(
            [
                ("/martlet.Peer/Messages", .clientStreaming), ("/martlet.Peer/Snapshot", .bidirectional),
                ("/martlet.Peer/Probe", .clientStreaming), ("/martlet.Peer/Members", .unary),
                ("/martlet.Peer/Call", .clientStreaming), ("/martlet.Peer/Lend", .bidirectional),
                ("/martlet.Peer/Join", .unary), ("/martlet.Peer/Meet", .unary),
            ],
            messageBytesMax: [
                limits.receivedBatchBytesMax, snapshotPartBytesMax, probeBytesMax, membersRequestBytesMax,
                limits.callBytesMax + 64, lentBytesMax, joinRequestBytesMax, meetRequestBytesMax,
            ])
    }

    // MARK: Metadata

    enum Header {
        static let cluster: StaticString = "martlet-cluster-id"
        static let from: StaticString = "martlet-from"
        static let to: StaticString = "martlet-to"
        static let version: StaticString = "martlet-peer-version"
        /// Version 0.3 sends neither of these two.
        static let bootstrap: StaticString = "martlet-founding"
        static let urls: StaticString = "martlet-peer-urls"
    }

    /// The metadata of every call except `Members`, `Join` and `Meet`.
    static func metadata(cluster: UInt64, from: MemberID, to: MemberID) -> [(name: String, value: String)] {
        [
            ("\(Header.cluster)", cluster.hex()), ("\(Header.from)", "\(from)"),
            ("\(Header.to)", "\(to)"), ("\(Header.version)", version),
        ]
    }

    static func number(_ text: String?) -> UInt64? {
        guard let text, text.utf8.count <= 16 else { return nil }
        return UInt64(text, radix: 16)
    }

    // MARK: Refusals

    /// etcd's error text for a removed member. The refused member matches this text to learn of its removal.
    static let removedText = "the member has been permanently removed from the cluster"
    /// The refusal for a member of the cluster from which this member was restored. The refused member matches its
    /// text.
    static let restored = RPCStatus(
        .failedPrecondition, "cluster ID mismatch: this member was restored from a backup of the caller's cluster")
    static let replaced = RPCStatus(.aborted, "replaced by a newer stream of the same member")
    static let stopping = RPCStatus(.unavailable, "the member is stopping")

    static func saysRemoved(_ status: RPCStatus) -> Bool {
        status.code == .failedPrecondition && status.message == removedText
    }

    // MARK: Messages

    /// Thrown for valid protobuf that is not a valid message of this protocol.
    struct Malformed: Error {}

    /// The encoded size in bytes of a batch: `repeated bytes messages = 1; uint64 echo = 2`. `Message.echo` differs for
    /// each receiver. It precedes the messages instead of being part of them, so that a message is encoded once for all
    /// members.
    static func batchSize(_ messages: [Bytes], echo: UInt64 = 0) -> Int {
        messages.reduce(ProtoSize.uint64(2, echo)) { $0 + ProtoSize.message(1, count: $1.count) }
    }

    static func writeBatch(_ messages: [Bytes], echo: UInt64 = 0, to buffer: UnsafeMutableRawBufferPointer) {
        var writer = ProtoWriter(buffer)
        writer.uint64(2, echo)
        for message in messages { writer.message(1, message) }
        writer.finish()
    }

    /// Encodes a message into `buffer`, whose size must be the message's `encodedSize`.
    static func write(_ message: some WireEncodable, to buffer: UnsafeMutableRawBufferPointer) {
        var writer = ProtoWriter(buffer)
        message.write(to: &writer)
        writer.finish()
    }

    /// The echo of all messages of a batch; 0 for none.
    static func echo(of batch: UnsafeRawBufferPointer) -> UInt64 {
        var reader = ProtoReader(batch)
        guard case .varint(2)? = try? reader.nextField() else { return 0 }
        return (try? reader.uint64()) ?? 0
    }

    /// Calls `body` with each message of a batch.
    static func forEachMessage(
        of batch: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws -> Void
    ) throws {
        var reader = ProtoReader(batch)
        while let tag = try reader.nextField() {
            if case .bytes(1) = tag { try body(try reader.bytes()) } else { try reader.skip(tag) }
        }
    }
}

/// A forwarded call: `uint32 method = 1; bytes body = 2`. The response consists of the body alone.
struct PeerCall: WireEncodable {
    var method: UInt32
    var body: Bytes

    init(method: UInt32, body: Bytes) {
        self.method = method
        self.body = body
    }

    init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        method = 0
        body = Bytes()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): method = try reader.uint32()
            case .bytes(2): body = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    var encodedSize: Int { ProtoSize.uint64(1, UInt64(method)) + ProtoSize.bytes(2, count: body.count) }

    func write(to writer: inout ProtoWriter) {
        writer.uint64(1, UInt64(method))
        writer.bytes(2, body)
    }
}

/// The response to `Members`: `uint64 cluster_id = 1; uint64 member_id = 2; bytes members = 3; uint64 bootstrap = 4;
/// uint64 process = 5; bool is_empty = 6; bool has_leader = 7`.
extension FetchedMembers: WireEncodable {
    init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init(clusterID: 0, memberID: .none, members: Bytes())
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): clusterID = try reader.uint64()
            case .varint(2): memberID = MemberID(try reader.uint64())
            case .bytes(3): members = Bytes(copying: try reader.bytes())
            case .varint(4): bootstrap = try reader.uint64()
            case .varint(5): process = try reader.uint64()
            case .varint(6): isEmpty = try reader.bool()
            case .varint(7): hasLeader = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    var encodedSize: Int {
        ProtoSize.uint64(1, clusterID) + ProtoSize.uint64(2, memberID.rawValue)
            + ProtoSize.bytes(3, count: members.count) + ProtoSize.uint64(4, bootstrap) + ProtoSize.uint64(5, process)
            + ProtoSize.bool(6, isEmpty) + ProtoSize.bool(7, hasLeader)
    }

    func write(to writer: inout ProtoWriter) {
        writer.uint64(1, clusterID)
        writer.uint64(2, memberID.rawValue)
        writer.bytes(3, members)
        writer.uint64(4, bootstrap)
        writer.uint64(5, process)
        writer.bool(6, isEmpty)
        writer.bool(7, hasLeader)
    }
}

/// A message from the sender of a snapshot: `uint64 id = 1; uint64 offset = 2; bytes message = 3; bytes data = 4; bool
/// is_end = 5`.
///
/// The first message of a stream has the snapshot's ID, the raft message, and the lowest offset from which the sender
/// can continue. The data follows in order. The last message has `isEnd`, and the snapshot's length as its offset.
struct SnapshotPart: WireEncodable {
    var id: UInt64 = 0
    var offset: UInt64 = 0
    var message = Bytes()
    var data = Bytes()
    var isEnd = false

    init() {}

    init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): id = try reader.uint64()
            case .varint(2): offset = try reader.uint64()
            case .bytes(3): message = Bytes(copying: try reader.bytes())
            case .bytes(4): data = Bytes(copying: try reader.bytes())
            case .varint(5): isEnd = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    var encodedSize: Int {
        ProtoSize.uint64(1, id) + ProtoSize.uint64(2, offset) + ProtoSize.bytes(3, count: message.count)
            + ProtoSize.bytes(4, count: data.count) + ProtoSize.bool(5, isEnd)
    }

    func write(to writer: inout ProtoWriter) {
        writer.uint64(1, id)
        writer.uint64(2, offset)
        writer.bytes(3, message)
        writer.bytes(4, data)
        writer.bool(5, isEnd)
    }
}

/// A message from the receiver of a snapshot: `uint64 consumed = 1; bool is_done = 2`. In the first message of a
/// stream, `consumed` is the offset from which the sender must continue. In the last, `isDone` says that the snapshot
/// is complete, verified and durable.
struct SnapshotAcknowledgement: WireEncodable, Equatable {
    var consumed: UInt64 = 0
    var isDone = false

    init(consumed: UInt64, isDone: Bool = false) {
        self.consumed = consumed
        self.isDone = isDone
    }

    init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): consumed = try reader.uint64()
            case .varint(2): isDone = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    var encodedSize: Int { ProtoSize.uint64(1, consumed) + ProtoSize.bool(2, isDone) }

    func write(to writer: inout ProtoWriter) {
        writer.uint64(1, consumed)
        writer.bool(2, isDone)
    }
}
