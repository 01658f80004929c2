import MartletIOInterfaces
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletWire
import Testing

@testable import MartletEtcdFormats

/// Tests the reader and the writer of etcd's log.
@Suite struct LogTests {
    private let directory: TemporaryDirectory
    private let files = SystemFileSystem()

    init() throws { directory = try TemporaryDirectory() }

    private func entry(_ index: UInt64, term: UInt64 = 1, bytes: Int = 10) -> Entry {
        Entry(term: Term(term), index: LogIndex(index), payload: Bytes([UInt8](repeating: 7, count: bytes)))
    }

    /// Writes an etcd log with these entries and returns its segment file.
    private func write(_ entries: [Entry]) throws -> any File {
        try EtcdLog.write(
            in: directory.path, files, identity: .init(clusterID: 1, memberID: MemberID(2)), members: MemberTable(),
            start: .zero, entries: entries, hardState: HardState(term: Term(2), vote: MemberID(3)))
        return try files.open(directory.path(try files.list(directory.path)[0]), .readWrite)
    }

    private func read() throws -> [Entry] {
        try EtcdLog(directory: directory.path, files).entries(after: .zero) { _ in true }
    }

    @Test("an entry of a later leader replaces the end of the log")
    func replacement() throws {
        _ = try write([entry(1), entry(2), entry(3), entry(2, term: 2)])
        #expect(try read() == [entry(1), entry(2, term: 2)])
        #expect(try EtcdLog(directory: directory.path, files).hardState.vote == MemberID(3))
    }

    @Test("a gap between entries is refused")
    func gap() throws {
        _ = try write([entry(1), entry(3)])
        #expect(throws: EtcdFormatError.self) { try read() }
    }

    @Test("a torn last record is dropped", arguments: [1024, 8192])
    func torn(segmentBytes: Int) throws {
        let file = try write([entry(1), entry(2, bytes: 2000)])

        try file.truncate(1024)
        try file.truncate(segmentBytes)

        #expect(try read() == [entry(1)])
    }

    @Test("damage is not taken for the end of the log")
    func damage() throws {
        let entries = [entry(1), entry(2), entry(3)]
        let file = try write(entries)
        let size = try file.size()
        try file.truncate(8192)

        for offset in 0..<size {
            let original = try file.read(count: 1, at: offset)
            try [original[0] ^ 0x10].withUnsafeBytes { try file.write($0, at: offset) }
            // Padding has no checksum.
            if let found = try? read() { #expect(found == entries, "offset \(offset)") }
            try original.withUnsafeBytes { try file.write($0, at: offset) }
        }
    }
}

/// Tests the translation of log entries from and to etcd's.
@Suite struct EntryTests {
    private typealias Field = InternalRaftRequest.FieldNumber
    private static let id = MemberID(0xfedc_ba98_7654_3210)

    private func fromEtcd(_ entries: [Entry]) throws -> [Entry] {
        var translation = EtcdEntries(options: .init(learnersMax: 1) { _ in "hash" }, alarms: [])
        return try entries.map { try translation.fromEtcd($0) }
    }

    private func request(_ field: UInt32, _ body: ProtoFields, id: UInt64 = 9) -> Entry {
        let payload = InternalRaftRequest.encode(id: id, fieldNumber: field, body: body.encoded())
        return Entry(term: Term(1), index: LogIndex(1), payload: payload)
    }

    @Test(
        "a change of the members survives both translations",
        arguments: [
            MemberTable.Change.add(ClusterMember(id: id, name: "", peerURLs: ["a"], isLearner: true), learnersMax: 1),
            .promote(id), .remove(id), .update(id, peerURLs: ["a", "b"]),
        ])
    func members(_ change: MemberTable.Change) throws {
        let payload = MemberChange(requestID: 0, change).encoded()
        let entry = Entry(term: Term(3), index: LogIndex(4), kind: .configurationChangeV2, payload: payload)
        #expect(try fromEtcd([try EtcdEntries.toEtcd(entry)]) == [entry])
    }

    @Test("a put that etcd refused during an alarm has no effect", arguments: [UInt64(1), 2])
    func alarm(kind: UInt64) throws {
        let put = request(Field.put, ProtoFields(strings: [1: "compact_rev_key", 2: "1"]))
        let alarms = [1, 2].map { request(Field.alarm, ProtoFields(numbers: [1: $0, 2: 5, 3: kind])) }

        let translated = try fromEtcd([put, alarms[0], put, alarms[1], put])
        #expect(translated.map(\.payload.isEmpty) == [false, false, true, false, false])
    }

    @Test("a password that etcd 3.4 logged is replaced by its hash")
    func password() throws {
        let plain = request(Field.authUserChangePassword, ProtoFields(strings: [1: "ann", 2: "secret"]))
        let hashed = request(Field.authUserChangePassword, ProtoFields(strings: [1: "ann", 3: "aGFzaA=="]), id: 0)
        #expect(try fromEtcd([plain]) == [hashed])
    }
}
