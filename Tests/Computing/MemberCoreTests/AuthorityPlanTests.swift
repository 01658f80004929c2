import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Tests what a starting member does about its key, its certificates and the cluster's CA.
@Suite struct AuthorityPlanTests {
    private static func cluster(_ count: UInt64) -> Membership {
        let members = (1...count).map { number in
            var member = ClusterMember(id: MemberID(number), name: "m\(number)", peerURLs: ["p\(number)"])
            member.key = [UInt8(number)]
            return member
        }
        return Membership(clusterID: 0, memberID: MemberID(1), members: members)
    }

    private static func cause(_ change: (inout AuthorityFacts) -> Void) -> StartRefusal.Cause? {
        var facts = AuthorityFacts()
        facts.name = "m1"
        change(&facts)
        return if case .refuse(let refusal) = StartPlan.next(facts) { refusal.cause } else { nil }
    }

    private static var allFindings: [AuthorityFacts] {
        var all = [AuthorityFacts()]
        func vary<Value>(_ path: WritableKeyPath<AuthorityFacts, Value>, _ values: [Value]) {
            all = all.flatMap { facts in
                values.map { value in
                    var varied = facts
                    varied[keyPath: path] = value
                    return varied
                }
            }
        }

        vary(\.token, AuthorityFacts.Token.allCases)
        vary(\.content, AuthorityFacts.Content.allCases)
        vary(\.peers, AuthorityFacts.Peers.allCases)
        vary(\.administratorDirectory, AuthorityFacts.AdministratorDirectory.allCases)
        vary(\.keyFault, [nil, "damaged"])
        vary(\.answer, [.notAsked, .admitted, .refused("no"), .unanswered("silence")])
        vary(\.certificates, [.unchecked, .usable, .lost(file: "peer.crt")])
        for path in [\AuthorityFacts.hasCertificate, \.hasAuthorityKey, \.isAddressCertified] {
            vary(path, [false, true])
        }
        return all
    }

    @Test("No step replaces a key that others know, or hides a cluster behind a new CA")
    func allCombinations() {
        let unsafe = Self.allFindings.filter { facts in
            switch StartPlan.next(facts) {
            case .makeKey: facts.keyFault == nil || facts.hasCertificate && facts.peers != .none
            case .makeAuthority:
                facts.isEnrolled || facts.token != .absent || facts.administratorDirectory == .foreign
                    || facts.content == .nothing && facts.administratorDirectory == .own
            case .showToken(let isPatient):
                facts.token != .given || facts.answer != .notAsked
                    || isPatient && (facts.hasAuthorityKey || facts.content != .nothing)
            case .proceed:
                facts.keyFault != nil || facts.certificates != .usable || facts.token == .ofOtherAuthority
                    || facts.content == .nothing && facts.peers == .unreadable
            case .renewCertificates, .refuse: false
            }
        }

        #expect(Array(unsafe.prefix(3)) == [])
    }

    @Test func aMemberWithItsFilesStartsWhateverElseIsWrong() {
        let sound = Self.allFindings.filter {
            $0.content == .martlet && $0.keyFault == nil && $0.hasAuthorityKey && $0.certificates == .usable
                && $0.token != .ofOtherAuthority
        }
        #expect(!sound.isEmpty)
        #expect(sound.allSatisfy { StartPlan.next($0) == .proceed })
    }

    @Test func aLostFolderIsNotTakenForAnotherMembersDisk() {
        func cause(_ token: AuthorityFacts.Token, members: UInt64, name: String = "m1") -> StartRefusal.Cause? {
            Self.cause { facts in
                facts.token = token
                facts.content = .martlet
                facts.stored = Self.cluster(members)
                facts.name = name
            }
        }

        #expect(cause(.given, members: 2) == .lostKey)
        #expect(cause(.absent, members: 2) == .lostKey)
        #expect(cause(.given, members: 1) == .lostAuthority)
        #expect(cause(.absent, members: 1) == nil)
        #expect(cause(.given, members: 2, name: "m3") == .joinOnData)
    }
}
