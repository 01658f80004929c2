import MartletPrimitives
import Testing

@testable import MartletMVCC

/// A large deletion must give the same result as an ordinary deletion, because older Martlet versions only have the
/// ordinary kind.
@Suite struct LargeDeletionTests {
    private struct Outcome: Equatable {
        var stateHash: UInt32
        var hash: KeyValueHash
        var revisions: [RevisionEvents]
    }

    private static func key(_ number: Int) -> Bytes {
        Bytes(utf8: "\(number)" + String(repeating: "x", count: number == 2000 ? 70_000 : number % 300))
    }

    /// Deletes two ranges between puts, in one transaction. The results outlive the store.
    private func run(largeFrom keys: Int, sweeps: Bool) throws -> (Outcome, DeletedKeys) {
        var options = StoreOptions()
        options.largeDeletionKeysMin = keys
        let fixture = try Fixture(options: options)
        for number in 1000..<6000 { try fixture.put(Self.key(number), "v", lease: LeaseID(1)) }

        var leased = DeletedKeys()
        try fixture.store.write { (transaction) throws(StoreError) in
            for (start, end) in [("2", "5"), ("1", "3")] as [(Bytes, Bytes)] {
                try withPointers(start, end) { (start, end) throws(StoreError) in
                    try transaction.put(key: start, value: end, lease: LeaseID(1))
                    leased = try transaction.deleteRange(key: start, end: end).leased
                    try transaction.put(key: end, value: start, lease: .none)
                }
            }
        }
        fixture.applied()

        let reader = try fixture.store.makeReader()
        #expect(try fixture.value(reader, "5") == "2")
        #expect(try fixture.value(reader, "3") == "1")
        let revisions = try #require(fixture.store.tailEvents(after: 5001, through: .max, maxBytes: 1))
        let outcome = Outcome(
            stateHash: fixture.store.stateHash, hash: try reader.hashKV(revision: 0), revisions: revisions)

        if sweeps {
            try fixture.put("later", "v")
            try fixture.compactAndSweep(fixture.store.currentRevision)
            // New keys reuse the memory of the deleted ones.
            for number in 6000..<9000 { try fixture.put(Self.key(number), "v") }
        }

        fixture.store.withState { $0.index.checkInvariants() }
        return (outcome, leased)
    }

    /// The list has neighbours, distant keys, missing keys and, in the second round, deleted ones.
    @Test func listedKeysAreDeleted() throws {
        let fixture = try Fixture(options: StoreOptions())
        var left = Set((1000..<4000).map(Self.key))
        for key in left.sorted() { try fixture.put(key, "v") }

        for step in [200, 2] {
            let keys = Set(stride(from: 0, to: 9000, by: step).map(Self.key))
            let before = fixture.store.currentRevision
            try fixture.store.write { (transaction) throws(StoreError) in
                try transaction.delete(DeletedKeys(sorting: keys))
            }

            let events = try #require(fixture.store.tailEvents(after: before, through: .max, maxBytes: 1))[0].events
            let deleted = events.map { event in event.withKey { Bytes(copying: $0) } }
            #expect(deleted == left.intersection(keys).sorted())

            left.subtract(keys)
            #expect(fixture.store.numbers().keys == left.count)
            fixture.store.withState { $0.index.checkInvariants() }
        }
    }

    @Test(arguments: [false, true])
    func equalsAnOrdinaryDeletion(sweeps: Bool) throws {
        let (large, leased) = try run(largeFrom: 100, sweeps: sweeps)
        let (ordinary, expected) = try run(largeFrom: .max, sweeps: false)

        #expect(large == ordinary)
        #expect(large.revisions.first?.deletions?.count == 2)
        #expect(Array(leased) == Array(expected))
        #expect(expected.allSatisfy { leased.contains($0) })
        #expect(!leased.contains("0"))
        #expect(!leased.contains("15"))
        #expect(!leased.contains("2"))

        for sub in [0, 1, 700, 3001, 3002, 3500, 4005] as [UInt32] {
            let slices = [large, ordinary].map { $0.revisions[0].slice(from: sub, maxEvents: 600) }
            #expect(slices[0] == slices[1])
        }
    }
}
