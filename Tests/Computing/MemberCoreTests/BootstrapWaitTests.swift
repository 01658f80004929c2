import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// The start of an empty member with `--bootstrap-needs-all`.
@Suite struct BootstrapWaitTests {
    private let proposed = Membership(
        clusterID: 1, memberID: MemberID(1),
        members: [1, 2, 3].map { ClusterMember(id: MemberID($0), name: "m\($0)", peerURLs: ["p\($0)"], clientURLs: []) }
    )

    private func peer(_ change: (inout Membership) -> Void) -> Membership {
        var peer = proposed
        change(&peer)
        return peer
    }

    private func step(after responses: [Membership], needsAll: Bool = true) -> StartStep {
        var facts = StartFacts()
        facts.layout = .ours
        facts.disk = StartFacts.Disk()
        facts.flags.needsAllPeers = needsAll
        facts.peers.proposed = proposed
        facts.peers.named = StartFacts.Responses(responses)
        facts.peers.named.isComplete = responses.count == 2
        return StartPlan.next(facts)
    }

    @Test func anEmptyMajorityWaitsForTheLastMember() {
        let empty = peer { $0.hasData = false }

        #expect(step(after: [empty]) == .ask(.namedPeers))
        #expect(step(after: [empty, empty]) == .found(proposed))
        #expect(step(after: [empty], needsAll: false) == .found(proposed))
    }

    @Test func aLateMemberFollowsTheLeaderOfItsCluster() {
        #expect(step(after: [peer { $0.hasLeader = true }]) == .found(proposed))
    }

    @Test func anyOtherDataPreventsABootstrap() {
        let withoutLeader = proposed
        let restored = peer { $0.clusterID = 2 }
        let withoutThisMember = peer { $0.memberID = .none }

        #expect(step(after: [withoutLeader]) == .join(withoutLeader, recovers: true))
        #expect(step(after: [restored]) == .join(restored, recovers: true))
        #expect(step(after: [withoutThisMember]) == .refuse(StartRefusal(.notListed, member: nil)))
    }

    @Test func aPodWithTheOnlyCopyIsToldToKeepItsClaim() {
        var remedies = Remedies(dataDirectory: "/data")
        remedies.name = "store-2"
        remedies.namespace = "a"

        #expect(remedies.text(.keepOrRebuild(nil)).hasPrefix("Keep the claim data-store-2"))
        #expect(remedies.text(.rebuild(nil)).hasSuffix("`kubectl -n a delete pvc/data-store-2 pod/store-2`"))
    }
}
