import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// What the invariants leave open: which of the two stops, and why.
@Suite struct MeetingTests {
    private static let alone = Past(.founded, hasTokens: true)

    private static func meeting(
        _ own: Past, _ other: Past, on position: Int,
        change: (inout MemberIntroduction, inout MemberIntroduction) -> Void = { _, _ in }
    ) -> Meeting {
        let member = other.cluster.members[position]
        var mine = RunningMember(own, own.cluster.members[0], process: 1).standing
        var theirs = RunningMember(other, member, process: 2).standing
        change(&mine, &theirs)

        let expected = theirs.cluster.others.first { $0.peerURLs == ["a"] }?.id ?? .none
        return Meeting.between(mine, and: theirs, .dialled(member.name, key: member.key, expected: expected))
    }

    @Test func anOldImageGivesWayUnlessItWasForced() {
        let image = Self.alone
        let grown = Self.alone.grown.grown

        #expect(Self.meeting(image, grown, on: 1) == .givesWay(.outgrown))
        #expect(Self.meeting(image, image.grown, on: 1) { $1.cluster.hasLeader = false } == .givesWay(.outgrown))
        #expect(Self.meeting(image.forced(on: image.cluster.members[0]), grown, on: 1) == .split(.sibling))

        // A member that has not applied its log yet only seems to be alone.
        let beforeReplay = Self.meeting(image, grown, on: 1) { own, _ in
            own.isAlone = false
            own.origin = nil
        }
        #expect(beforeReplay == .split(.descendant))
    }

    @Test func aRestoreStopsTheOthersOnlyFromAMembersDiskAndAddress() {
        let three = Self.alone.grown.grown
        func meeting(_ kind: Past.Restore) -> Meeting {
            Self.meeting(three, three.restored(on: three.cluster.members[2], kind), on: 0)
        }

        #expect(meeting(.inPlace) == .givesWay(.superseded))
        for kind in [Past.Restore.rehearsed, .onNewDisk, .elsewhere] { #expect(meeting(kind) == .split(.descendant)) }
    }

    @Test func aServingFounderIsDisplacedOnlyOnEvidence() {
        let old = Past(.founded, hasTokens: false, family: " before").grown.grown
        func isDisplaced(_ change: (inout MemberIntroduction, inout MemberIntroduction) -> Void) -> Bool {
            let meeting = Self.meeting(Past(.founded, hasTokens: false), old, on: 1, change: change)
            return if case .givesWay(.displaced) = meeting { true } else { false }
        }

        #expect(isDisplaced { $1.cluster.hasLeader = false })
        #expect(isDisplaced { $1.cluster.clusterID = 2 })

        #expect(!isDisplaced { ($1.cluster.clusterID, $1.cluster.hasLeader) = (2, false) })
        #expect(!isDisplaced { $1.cluster.members[0].name = "another" })
        #expect(!isDisplaced { $1.cluster.hasData = false })
        #expect(!isDisplaced { own, _ in own.origin = Origin(peerURLs: ["elsewhere"]) })
        #expect(!isDisplaced { own, _ in own.origin = nil })
        #expect(!isDisplaced { own, _ in own.removed = [MemberID(9)] })
    }

    @Test func aCallerWithoutACertificateMustKnowAHistory() {
        let own = RunningMember(Self.alone, Self.alone.cluster.members[0], process: 1).standing
        let again = Past(.founded, hasTokens: true, family: " again")
        let other = RunningMember(again, again.cluster.members[0], process: 2).standing

        #expect(Meeting.between(own, and: other, .anonymous) == .strangers)
        #expect(Meeting.between(own, and: other, .called) == .split(.sibling))
    }
}
