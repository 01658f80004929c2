import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletLMDBStore
@testable import MartletMVCC

/// Damages a file of several regions, whose pages are verified only after the store has opened. Whichever operation
/// comes first must return the right result, or an error that names the file.
@Suite struct PageGuardTests {
    private static let count = 1500
    private let directory: TemporaryDirectory
    private let sound: [UInt8]
    /// The offsets of branch pages, leaves and the first pages of large values.
    private let pages: [[Int]]

    private static func value(_ number: Int) -> Bytes {
        Bytes([UInt8](repeating: UInt8(100 + number % 100), count: number % 50 == 0 ? 5000 : 1200))
    }

    init() throws {
        directory = try TemporaryDirectory()
        let fixture = try Fixture(try LMDBBackend.open(path: directory.path + "/data", options: .forTests))
        for number in 0..<Self.count { try fixture.put(Bytes(utf8: "key\(number % 1000)"), Self.value(number)) }
        try fixture.persistAll()

        let sound = try directory.read("data")
        self.sound = sound
        pages = [1, 2, 4].map { kind in stride(from: 0, to: sound.count, by: 4096).filter { sound[$0 + 10] == kind } }
    }

    enum Use: CaseIterable { case get, put, watch, compact, releaseSpace }

    /// Returns whether damage was found after the store had been opened.
    private func findsDamageLate(_ bytes: [UInt8], _ use: Use) throws -> Bool {
        try directory.write(bytes, to: "damaged")
        let path = directory.path + "/damaged"

        var isOpen = false
        do {
            let backend = try LMDBBackend.open(path: path, options: .deferring)
            let fixture = try Fixture(backend, tailBytesMax: 0, verifies: false)
            isOpen = true

            try run(use, fixture)
            _ = try fixture.store.makeReader().scrub(after: nil, maxRecords: .max)
            #expect(!backend.pages.isPending)
            return false
        } catch let error as StoreError {
            #expect("\(error)".contains("\(path) is damaged"))
            return isOpen
        }
    }

    private func run(_ use: Use, _ fixture: Fixture) throws {
        let reader = try fixture.store.makeReader()
        switch use {
        case .get:
            for number in stride(from: 0, to: Self.count, by: 3) {
                let found = try fixture.value(reader, Bytes(utf8: "key\(number % 1000)"), revision: Int64(number + 2))
                #expect(found == Self.value(number))
            }
        case .put:
            try fixture.put("new", Self.value(1))
            try fixture.persistAll()
        case .watch:
            for after in stride(from: 1, to: Int64(Self.count), by: 50) {
                let read = try reader.historyEvents(after: after, maxRevisions: 50, maxBytes: .max, wantPrevious: false)
                #expect(read.events.map(\.main) == Array(after + 1...after + 50))
            }
        case .compact: try fixture.compactAndSweep(fixture.store.currentRevision)
        case .releaseSpace:
            var pass = SpaceRelease(agingCommits: SpaceRelease.agingCommits)
            while !pass.isFinished { try fixture.backend.releaseSpace(&pass) }
        }
    }

    @Test(arguments: Use.allCases)
    func damagedPages(use: Use) throws {
        #expect(try !findsDamageLate(sound, use))

        var random = PRNG(seed: 1)
        var late = 0
        for round in 0..<45 {
            var bytes = sound
            let page = pages[round % 3][random.next(in: 0..<pages[round % 3].count)]
            bytes[page + random.next(in: 0..<24)] ^= UInt8(1 << random.next(in: 0..<8))
            if try findsDamageLate(bytes, use) { late += 1 }
        }

        #expect(late > 10)
    }

    @Test func nothingIsWrittenBeforeAllPagesAreChecked() throws {
        var bytes = sound
        bytes[pages[1][40]] ^= 1
        #expect(try findsDamageLate(bytes, .put))
        #expect(try directory.read("damaged") == bytes)
    }

    /// A lost write can leave a leaf as it was before its last record was appended.
    @Test func aWatcherSkipsNoRecordOfAStalePage() throws {
        var bytes = sound
        bytes[pages[1][40] + 12] -= 2
        #expect(try findsDamageLate(bytes, .watch))
    }
}
