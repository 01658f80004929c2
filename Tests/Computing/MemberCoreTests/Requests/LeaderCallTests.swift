import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Testing

/// Tests how a member forwards requests that only the leader can serve.
@Suite struct LeaderCallTests {
    private static let own = MemberID(1)

    @Test func asksTheLeaderThatIsKnown() {
        let call = LeaderCall(.leaseRenew, deadline: 100)
        #expect(call.attempt(leader: Self.own, own: Self.own, now: 0) == .answer)
        #expect(call.attempt(leader: MemberID(2), own: Self.own, now: 0) == .ask(MemberID(2)))
        #expect(call.attempt(leader: .none, own: Self.own, now: 0) == .retry)
        #expect(call.attempt(leader: .none, own: Self.own, now: 100) == .fail(.timeout))
    }

    /// A membership change is sent again only if it has certainly had no effect.
    @Test(arguments: [LeaderRequest.memberAdd, .memberRemove, .memberUpdate, .memberPromote])
    func changesAreNotRepeated(_ request: LeaderRequest) {
        let call = LeaderCall(request, deadline: 100)
        #expect(call.next(after: .notSent, now: 0) == .retry)
        #expect(call.next(after: .notLeader, now: 0) == .retry)
        #expect(call.next(after: .connectionLost, now: 0) == .fail(.connectionLost))
        #expect(call.next(after: .refused, now: 0) == .failWithResponse)
        #expect(!call.isObsolete(asked: MemberID(2), leader: MemberID(3)))
    }

    @Test(arguments: [LeaderRequest.leaseRenew, .leaseTimeToLive, .leaseLeases])
    func leaseRequestsGoToTheNextLeader(_ request: LeaderRequest) {
        let call = LeaderCall(request, deadline: 100)
        #expect(call.next(after: .connectionLost, now: 0) == .retry)
        #expect(call.next(after: .connectionLost, now: 100) == .fail(.timeout))
        #expect(call.isObsolete(asked: MemberID(2), leader: MemberID(3)))
        #expect(!call.isObsolete(asked: MemberID(2), leader: MemberID(2)))
    }
}

/// Tests the leader's responses about leases.
@Suite struct LeaseResponsesTests {
    private let lessor = Lessor()
    private let header = ResponseHeader(clusterID: 1, memberID: 2, revision: 3, raftTerm: 4)

    private func begin(_ answers: LeaseResponses, _ ids: [Int64], isCorrupt: Bool = false) throws(RequestError) {
        try answers.begin(
            .leaseRenew, LeaderRequest.pack(ids), isCorrupt: isCorrupt, isAlone: false, now: 2_000_000_000)
    }

    @Test func renewsAfterARead() throws {
        _ = try lessor.grant(id: LeaseID(5), ttlSeconds: 10, now: 0)
        lessor.promote(now: 0, extend: 0)
        let answers = LeaseResponses(lessor: lessor)

        try begin(answers, [5, 6])
        let bytes = try answers.finish(.leaseRenew, LeaderRequest.pack([5, 6]), header: header, now: 3_000_000_000)
        #expect(LeaderRequest.unpack(bytes) == [10, 0])
    }

    /// A leader that was replaced during the read does not know whether the lease still exists.
    @Test func deposedLeaderRefuses() throws {
        _ = try lessor.grant(id: LeaseID(5), ttlSeconds: 10, now: 0)
        lessor.promote(now: 0, extend: 0)
        let answers = LeaseResponses(lessor: lessor)
        try begin(answers, [5])

        lessor.demote()
        #expect(throws: RequestError.notLeader) {
            try answers.finish(.leaseRenew, LeaderRequest.pack([5]), header: header, now: 0)
        }
    }

    @Test func corruptLeaderRefuses() {
        #expect(throws: RequestError.notLeader) {
            try begin(LeaseResponses(lessor: lessor), [5], isCorrupt: true)
        }
    }

    @Test func refusesHalfAnIdentity() {
        #expect(throws: RequestError.malformed) {
            try LeaseResponses(lessor: lessor).begin(
                .leaseRenew, Bytes([1, 2, 3]), isCorrupt: false, isAlone: false, now: 0)
        }
    }

    @Test func tellsTheTimeToLive() throws {
        _ = try lessor.grant(id: LeaseID(5), ttlSeconds: 10, now: 0)
        lessor.promote(now: 0, extend: 0)

        let body = LeaseTimeToLiveRequest(id: 5, keys: true).encoded()
        let bytes = try LeaseResponses(lessor: lessor).finish(
            .leaseTimeToLive, body, header: header, now: 4_000_000_000)
        let answer = LeaseTimeToLiveResponse(header: header, id: 5, timeToLiveSeconds: 6, grantedSeconds: 10, keys: [])
        #expect(bytes == answer.encoded())
    }
}
