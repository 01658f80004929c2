import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Testing

/// Tests how a member compares its state hashes with those of a peer.
@Suite struct StateComparisonTests {
    private let fixture: TurnFixture
    private let other = MemberID(2)

    init() throws {
        fixture = try TurnFixture()
        for id in [TurnFixture.member, other] {
            let member = ClusterMember(id: id, name: "", peerURLs: ["http://m\(id.rawValue):1"])
            let entry = fixture.change(.add(member, learnersMax: 0))
            _ = try fixture.stateMachine.applyChange(
                index: entry.index, term: entry.term, kind: entry.kind, payload: entry.payload, now: 0)
        }
    }

    private func hear(_ comparison: inout StateComparison, difference: UInt32, isLeader: Bool = true) -> [MemberID] {
        let marks = fixture.stateMachine.hashes.marks.map { mark in
            StateHashMark(index: mark.index, hash: mark.hash ^ difference)
        }
        let findings = comparison.hear(
            StateHashMark.encode(marks), from: other, at: fixture.stateMachine, isLeader: isLeader, now: 0)
        #expect(findings.alarms.map(\.alarm) == findings.accused.map { Alarm(member: $0.member, kind: .corrupt) })
        return findings.accused.map(\.member)
    }

    @Test("Only a leader raises an alarm, and only for members whose state differs")
    func accusation() {
        var comparison = StateComparison()
        #expect(hear(&comparison, difference: 0) == [])
        #expect(hear(&comparison, difference: 1, isLeader: false) == [])
        #expect(hear(&comparison, difference: 1) == [other, TurnFixture.member])
    }

    @Test("A difference is found even if the peer's marks are out of order")
    func unorderedMarks() throws {
        let own = try #require(fixture.stateMachine.hashes.marks.last)
        let marks = [StateHashMark(index: LogIndex(1000), hash: 0), StateHashMark(index: own.index, hash: ~own.hash)]
        var comparison = StateComparison()

        let findings = comparison.hear(
            StateHashMark.encode(marks), from: other, at: fixture.stateMachine, isLeader: true, now: 0)

        #expect(findings.accused.map(\.member) == [other, TurnFixture.member])
    }

    @Test("Marks can be decoded, and other bytes are rejected")
    func codec() {
        let marks = (1...3).map { StateHashMark(index: LogIndex($0), hash: UInt32($0) << 30) }
        #expect(StateHashMark.decode(StateHashMark.encode(marks)) == marks)
        #expect(StateHashMark.decode("thirteen char") == nil)
        #expect(StateHashMark.decode(Bytes([UInt8](repeating: 0, count: 12 * 65))) == nil)
    }
}
