import MartletFakes
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Testing

/// Tests the apply owner's decisions: what it publishes, whom it wakes, and which alarms it proposes.
@Suite struct ApplyTurnTests {
    private static let second: UInt64 = 1_000_000_000

    private let fixture: TurnFixture
    private var turn: ApplyTurn
    private var actions = ApplyActions()
    private var view = ApplyInputs()

    init() throws {
        fixture = try TurnFixture()
        turn = ApplyTurn(stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: -1))
    }

    private mutating func step(_ items: ApplyItem...) throws {
        try turn.step(items, now: 0, view: view, into: &actions)
    }

    @Test("A damaged record in the middle of a transaction is an error with its reason, and no trap")
    mutating func damageInATransaction() throws {
        try step(.entries([fixture.put("a")]))
        try fixture.persistAll()
        #expect(fixture.backend.corrupt(Revision(main: 2), byte: 3))

        // A new store has the record only in the backend.
        let store = try Store.open(backend: fixture.backend, options: Self.unverified)
        let machine = try StateMachine(store: store, lessor: Lessor(), identity: fixture.stateMachine.identity)
        turn = ApplyTurn(stateMachine: machine, quota: SpaceQuota(bytes: -1))

        let writes: [BranchOperation] = [
            .put(PutOperation(key: "b")), .put(PutOperation(key: "a", ignoresValue: true)),
        ]
        do {
            try step(.entries([fixture.entry(.txn(TxnOperation(success: writes)))]))
            Issue.record("the damaged record was not read")
        } catch StoreError.corrupted(let revision, _, _, _) {
            #expect(revision == Revision(main: 2))
        }
    }

    private static var unverified: StoreOptions {
        var options = StoreOptions()
        options.verifiedAtOpeningBytesMax = 0
        return options
    }

    /// One word for each event that the replica gets.
    private var events: [String] {
        actions.replicaEvents.map { event in
            switch event {
            case .changeApplied(let index, _): "change \(index.rawValue)"
            case .founded: "founded"
            case .applied(let index): "applied \(index.rawValue)"
            default: "\(event)"
            }
        }
    }

    @Test("A batch is published as one state, with an answer for each entry")
    mutating func batch() throws {
        try step(.entries([fixture.put(), fixture.put()]), .entries([fixture.put()]))
        #expect(actions.published?.appliedIndex == LogIndex(3))
        #expect(actions.answers.map(\.requestID) == [1, 2, 3])

        try step()
        #expect(actions.published == nil)
        #expect(actions.answers.isEmpty)
        #expect(actions.replicaEvents.isEmpty)
    }

    @Test("A read is released when its index is applied, not before")
    mutating func reads() throws {
        try step(.read(context: 7, index: LogIndex(2)), .entries([fixture.put()]))
        #expect(actions.readable == [])

        try step(.read(context: 8, index: LogIndex(1)))
        #expect(actions.readable == [8])

        try step(.entries([fixture.put()]))
        #expect(actions.readable == [7])
    }

    @Test("The replica learns of a membership change before it learns that the entry is applied")
    mutating func changes() throws {
        let joiner = ClusterMember(id: MemberID(2), name: "", peerURLs: ["http://b:1"])
        try step(.entries([fixture.put(), fixture.change(.add(joiner, learnersMax: 1)), fixture.put()]))
        #expect(events.filter { $0 != "founded" } == ["change 2", "applied 3"])
        #expect(actions.wakesReplica)
        #expect(actions.membershipChanges.count == 1)
    }

    @Test("The replica is woken for many bytes or when it waits, not for every batch")
    mutating func wakeUps() throws {
        try step(.entries([fixture.put()]))
        try step(.entries([fixture.put()]))
        #expect(events == ["applied 2"])
        #expect(!actions.wakesReplica)

        try step(.entries([fixture.put(bytes: 1 << 20)]))
        #expect(actions.wakesReplica)

        try step(.entries([fixture.put()]))
        #expect(!actions.wakesReplica)

        view.isAwaited = true
        try step(.entries([fixture.put()]))
        #expect(actions.wakesReplica)
    }

    @Test("An exceeded quota raises NOSPACE, and room clears it")
    mutating func quota() throws {
        turn = ApplyTurn(stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: 3000))
        try step(.entries([fixture.put("a", bytes: 4000)]))
        let alarm = Alarm(member: TurnFixture.member, kind: .noSpace)
        #expect(turn.maintainStore(now: 0, view: view).alarms == [AlarmProposal(.raise, alarm)])

        try step(.entries([fixture.entry(.alarm(action: 1, member: TurnFixture.member.rawValue, kind: 1))]))
        #expect(actions.published?.hasNoSpaceAlarm == true)
        #expect(actions.published?.hasQuotaAlarm == true)
        #expect(turn.maintainStore(now: 0, view: view).alarms == [])

        // The space of the deleted value is free after the compaction was persisted, so its commit must not wait.
        try step(.entries([fixture.entry(.delete(DeleteOperation(key: "a"))), fixture.entry(.compact(3))]))
        #expect(turn.maintainStore(now: 0, view: view).wantsCommit)

        try fixture.persistAll()
        while turn.maintainStore(now: 0, view: view).hasMore {}
        let later = turn.maintainStore(now: AlarmMonitor.hold, view: view)
        #expect(later.alarms == [AlarmProposal(.clear, alarm)])
        #expect(later.liveBytes < 3000)
    }

    @Test("A follower that passes through compacted history raises no alarm, and admits writes")
    mutating func catchingUp() throws {
        turn = ApplyTurn(
            stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: 3000), sweepPauseNanoseconds: Self.second)
        view.isFollower = true

        // The compaction is in the next batch, and its removals wait for a slow disk.
        try step(.entries((0..<5).map { _ in fixture.put("a", bytes: 1000) }))
        let before = turn.maintainStore(now: 0, view: view)
        try step(.entries([fixture.entry(.compact(6))]))
        for upkeep in [before, turn.maintainStore(now: 60 * Self.second, view: view)] {
            #expect(upkeep.alarms == [])
            #expect(upkeep.liveBytes > 5000)
            #expect(upkeep.countedBytes < 2000)
        }

        try fixture.persistAll()
        let later = (61..<70).map { turn.maintainStore(now: $0 * Self.second, view: view) }
        #expect(later.allSatisfy { $0.alarms == [] })
        #expect(later[8].liveBytes < 2000)
    }

    @Test("A follower raises the alarm for history that stays, and at once for keys that exceed its quota")
    mutating func fullFollower() throws {
        let raise = [AlarmProposal(.raise, Alarm(member: TurnFixture.member, kind: .noSpace))]
        turn = ApplyTurn(stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: 3000))
        view.isFollower = true

        try step(.entries((0..<5).map { _ in fixture.put("a", bytes: 1000) }))
        #expect(turn.maintainStore(now: 0, view: view).alarms == [])
        #expect(turn.maintainStore(now: Self.second, view: view).alarms == raise)

        turn = ApplyTurn(stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: 3000))
        try step(.entries([fixture.put("b", bytes: 4000)]))
        #expect(turn.maintainStore(now: 0, view: view).alarms == raise)
    }

    @Test("A full disk raises an alarm of its own, and room clears it")
    mutating func fullDisk() throws {
        view.isDiskFull = true
        let alarm = Alarm(member: TurnFixture.member, kind: .diskFull)
        #expect(turn.maintainStore(now: 0, view: view).alarms == [AlarmProposal(.raise, alarm)])

        try step(.entries([fixture.entry(.alarm(action: 1, member: TurnFixture.member.rawValue, kind: 100))]))
        #expect(actions.published?.hasDiskAlarm == true)
        #expect(actions.published?.hasNoSpaceAlarm == false)
        #expect(turn.maintainStore(now: Self.second, view: view).alarms == [])

        view.isDiskFull = false
        let cleared = turn.maintainStore(now: Self.second + AlarmMonitor.hold, view: view)
        #expect(cleared.alarms == [AlarmProposal(.clear, alarm)])
    }

    @Test("A compaction removes nothing before its hash exists, which is requested once")
    func hashing() throws {
        let fixture = try TurnFixture(hashesCompactions: true)
        var turn = ApplyTurn(stateMachine: fixture.stateMachine, quota: SpaceQuota(bytes: -1))
        var actions = ApplyActions()
        let entries = [fixture.put(), fixture.put(), fixture.entry(.compact(3))]
        try turn.step([.entries(entries)], now: 0, view: view, into: &actions)
        try fixture.persistAll()

        let versions = fixture.store.numbers().versions
        let asked = (0..<3).map { _ in turn.maintainStore(now: 0, view: view).mustHashCompactions }
        #expect(asked == [true, false, false])

        turn.hashingRefused()
        #expect(turn.maintainStore(now: 0, view: view).mustHashCompactions)
        #expect(fixture.store.numbers().versions == versions)

        try fixture.store.makeReader().hashCompactions()
        try turn.step([.compactionsHashed], now: 0, view: view, into: &actions)
        #expect(turn.maintainStore(now: 0, view: view).sweptRevision == 3)
        #expect(fixture.store.numbers().versions == versions - 1)
    }

    @Test("Admission checks alarms first and then the quota, and always accepts requests that free space")
    func admission() {
        var admission = SpaceAdmission<Int>()
        func judge(_ growth: Int, isFull: Bool = false) -> SpaceAdmission<Int>.Verdict {
            admission.judge(growth, growth: growth, liveBytes: 900, quota: SpaceQuota(bytes: 1000), isFull: isFull)
        }

        #expect(judge(100) == .admitted)
        #expect(judge(1, isFull: true) == .refused)
        #expect(judge(0, isFull: true) == .admitted)
        #expect(judge(101) == .waits(proposesAlarm: true))
        #expect(judge(102) == .waits(proposesAlarm: false))

        let refused = admission.takeWaiting()
        #expect(refused == [101, 102])
        #expect(judge(103) == .waits(proposesAlarm: true))
    }
}
