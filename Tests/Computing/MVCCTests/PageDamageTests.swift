import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletLMDBStore
@testable import MartletMVCC

/// Damages pages of an LMDB file. The store refuses the file and names it, or the damage is harmless. LMDB never
/// crashes the process, and the store never has different data.
@Suite struct PageDamageTests {
    private static let pageBytes = 4096

    private let directory: TemporaryDirectory
    /// The contents of the file when the member stopped.
    private let sound: [UInt8]
    /// The contents of the same file some commits earlier.
    private let former: [UInt8]
    private let expected: State

    private struct State: Equatable {
        var applied: LogIndex
        var revision: Int64
        var hash: KeyValueHash
        var stateHash: UInt32
    }

    init() throws {
        directory = try TemporaryDirectory()
        let fixture = try Fixture(
            try LMDBBackend.open(path: directory.path + "/data", options: .forTests), tailBytesMax: 0)

        var former: [UInt8] = []
        for round in 0..<12 {
            for number in 0..<60 {
                // Some values are so large that they have their own pages.
                let count = number % 13 == 0 ? 9000 : 150
                let value = Bytes([UInt8](repeating: UInt8(1 + round), count: count))
                try fixture.put(Bytes(utf8: "key\(number % 37)"), value)
            }

            // The compaction frees pages, which are then used again.
            if round % 3 == 2 {
                try fixture.compact(fixture.store.currentRevision - 20)
                while case .more = fixture.store.sweepStep(maxKeys: 1000) {}
            }
            try fixture.persistAll()
            if round == 8 { former = try directory.read("data") }
        }

        expected = try Self.state(fixture)
        fixture.backend.close()
        sound = try directory.read("data")
        self.former = former
    }

    private static func state(_ fixture: Fixture) throws -> State {
        State(
            applied: fixture.store.appliedIndex, revision: fixture.store.currentRevision,
            hash: try fixture.store.makeReader().hashKV(revision: 0), stateHash: fixture.store.stateHash)
    }

    /// Opens the file as a member does and writes to it. Returns the state before the write, or nil if the store
    /// refuses the file.
    private func use(_ bytes: [UInt8], _ what: String, defers: Bool = false) throws -> State? {
        try directory.write(bytes, to: "damaged")
        let path = directory.path + "/damaged"

        do {
            let backend = try LMDBBackend.open(path: path, options: defers ? .deferring : .forTests)
            defer { backend.close() }
            let fixture = try Fixture(backend, tailBytesMax: 0)
            let state = try Self.state(fixture)

            for number in 0..<20 {
                try fixture.put(Bytes(utf8: "new\(number)"), Bytes([UInt8](repeating: 7, count: 700)))
                if number % 5 == 0 { try fixture.persistAll() }
            }
            try fixture.persistAll()

            let reader = try fixture.store.makeReader()
            for number in 0..<37 { #expect(try fixture.value(reader, Bytes(utf8: "key\(number)")) != nil) }
            return state
        } catch let error as StoreError {
            #expect("\(error)".contains(path), "\(what): \(error)")
            return nil
        }
    }

    @Test func aSoundFileIsTaken() throws {
        #expect(try use(sound, "sound") == expected)
        #expect(try use(former, "former")?.applied ?? .zero > .zero)
    }

    @Test("Pages that are zeroed, swapped, changed or replaced by old ones", arguments: 0..<8 as Range<UInt64>)
    func damagedPages(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let pages = sound.count / Self.pageBytes
        var refused = 0

        for round in 0..<60 {
            var bytes = sound
            let page = random.next(in: 0..<pages)
            let place = page * Self.pageBytes..<(page + 1) * Self.pageBytes
            var what = "page \(page)"
            switch random.next(in: 0..<5) {
            case 0:
                what += " zeroed"
                for offset in place { bytes[offset] = 0 }
            case 1:
                let other = random.next(in: 0..<pages)
                what += " swapped with \(other)"
                let from = other * Self.pageBytes..<(other + 1) * Self.pageBytes
                bytes.replaceSubrange(place, with: sound[from])
                bytes.replaceSubrange(from, with: sound[place])
            case 2:
                let offset = place.lowerBound + random.next(in: 0..<Self.pageBytes)
                what += " flipped at \(offset)"
                bytes[offset] ^= UInt8(1 << random.next(in: 0..<8))
            case 3:
                // LMDB follows the page's header and the offsets of its entries.
                let offset = place.lowerBound + random.next(in: 0..<64)
                what += " changed at \(offset)"
                bytes[offset] = UInt8(random.next(in: 0..<256))
            default:
                guard place.upperBound <= former.count else { continue }
                what += " as it was"
                bytes.replaceSubrange(place, with: former[place])
            }

            guard let state = try use(bytes, what, defers: seed % 2 == 0) else {
                refused += 1
                continue
            }
            // The older root leads to the previous commit. The log is then applied again from there.
            #expect(state == expected || state.applied < expected.applied, "round \(round): \(what)")
        }

        #expect(refused > 5)
    }

    @Test func aFileThatIsCutOffAnywhere() throws {
        var random = PRNG(seed: 3)
        for _ in 0..<60 {
            let count = random.next(in: 1..<sound.count)
            let state = try use(Array(sound[..<count]), "cut at \(count)")
            #expect(state == nil || state == expected, "cut at \(count)")
        }
    }
}
