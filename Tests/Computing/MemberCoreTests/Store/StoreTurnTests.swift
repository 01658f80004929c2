import MartletFakes
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Testing

@testable import MartletMemberCore

/// A store turn with its backend and its disk. It does the same as the backend thread.
private struct StoreRun {
    let fixture: TurnFixture
    var turn: StoreTurn
    var view = StoreView(freeBytes: .max, isLogFull: false)
    var now: UInt64 = 0
    private(set) var commits = 0
    private(set) var returned: [SpaceReturned] = []

    init(tailBytesMax: Int = StoreOptions().tailBytesMax) throws {
        fixture = try TurnFixture(tailBytesMax: tailBytesMax)
        turn = StoreTurn(store: fixture.store, writer: fixture.writer, lazyDelay: StoreTurn.lazyDelay)
    }

    func apply(_ entry: Entry) throws {
        _ = try fixture.stateMachine.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0)
    }

    /// Takes turns for some milliseconds.
    mutating func run(milliseconds: UInt64) throws {
        let end = now + milliseconds * 1_000_000
        while now <= end {
            if let commit = turn.nextCommit(view, now: now) {
                commits += 1
                do throws(StoreError) {
                    _ = try fixture.writer.persist(bytesMax: commit.bytesMax)
                    turn.committed(commit, from: now, to: now, foundRoom: true)
                } catch {
                    turn.committed(commit, from: now, to: now, foundRoom: false)
                }
            }

            if var pass = turn.nextSlice(view, now: now) {
                try fixture.writer.releaseSpace(&pass)
                if let result = turn.finishedSlice(pass, view, from: now, to: now) { returned.append(result) }
            }
            now += max(1, UInt64(min(turn.patienceMilliseconds(now: now), 100))) * 1_000_000
        }
    }

    /// Persists a first entry, which records the term and the bootstrap.
    mutating func begin() throws {
        try apply(fixture.put())
        try run(milliseconds: 0)
        try #require(isPersisted)
        try #require(commits == 1)
    }

    var isPersisted: Bool { fixture.store.numbers().persistedIndex == fixture.store.appliedIndex }
}

/// Tests when the store commits, and what it does on a full disk.
@Suite struct StoreTurnTests {
    @Test("A full tail is committed at once, however small its limit is")
    func fullTail() throws {
        var run = try StoreRun(tailBytesMax: 2000)
        try run.begin()
        try run.apply(run.fixture.put(bytes: 3000))
        try #require(run.fixture.store.isTailFull)

        try run.run(milliseconds: 0)

        #expect(!run.fixture.store.isTailFull)
    }

    @Test("A small amount of data waits for the delay, unless a caller waits for it")
    func delay() throws {
        var run = try StoreRun()
        try run.begin()

        try run.apply(run.fixture.put())
        try run.run(milliseconds: 359_900)
        #expect(!run.isPersisted)

        try run.run(milliseconds: 300)
        #expect(run.isPersisted)
        #expect(run.commits == 2)

        try run.apply(run.fixture.put())
        run.turn.hasten()
        #expect(run.turn.patienceMilliseconds(now: run.now) == 0)

        try run.run(milliseconds: 1)
        #expect(run.isPersisted)
        #expect(run.commits == 3)
    }

    @Test("A write of 1 KB a second, with its leases, costs one commit in six minutes")
    func idleControlPlane() throws {
        var run = try StoreRun()
        try run.begin()

        for second in 0..<800 {
            try run.apply(run.fixture.put(bytes: 1000))
            if second % 10 == 0 { try run.apply(run.fixture.entry(.grant(id: Int64(second + 1), ttlSeconds: 15))) }
            try run.run(milliseconds: 999)
        }

        // One is that of the beginning.
        #expect(run.commits == 3)
    }

    @Test("Swept versions count until the backend has removed them")
    func sweptBytes() throws {
        var run = try StoreRun()
        try run.begin()
        for _ in 0..<3 { try run.apply(run.fixture.put()) }
        try run.apply(run.fixture.entry(.compact(4)))
        try run.run(milliseconds: 0)
        let before = run.fixture.store.numbers()

        while run.fixture.store.sweepStep(maxKeys: 10) == .more {}
        let swept = run.fixture.store.numbers()
        #expect(swept.liveBytes < before.liveBytes)
        #expect(swept.liveBytes + swept.sweptBytes == before.liveBytes)

        try run.run(milliseconds: 0)
        #expect(run.fixture.store.numbers().sweptBytes == 0)
    }

