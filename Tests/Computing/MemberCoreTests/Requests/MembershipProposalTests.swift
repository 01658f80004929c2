import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Testing

/// Tests how the leader handles a membership change. `MembershipChecksTests` tests the rules.
@Suite struct MembershipProposalTests {
    private enum Step: Equatable {
        case propose(MemberTable.Change)
        case checkAgain
        case refuse(RequestError)
    }

    private static let leader = MemberID(1)
    private static let addresses = MembershipProposal.Addresses(
        normalize: { $0.hasPrefix("http://") ? $0 : nil }, makeIdentity: { _ in MemberID(9) })

    private static func member(_ id: UInt64, isLearner: Bool = false) -> ClusterMember {
        ClusterMember(id: MemberID(id), name: "m\(id)", peerURLs: ["http://m\(id)"], isLearner: isLearner)
    }

    private static func situation(match: UInt64 = 100) -> MembershipChecks.Situation {
        var situation = MembershipChecks.Situation(
            table: MemberTable(members: [member(1), member(2), member(3, isLearner: true)]), leader: leader)
        situation.match = [leader: LogIndex(100), MemberID(3): LogIndex(match)]
        situation.connected = [leader, MemberID(2), MemberID(3)]
        situation.active = situation.connected
        return situation
    }

    private static func proposal(_ request: LeaderRequest, id: UInt64 = 0, _ urls: [String] = []) -> MembershipProposal
    {
        MembershipProposal(request, MemberRequest(id: id, peerURLs: urls), addresses: addresses)
    }

    /// Takes the next step, in a form that an assertion can compare and show.
    private func next(
        _ proposal: inout MembershipProposal, isLeader: Bool = true, _ situation: MembershipChecks.Situation
    ) -> Step {
        switch proposal.next(isLeader: isLeader, situation) {
        case .propose(let change): .propose(change)
        case .checkAgain: .checkAgain
        case .refuse(let error): .refuse(error)
        }
    }

    /// The leader checks a learner that is behind a second time, because its progress is only published with the
    /// heartbeats.
    @Test func looksTwiceAtALearner() {
        var proposal = Self.proposal(.memberPromote, id: 3)
        #expect(next(&proposal, Self.situation(match: 50)) == .checkAgain)

        var other = proposal
        #expect(next(&proposal, Self.situation()) == .propose(.promote(MemberID(3))))
        #expect(next(&other, Self.situation(match: 50)) == .refuse(.membership(.learnerNotReady)))
    }

    @Test func withoutALeaderOnlyUnstartedMembersAreAReason() {
        let unstarted = ClusterMember(id: MemberID(2), name: "", peerURLs: ["http://m2"], isLearner: false)
        let situation = MembershipChecks.Situation(
            table: MemberTable(members: [Self.member(1), unstarted]), leader: Self.leader)

        let refusal = Self.proposal(.memberAdd, ["http://new"]).refusalWithoutLeader(situation)
        #expect(refusal == RequestError.membership(.notEnoughStarted))
        #expect(Self.proposal(.memberRemove, id: 77).refusalWithoutLeader(situation) == nil)
    }

    /// Three voters and a learner, all connected and caught up.
    private static func three(absent: [UInt64], isStrict: Bool = true) -> MembershipChecks.Situation {
        let members = [member(1), member(2), member(3), member(4, isLearner: true)]
        var situation = MembershipChecks.Situation(
            MemberTable(members: members), own: leader, lastIndex: LogIndex(100),
            match: Dictionary(uniqueKeysWithValues: members.map { ($0.id, LogIndex(100)) }))
        situation.isStrict = isStrict
        for member in members { situation.noteConnection(with: member.id, ageNanoseconds: .max) }
        situation.noteAbsent(absent.map { MemberID($0) })
        return situation
    }

    @Test func aMemberThatRecoversOrRepairsIsAbsent() {
        func refusal(_ proposal: MembershipProposal, _ situation: MembershipChecks.Situation) -> RequestError? {
            var proposal = proposal
            while true {
                switch proposal.next(isLeader: true, situation) {
                case .propose: return nil
                case .refuse(let error): return error
                case .checkAgain: continue
                }
            }
        }

        let removal = Self.proposal(.memberRemove, id: 2)
        #expect(refusal(removal, Self.three(absent: [])) == nil)
        #expect(refusal(removal, Self.three(absent: [3])) == .membership(.unhealthy))
        #expect(refusal(removal, Self.three(absent: [2])) == nil)
        #expect(refusal(removal, Self.three(absent: [3], isStrict: false)) == nil)
        #expect(refusal(Self.proposal(.memberAdd, ["http://new"]), Self.three(absent: [3])) == .membership(.unhealthy))
        #expect(refusal(Self.proposal(.memberPromote, id: 4), Self.three(absent: [4])) == .membership(.learnerNotReady))
    }

    @Test func aStalledMemberCountsTowardsNoQuorumAndCanBeRemoved() {
        func allows(_ proposal: MembershipProposal, stalled: UInt64, absent: [UInt64] = []) -> Bool {
            var proposal = proposal
            var situation = Self.three(absent: absent)
            situation.noteStalled([MemberID(stalled)])

            guard case .propose = proposal.next(isLeader: true, situation) else { return false }
            return true
        }

        // Member 1 leads, and member 4 is a learner.
        for stalled: UInt64 in [1, 3] {
            #expect(!allows(Self.proposal(.memberRemove, id: 2), stalled: stalled))
            #expect(!allows(Self.proposal(.memberAdd, ["http://new"]), stalled: stalled))
            #expect(allows(Self.proposal(.memberRemove, id: stalled), stalled: stalled))
            #expect(!allows(Self.proposal(.memberRemove, id: stalled), stalled: stalled, absent: [2]))
        }

        #expect(allows(Self.proposal(.memberRemove, id: 2), stalled: 4))
        #expect(!allows(Self.proposal(.memberPromote, id: 4), stalled: 4))
    }

    @Test func aNewLeaderWaitsToHearWhoRecovers() {
        var proposal = Self.proposal(.memberRemove, id: 2)
        var situation = Self.three(absent: [])
        situation.match[MemberID(3)] = .zero

        #expect(next(&proposal, situation) == .checkAgain)
        #expect(next(&proposal, Self.three(absent: [3])) == .refuse(.membership(.unhealthy)))
    }

    @Test func deposedLeaderRefuses() {
        var proposal = Self.proposal(.memberRemove, id: 3)
        #expect(next(&proposal, isLeader: false, Self.situation()) == .refuse(.notLeader))
    }

    @Test(arguments: [[], ["m4:2380"], ["http://m4", "m5"]]) func refusesBadURLs(_ urls: [String]) {
        var proposal = Self.proposal(.memberUpdate, id: 2, urls)
        #expect(next(&proposal, Self.situation()) == .refuse(.membership(.badURLs)))
    }

    @Test func unknownMemberComesBeforeBadURLs() {
        var proposal = Self.proposal(.memberUpdate, id: 77, ["m4:2380"])
        #expect(next(&proposal, Self.situation()) == .refuse(.membership(.memberNotFound)))
    }
}
