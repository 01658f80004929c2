import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Checks the pacing and the memory of the turn. The simulator checks that its rules protect writes.
@Suite struct IdentityTurnTests {
    private static let second: UInt64 = 1_000_000_000

    private let own = process(of: 1)
    private let peer = MemberID(2)
    private var turn = IdentityTurn()

    init() { restart() }

    private static func process(of member: UInt64, urls: [String] = ["p1", "p2", "p3"]) -> MemberIntroduction {
        let members = urls.enumerated().map { ClusterMember(id: MemberID(UInt64($0 + 1)), name: "", peerURLs: [$1]) }
        var process = MemberIntroduction(Membership(clusterID: 1, memberID: MemberID(member), members: members))
        process.process = member
        process.history = 1
        process.index = LogIndex(5)
        return process
    }

    private mutating func restart(loggedURLs: [String] = ["p1", "p2", "p3"]) {
        var facts = StartFacts()
        facts.disk = StartFacts.Disk()
        facts.disk?.log = .sound
        facts.disk?.stored = Self.process(of: 1, urls: loggedURLs).cluster
        facts.disk?.storedIndex = LogIndex(9)
        turn.begin(IdentityTurn.Options(facts), now: 0)
    }

    /// Returns whether a connection is lent, and the call that the turn makes first.
    private mutating func borrow(atSecond second: UInt64) -> (isLent: Bool, call: IdentityCall?) {
        switch turn.step(.borrower(peer, isRepairing: false), applied: own, now: second * Self.second).first {
        case .lend: (true, nil)
        case .call(let call): (false, call)
        default: (false, nil)
        }
    }

    @Test mutating func aBorrowerIsAskedOnceAtATimeAndAgainAfterABrokenConnection() throws {
        let call = try #require(borrow(atSecond: 0).call)
        #expect(borrow(atSecond: 3).call == nil)

        _ = turn.step(.called(call, .failed), applied: own, now: 3 * Self.second)
        #expect(borrow(atSecond: 3).call == nil)
        #expect(borrow(atSecond: 4).call != nil)

        _ = turn.step(.called(call, .introduction(Self.process(of: 2))), applied: own, now: 4 * Self.second)
        #expect(borrow(atSecond: 4).isLent)

        _ = turn.step(.disconnected(peer), applied: own, now: 5 * Self.second)
        #expect(borrow(atSecond: 5).call != nil)
    }

    @Test mutating func aLeaderIsRememberedAcrossARestart() {
        turn.noteLeader()
        restart()
        #expect(borrow(atSecond: 0).isLent)
    }

    @Test mutating func aRivalIsConfirmedAfterThreeElectionTimeoutsEvenAcrossARestart() {
        var serving = own
        serving.cluster.hasLeader = true
        var restored = Self.process(of: 2)
        restored.cluster.clusterID = 2
        restored.cluster.hasLeader = true
        restored.ancestors = [own.history]

        for second in [0, 2, 3] as [UInt64] {
            #expect(turn.confirmedRivals.isEmpty)
            _ = turn.step(
                .introduction(restored, .called, sourceAddress: nil), applied: serving, now: second * Self.second)
            restart()
        }
        #expect(turn.confirmedRivals.map(\.location) == ["p2"])
    }

    @Test mutating func aLoggedMoveCountsUntilALeaderReplacesIt() {
        restart(loggedURLs: ["p1", "new", "p3"])
        _ = turn.step(.round(linked: [], former: [], lastIndex: LogIndex(9)), applied: own, now: 0)
        #expect(turn.introduction(own).cluster.peerURLs(of: peer) == ["new"])

        _ = turn.step(.round(linked: [], former: [], lastIndex: own.index), applied: own, now: 0)
        #expect(turn.introduction(own) == own)
    }

    @Test mutating func aPairIgnoresALoggedMove() {
        restart(loggedURLs: ["p1", "new"])
        #expect(turn.introduction(own) == own)
    }

    /// Release 0.7 names no index, so only its leader's record counts.
    @Test(arguments: [false, true]) mutating func anEarlierReleaseExposesAnOldDiskOnlyAsLeader(leads: Bool) throws {
        var earlier = Self.process(of: 2, urls: ["new", "p2", "p3"])
        earlier.index = .zero
        if leads { earlier.leader = peer }

        let call = try #require(borrow(atSecond: 0).call)
        _ = turn.step(.called(call, .introduction(earlier)), applied: own, now: 0)
        #expect(borrow(atSecond: 0).isLent == !leads)
    }
}