    @Test("A compaction and its removals, a new member, and 2 MiB are committed at once")
    func pressingChanges() throws {
        var run = try StoreRun()
        try run.begin()
        for _ in 0..<3 { try run.apply(run.fixture.put()) }
        try run.apply(run.fixture.entry(.compact(4)))
        try run.run(milliseconds: 0)
        #expect(run.isPersisted)

        while run.fixture.store.sweepStep(maxKeys: 10) == .more {}
        #expect(run.fixture.store.numbers().pendingDeletions == 2)
        try run.run(milliseconds: 0)
        #expect(run.fixture.store.numbers().pendingDeletions == 0)

        let member = ClusterMember(id: MemberID(0xb2), name: "b", peerURLs: ["http://b:2380"])
        let change = run.fixture.change(.add(member, learnersMax: 1))
        _ = try run.fixture.stateMachine.applyChange(
            index: change.index, term: change.term, kind: change.kind, payload: change.payload, now: 0)
        try run.run(milliseconds: 0)
        #expect(run.isPersisted)

        try run.apply(run.fixture.put(bytes: 1 << 20))
        try run.run(milliseconds: 5000)
        #expect(!run.isPersisted)

        try run.apply(run.fixture.put(bytes: 1 << 20))
        try run.run(milliseconds: 0)
        #expect(run.fixture.store.numbers().unpersistedBytes < CommitPacing.commitBytes)
    }

    @Test("Many entries wait only for a second, even if they change nothing")
    func manyEntries() throws {
        var run = try StoreRun()
        try run.begin()
        for _ in 0..<StoreTurn.lazyEntriesMax { try run.apply(run.fixture.entry(.compact(100))) }
        #expect(run.fixture.store.numbers().unpersistedBytes == 0)

        try run.run(milliseconds: 1100)
        #expect(run.isPersisted)
    }

    @Test("The reported sizes include the writes that wait")
    func sizes() throws {
        var run = try StoreRun()
        try run.begin()
        let before = run.fixture.store.backendSizes

        try run.apply(run.fixture.put(bytes: 100_000))
        let after = run.fixture.store.backendSizes
        #expect(after.inUseBytes >= before.inUseBytes + 100_000)
        #expect(after.fileBytes >= after.inUseBytes)
    }

    @Test("A catalog that is behind catches up without writes, once the disk has room to spare")
    func catalog() throws {
        var run = try StoreRun()
        run.view.freeBytes = 40 << 20
        try run.apply(run.fixture.put())
        try run.run(milliseconds: 5000)
        #expect(run.isPersisted)
        #expect(run.commits == 1)

        run.view.freeBytes = 1 << 30
        try run.run(milliseconds: 5000)
        #expect(run.commits == 2)
    }

    @Test("A full disk is reported once, and small commits continue in the reserve")
    func fullDisk() throws {
        var run = try StoreRun()
        run.view.freeBytes = 6 << 20
        for _ in 0..<4 { try run.apply(run.fixture.put(bytes: 200 << 10)) }

        run.turn.hasten()
        try run.run(milliseconds: 5000)
        #expect(run.turn.isFull)
        #expect(run.isPersisted)
        #expect(run.commits >= 3)
        #expect(run.turn.notes.count == 1)
    }

    @Test("Below the reserve for removals only removals are committed")
    func lastReserve() throws {
        var run = try StoreRun()
        for _ in 0..<3 { try run.apply(run.fixture.put()) }
        run.turn.hasten()
        try run.run(milliseconds: 1)

        run.view.freeBytes = 1 << 20
        try run.apply(run.fixture.put())
        try run.run(milliseconds: 5000)
        #expect(run.turn.isFull)
        #expect(!run.isPersisted)

        try run.apply(run.fixture.entry(.compact(4)))
        try run.run(milliseconds: 5000)
        #expect(run.isPersisted)
    }

    @Test("New room on the disk is noticed even if no commit is waiting")
    func room() throws {
        var run = try StoreRun()
        run.view.freeBytes = 6 << 20
        try run.apply(run.fixture.put())
        try run.run(milliseconds: 3000)
        #expect(run.turn.isFull)
        #expect(run.isPersisted)

        run.view.freeBytes = 1 << 30
        try run.run(milliseconds: 1000)
        #expect(!run.turn.isFull)
        #expect(run.turn.notes.last == .diskHasRoom)
    }

    @Test("A commit that fails because the disk is full is repeated, and no data is lost")
    func failedCommit() throws {
        var run = try StoreRun()
        try run.apply(run.fixture.put(bytes: 5000))
        run.fixture.backend.setCapacity(bytes: 1000)
        try run.run(milliseconds: 3000)
        #expect(run.turn.isFull)
        #expect(run.fixture.writer.hasUnfinished)

        run.fixture.backend.setCapacity(bytes: .max)
        try run.run(milliseconds: 3000)
        #expect(!run.turn.isFull)
        #expect(run.isPersisted)
        #expect(run.fixture.backend.sizes.inUseBytes > 5000)
    }

    @Test("A call for disk space starts after all earlier changes are persisted")
    func returningSpace() throws {
        var run = try StoreRun()
        try run.apply(run.fixture.put())
        #expect(run.turn.takesCallers)

        run.turn.startReturningSpace(now: run.now)
        #expect(!run.turn.takesCallers)

        try run.run(milliseconds: 50)
        #expect(run.isPersisted)
        #expect(run.returned == [.done])
        #expect(run.turn.takesCallers)
        #expect(run.turn.notes == [.returnedSpace(bytes: 0)])
    }
}
