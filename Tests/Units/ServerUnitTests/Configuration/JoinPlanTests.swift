import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

@testable import MartletServer

/// Tests the decisions about joins and new addresses, for the voters 1, 2 and 3.
struct JoinPlanTests {
    private static func member(_ id: UInt8, isLearner: Bool = false, at host: UInt8? = nil) -> ClusterMember {
        var member = ClusterMember(
            id: MemberID(UInt64(id)), name: "m\(id)", peerURLs: ["https://h\(host ?? id):2380"], isLearner: isLearner)
        member.key = [id]
        return member
    }

    private static let voters = [member(1), member(2), member(3)]

    /// The plan for the server 9.
    private func plan(
        replacing: UInt64 = 0, at host: UInt8 = 9, learners: [UInt8] = [], down: [UInt64] = []
    ) -> JoinPlan {
        let table = MemberTable(members: Self.voters + learners.map { Self.member($0, isLearner: true) })
        var situation = MembershipChecks.Situation(table: table, leader: MemberID(1))
        for member in table.members where !down.contains(member.id.rawValue) {
            situation.noteConnection(with: member.id, ageNanoseconds: .max)
        }

        return JoinPlan(
            new: Self.member(9, isLearner: true, at: host), replaced: MemberID(replacing), situation: situation)
    }

    private func waits(_ plan: JoinPlan) -> Bool { if case .wait = plan.next() { true } else { false } }
    private func refuses(_ plan: JoinPlan) -> Bool { if case .refuse = plan.next() { true } else { false } }

    @Test("a store-only member needs two servers, and a machine of its own")
    func storeOnly() {
        func plan(servers: Int, hasThird: Bool = false, replacing: UInt64 = 0, at url: String, asServer: Bool = false)
            -> JoinPlan
        {
            var third = Self.member(3)
            var new = Self.member(9, isLearner: true)
            third.role = .storeOnlyHost
            new.role = asServer ? .server : .storeOnlyContainer
            new.peerURLs = [url]

            let table = MemberTable(members: Self.voters.prefix(servers) + (hasThird ? [third] : []))
            var situation = MembershipChecks.Situation(table: table, leader: MemberID(1))
            for member in table.members { situation.noteConnection(with: member.id, ageNanoseconds: .max) }
            return JoinPlan(new: new, replaced: MemberID(replacing), situation: situation)
        }

        #expect(plan(servers: 2, at: "https://h9:2380").next() == .add)
        #expect(refuses(plan(servers: 1, at: "https://h9:2380")))
        #expect(refuses(plan(servers: 2, at: "https://h1:12380")))
        #expect(refuses(plan(servers: 2, at: "https://localhost:2380")))

        #expect(refuses(plan(servers: 2, hasThird: true, at: "https://h9:2380")))
        #expect(plan(servers: 2, hasThird: true, replacing: 3, at: "https://h9:2380").next() == .add)
        #expect(refuses(plan(servers: 2, hasThird: true, at: "https://h3:12380", asServer: true)))
        #expect(plan(servers: 2, hasThird: true, at: "https://h9:2380", asServer: true).next() == .add)
    }

    @Test("a server that waits for a dead voter is told its name")
    func deadVoter() {
        var blocked = plan(down: [3])
        blocked.longSilent = [MemberID(3)]

        #expect(waits(blocked))
        #expect("\(blocked.next())".contains("(m3) does not respond"))
        #expect(plan().next() == .add)
    }

    @Test("a predecessor that runs is not removed at the join")
    func runningPredecessor() {
        #expect(plan(replacing: 3).next() == .add)
        #expect(waits(plan(replacing: 3, at: 3)))

        var earlier = plan(replacing: 3)
        earlier.removesPredecessor = false
        #expect(earlier.next() == .remove(MemberID(3)))
    }

    @Test("a predecessor that is down is removed only if its successor can be added")
    func deadPredecessor() {
        #expect(plan(replacing: 3, at: 3, down: [3]).next() == .remove(MemberID(3)))
        #expect(waits(plan(replacing: 3, down: [2, 3])))
        #expect(waits(plan(replacing: 3, learners: [4], down: [3])))
        #expect(refuses(plan(replacing: 3, at: 2, down: [3])))
    }

    @Test("a learner gives way only if it was abandoned")
    func abandonedLearner() {
        #expect(waits(plan(learners: [4])))
        #expect(refuses(plan(at: 4, learners: [4])))
        #expect(plan(at: 4, learners: [4], down: [4]).next() == .remove(MemberID(4)))

        var silent = plan(learners: [4], down: [4])
        #expect(waits(silent))

        silent.longSilent = [MemberID(4)]
        #expect(silent.next() == .remove(MemberID(4)))

        silent.expiry = "the token has expired"
        #expect(refuses(silent))
    }

    @Test("a learner may repeat its join, also at another address")
    func repeatedJoin() {
        #expect(plan(learners: [9]).next() == .admit)

        var moved = plan(at: 8, learners: [9])
        #expect(moved.next() == .updateURLs)

        moved.expiry = "the token has expired"
        #expect(refuses(moved))
    }

    @Test("an address is recorded only if the others dial it, and the old one is dead")
    func addressChange() {
        let change = AddressChange(recorded: ["https://old:1"], given: ["https://new:1"])
        func records(_ failures: [String]...) -> Bool {
            let answers = zip(Self.voters.dropFirst(), failures).map { (member: $0, failures: $1) }
            return change.verdict(answers, own: MemberID(1), MemberTable(members: Self.voters)) == .record
        }

        #expect(records(["refused", ""]))
        #expect(records(["refused", ""], ["refused", ""]))
        #expect(!records())
        #expect(!records([""]))
        #expect(!records(["refused", ""], ["", ""]))
        #expect(!records(["refused", ""], ["refused", "timed out"]))
    }

    @Test("only a host that has another member's address looks for the members at all addresses")
    func guessedAddresses() {
        var configuration = ServerConfiguration()
        configuration.pki = MemberPKI(dataDirectory: "/nowhere")
        // No machine has an address that is reserved for examples.
        let here = "https://127.0.0.1:2380"
        let first = "https://203.0.113.1:2380"
        let second = "https://203.0.113.2:2380"

        func guesses(_ urls: String...) -> [String] {
            let members = zip(Self.voters, urls).map { ClusterMember(id: $0.id, name: $0.name, peerURLs: [$1]) }
            return configuration.guessedPeerURLs(own: MemberID(1), among: members)
        }

        #expect(guesses(first, here, second) == [first, second])
        #expect(guesses(here, first, second).isEmpty)
        #expect(guesses(first, second).isEmpty)
    }
}
