import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// The expected records of a log. A crash may only remove records that were not synced, from the end.
struct LogModel {
    enum Record {
        case entry(Entry)
        case hardState(HardState)
        case restart(EntryID, HardState)
    }

    /// The state after a number of records.
    struct Contents: Equatable {
        var base = EntryID.zero
        var entries: [Entry] = []
        var hardState = HardState()

        var last: LogIndex { entries.last?.index ?? base.index }

        mutating func apply(_ record: Record) {
            switch record {
            case .entry(let entry):
                entries.removeLast(Int(last.rawValue + 1 - entry.index.rawValue))
                entries.append(entry)
            case .hardState(let state): hardState = state
            case .restart(let position, let state):
                base = position
                entries = []
                hardState = state
            }
        }

        func entries(after index: LogIndex) -> [Entry] { Array(entries.drop { $0.index <= index }) }
    }

    /// The state that is certainly durable.
    private(set) var durable = Contents()
    /// The records that were appended after that.
    private(set) var unsynced: [Record] = []
    /// The state after all records.
    private(set) var contents = Contents()

    mutating func append(_ records: [Record]) {
        for record in records { contents.apply(record) }
        unsynced += records
    }

    mutating func sync() {
        durable = contents
        unsynced = []
    }

    /// Accepts a recovered state. It must have all durable records and a prefix of the others; otherwise records an
    /// issue.
    mutating func adopt(_ recovered: WALRecovered, after: LogIndex, sourceLocation: SourceLocation = #_sourceLocation) {
        var candidate = durable
        var matches = Self.matches(candidate, recovered, after)
        var match = candidate
        for record in unsynced {
            candidate.apply(record)
            if Self.matches(candidate, recovered, after) {
                matches = true
                match = candidate
            }
        }

        #expect(
            matches,
            """
            recovered \(recovered.entries.count) entries up to \(recovered.lastIndex), \(recovered.hardState); \
            durable: \(durable.last), \(durable.hardState); \(unsynced.count) records after
            """,
            sourceLocation: sourceLocation)

        durable = match
        contents = match
        unsynced = []
    }

    private static func matches(_ contents: Contents, _ recovered: WALRecovered, _ after: LogIndex) -> Bool {
        contents.last == recovered.lastIndex && contents.hardState == recovered.hardState
            && contents.entries(after: after) == recovered.entries
    }
}

let testMetadata = WALMetadata(clusterID: 0xc0ffee, memberID: MemberID(7))

func testEntry(_ index: UInt64, term: UInt64 = 1, kind: EntryKind = .normal, payload: Bytes = "payload") -> Entry {
    Entry(term: Term(term), index: LogIndex(index), kind: kind, payload: payload)
}

/// Creates a log in the directory `wal` of the file system.
func makeLog(
    _ fileSystem: any FileSystem, _ options: WALOptions = WALOptions(segmentBytes: 4096),
    salt: UInt64 = 0x5a17_5a17_0b0b
) throws -> WriteAheadLog {
    try WriteAheadLog.create(in: "wal", fileSystem, metadata: testMetadata, salt: salt, options: options)
}

func openLog(
    _ fileSystem: any FileSystem, after: UInt64 = 0, _ options: WALOptions = WALOptions(segmentBytes: 4096)
) throws -> (log: WriteAheadLog, recovered: WALRecovered) {
    try WriteAheadLog.open(in: "wal", fileSystem, expecting: testMetadata, after: LogIndex(after), options: options)
}

/// The error that a call throws. Records an issue for other errors.
func walError(_ body: () throws -> Void, sourceLocation: SourceLocation = #_sourceLocation) -> WALError? {
    do {
        try body()
        Issue.record("nothing was thrown", sourceLocation: sourceLocation)
        return nil
    } catch {
        let error = error as? WALError
        #expect(error != nil, sourceLocation: sourceLocation)
        return error
    }
}

func segmentPaths(_ fileSystem: any FileSystem) throws -> [String] {
    try fileSystem.list("wal").filter { $0.hasSuffix(".wal") }.map { "wal/\($0)" }
}
