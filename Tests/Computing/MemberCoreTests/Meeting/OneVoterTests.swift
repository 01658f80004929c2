import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Member 1 of three moves from the URL "old" to "new".
@Suite struct OneVoterTests {
    private let old = process(10, records: ["old"], index: 5)
    private let new = process(11, records: ["new"], index: 9)
    private let peer = process(20, of: 2, records: ["new"], index: 9)

    /// A process of `member`, whose log up to `index` gives member 1 these URLs.
    private static func process(
        _ number: UInt64, of member: UInt64 = 1, records urls: [String], index: UInt64
    ) -> MemberIntroduction {
        let members: [ClusterMember] = [
            ClusterMember(id: MemberID(1), name: "m1", peerURLs: urls),
            ClusterMember(id: MemberID(2), name: "m2", peerURLs: ["p2"]),
            ClusterMember(id: MemberID(3), name: "m3", peerURLs: ["p3"]),
        ]
        let cluster = Membership(clusterID: 1, memberID: MemberID(member), bootstrap: 7, members: members)
        var introduction = MemberIntroduction(cluster)
        introduction.process = number
        introduction.index = LogIndex(index)
        return introduction
    }

    /// Dials in two rounds, as the server does.
    private func survey(
        by own: MemberIntroduction, stored: AddressRecord? = nil, _ network: [String: MemberIntroduction]
    ) -> AddressSurvey {
        var survey = AddressSurvey(own, stored: stored)
        for url in survey.urlsToDial + ["p2", "p3"] { survey.add(network[url], dialledAt: url) }
        for url in survey.urlsToDial { survey.add(network[url], dialledAt: url) }
        return survey
    }

    // MARK: The member's own side

    @Test func theOldMachineGivesWayAndTheNewOneStays() {
        let network = ["old": old, "new": new, "p2": peer]
        #expect(survey(by: old, network).outcome == [.stops, .recovers])
        #expect(survey(by: new, network).outcome == [])
    }

    @Test func theOldMachineOnlyRecoversIfTheNewOneIsDown() {
        #expect(survey(by: old, ["p2": peer]).outcome == [.recovers])
    }

    @Test("whatever each process has applied, only the one away from the newest record gives way")
    func allPositionsInTheLog() {
        let log: [[String]] = [["old"], ["new"], ["new"], ["old", "new"], ["new", "old"], ["old"]]
        func process(_ number: UInt64, of member: UInt64 = 1, at position: Int) -> MemberIntroduction {
            Self.process(number, of: member, records: log[position], index: UInt64(position + 1))
        }

        for atOld in log.indices {
            for atNew in log.indices {
                for atPeer in max(atOld, atNew)..<log.count {
                    let twins = ["old": process(10, at: atOld), "new": process(11, at: atNew)]
                    var network = twins
                    network["p2"] = process(20, of: 2, at: atPeer)

                    let staying = twins.filter { !survey(by: $0.value, network).isAddressTaken }.map(\.key)
                    #expect(staying == [log[atPeer][0]], "\(atOld) \(atNew) \(atPeer)")
                }
            }
        }
    }

    @Test func twinsThatRecordEachOthersAddressDoNotBothGiveWay() {
        let atOld = Self.process(10, records: ["new"], index: 9)
        let atNew = Self.process(11, records: ["old"], index: 5)
        let network = ["old": atOld, "new": atNew]
        #expect(survey(by: atOld, network).outcome == [.stops])
        #expect(survey(by: atNew, network).outcome == [])
    }

    @Test func aPeerThatHasMissedTheMoveIsNotBelieved() {
        let stale = Self.process(20, of: 2, records: ["old"], index: 6)
        #expect(survey(by: new, ["old": old, "p2": stale]).outcome == [])
        #expect(OldMachine(suspecting: new, at: stale) == nil)
    }

    @Test func aMoveInTheUnappliedLogCounts() {
        let stored = AddressRecord(urls: ["new"], index: LogIndex(7))
        #expect(survey(by: old, stored: stored, ["p2": peer]).outcome == [])
    }

    @Test func aMemberThatWasDownDuringItsUpdateDoesNotRecoverAtTheNewAddress() {
        let predatesMove = survey(by: old, ["p2": peer]).predatesMove { $0 == "new" }
        #expect(!predatesMove)
    }

    @Test func anotherMemberAtTheAddressIsNoTwin() {
        #expect(survey(by: new, ["new": peer]).outcome == [])
    }

    @Test func otherClustersAndEmptyMembersAreNotBelieved() {
        var stranger = peer
        stranger.cluster.bootstrap = 8
        var empty = peer
        empty.cluster.hasData = false
        var forced = new
        forced.cluster.members.removeLast(2)

        #expect(survey(by: old, ["old": forced, "new": new, "p2": stranger, "p3": empty]).outcome == [])
    }

    @Test func ofPeersWithoutAnIndexOnlyTheLeaderIsBelieved() {
        var earlier = Self.process(20, of: 2, records: ["new"], index: 0)
        #expect(survey(by: old, ["p2": earlier]).outcome == [])
        #expect(survey(by: old, ["p2": earlier, "new": new]).outcome == [.stops, .recovers])

        earlier.leader = MemberID(2)
        #expect(survey(by: old, ["p2": earlier]).outcome == [.recovers])
    }

    // MARK: The peers' side

    @Test func aPeerRefusesOnlyTheOldMachineAndOnlyUntilTheNextMove() throws {
        let machine = try #require(OldMachine(suspecting: old, at: peer))
        #expect(machine.isProven(by: new))
        #expect(machine.refuses(callerAt: "old", nowRecordedAt: ["new"]))
        #expect(!machine.refuses(callerAt: "new", nowRecordedAt: ["new"]))
        #expect(!machine.refuses(callerAt: "old", nowRecordedAt: ["old"]))
        #expect(OldMachine(suspecting: new, at: peer) == nil)
    }

    @Test func aMemberThatIsLateToApplyItsMoveIsNotShutOut() throws {
        let machine = try #require(OldMachine(suspecting: old, at: peer))
        let caughtUp = Self.process(old.process, records: ["new"], index: 9)
        let restarted = Self.process(12, records: ["old"], index: 5)
        let repairing = Self.process(0, records: ["new"], index: 0)

        for holder in [old, caughtUp, restarted, repairing, peer] {
            #expect(!machine.isProven(by: holder))
        }
    }

    @Test func aCallerWithoutAnIndexIsSuspectedOnlyByAPeerWithALeader() {
        let earlier = Self.process(10, records: ["old"], index: 0)
        var follower = peer
        follower.leader = MemberID(3)
        #expect(OldMachine(suspecting: earlier, at: peer) == nil)
        #expect(OldMachine(suspecting: earlier, at: follower) != nil)
    }
}

extension AddressSurvey {
    fileprivate enum Effect { case stops, recovers }

    fileprivate var outcome: [Effect] {
        var effects: [Effect] = []
        if isAddressTaken { effects.append(.stops) }
        if predatesMove(isLocal: { _ in false }) { effects.append(.recovers) }
        return effects
    }
}
