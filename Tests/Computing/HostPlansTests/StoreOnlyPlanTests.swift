import Testing

@testable import MartletHostPlans

/// The commands in a cluster of two servers and a store-only member.
@Suite struct StoreOnlyPlanTests {
    private static let server: StoreFacts.Member = {
        var member = ModelHost.partner
        member.release = "0.7.0"
        return member
    }()
    private static let nas: StoreFacts.Member = {
        var member = StoreFacts.Member(id: 9, name: "nas", peerURL: "https://10.0.0.9:12380")
        member.isStoreOnly = true
        member.isContainer = true
        return member
    }()
    static let invitation: Invitation = {
        var invitation = Invitation()
        invitation.token = "martlet1.t"
        invitation.id = "abd"
        invitation.expiry = 2000
        invitation.isStoreOnly = true
        invitation.names = [server.name]
        invitation.peerURLs = [server.peerURL]
        return invitation
    }()
    private static let joined = PlanTableTests.invited.after { try HostPlan.join(invitation, SetupRequest(), on: $0) }

    private func invite(beside others: [StoreFacts.Member], replacing name: String? = nil) throws -> HostPlan {
        try .invite(
            replacing: name, address: nil, seconds: 60, isStoreOnly: name == nil,
            on: ModelHost.member(beside: others).found)
    }

    @Test func inviteNeedsTwoServersOfThisRelease() throws {
        let plan = try invite(beside: [Self.server])
        #expect(plan.steps == [.inviteStoreOnly(replacing: nil, seconds: 60)])
        for word in ["all Secrets", "spin down"] { #expect(plan.summary.contains { $0.text.contains(word) }) }

        var old = Self.server
        old.release = "0.6.0"
        for others in [[], [old], [ModelHost.partner], [Self.server, Self.server]] {
            #expect(throws: PlanRefusal.self) { try invite(beside: others) }
        }
    }

    @Test("a new code replaces the present member", arguments: [nil, "nas"])
    func replace(name: String?) throws {
        let plan = try invite(beside: [Self.server, Self.nas], replacing: name)
        #expect(plan.steps == [.inviteStoreOnly(replacing: 9, seconds: 60)])
    }

    @Test func theHostGetsNoSecretAndNothingForK3s() throws {
        #expect(try Invitation(code: Self.invitation.code) == Self.invitation)

        let host = Self.joined.found
        #expect(Set(host.files.keys) == [.record, .settings, .dropIn])
        #expect(host.state.role == .storeOnly)
        #expect(host.settings.shared == Settings())
        #expect(host.settings[Settings.storeOnly] == "10.0.0.1")
        #expect(host.enabled == [.martlet, .doctorTimer])
        #expect(host.state.progress == .idle)

        #expect(!(try HostPlan.setup(SetupRequest(), on: host).steps.contains(.mark(.changing))))
    }

    @Test func itRunsBesideAnAgentAndNotBesideAServer() throws {
        _ = try HostPlan.join(
            Self.invitation, SetupRequest(),
            on: PlanTableTests.invited.changed { $0.found.installed.insert(.k3sAgent) }.found)

        let server = ModelHost.single.changed { $0.found.responding = [Self.server.peerURL] }
        #expect(throws: PlanRefusal.self) { try HostPlan.join(Self.invitation, SetupRequest(), on: server.found) }

        var backups = SetupRequest()
        backups.backupLocation = "/mnt/nas"
        let host = Self.joined.found
        #expect(throws: PlanRefusal.self) { try HostPlan.setup(backups, on: host) }
        #expect(throws: PlanRefusal.self) { try HostPlan.invite(replacing: nil, address: nil, seconds: 60, on: host) }
        #expect(throws: PlanRefusal.self) { try HostPlan.restore(RestoreRequest(), from: BackupFacts(), on: host) }
    }

    @Test(
        "a command that was killed after any step reaches the same end when it is repeated", arguments: [false, true])
    func interruptions(leaves: Bool) throws {
        let start = leaves ? Self.joined : PlanTableTests.invited
        func plan(_ host: HostFacts) throws -> HostPlan {
            try leaves ? .leave(on: host) : .join(Self.invitation, SetupRequest(), on: host)
        }

        let end = start.after(plan).found
        #expect(end.files.isEmpty == leaves)

        for count in try plan(start.found).steps.indices {
            var host = start
            try host.run(try plan(start.found).steps, limit: count)
            host.done = []
            try host.run(try plan(host.found).steps)

            #expect(host.found.files == end.files, "after \(count) steps")
            #expect(host.found.enabled == end.enabled, "after \(count) steps")
        }
    }

    @Test func aHostThatWasStoreOnlyCanJoinAsAServer() {
        let removed = Self.joined.changed {
            $0.found.store?.own = nil
            $0.found.store?.contents = nil
        }

        let host = removed.after { try HostPlan.join(ModelHost.invitation, SetupRequest(), on: $0) }.found
        #expect(host.state.role == .server)
        #expect(host.settings[Settings.storeOnly] == nil)
        #expect(host.isK3sAttached)
    }

    @Test func theSecondLastServerRemovesItFirst() throws {
        let host = ModelHost.member(beside: [Self.server, Self.nas])
        let steps = try HostPlan.leave(on: host.found).steps
        #expect(steps.first == .removeStoreOnly(9, through: ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]))
        #expect(steps.contains(.removeMember(1, through: ["https://10.0.0.2:2379"])))

        // The other server and the store-only member are no cluster to leave behind.
        #expect(throws: PlanRefusal.self) {
            try HostPlan.leave(on: host.changed { $0.found.responding = [Self.nas.peerURL] }.found)
        }

        let third = try HostPlan.leave(on: ModelHost.member(beside: [Self.server, ModelHost.third, Self.nas]).found)
        #expect(!third.steps.contains { if case .removeStoreOnly = $0 { true } else { false } })
    }

    @Test func restoreSaysHowToStopAContainer() {
        var backup = BackupFacts()
        backup.location = HostPath.localBackups

        let refusal = #expect(throws: PlanRefusal.self) {
            try HostPlan.restore(
                RestoreRequest(), from: backup, on: ModelHost.member(beside: [Self.server, Self.nas]).found)
        }

        let stops = "on pi2:\n  systemctl disable --now k3s martlet\nThen run this on nas:\n  docker stop martlet\n"
        #expect(refusal?.description.contains(stops) == true)
    }

    @Test func aThirdServerIsToldToRemoveADeadStoreOnlyMember() throws {
        func invite(responding: [StoreFacts.Member]) throws -> [String] {
            var host = ModelHost.member(beside: [Self.server, Self.nas]).found
            host.responding = Set(responding.map(\.peerURL))
            return try HostPlan.invite(replacing: nil, address: nil, seconds: 60, on: host).summary.map(\.topic)
        }

        let refusal = #expect(throws: PlanRefusal.self) { try invite(responding: [Self.server]) }
        #expect(refusal?.description.hasSuffix("martletctl member remove nas") == true)
        #expect(try invite(responding: [Self.nas]).contains("warning"))
        #expect(try !invite(responding: [Self.server, Self.nas]).contains("warning"))
    }

    @Test func aMovedMemberIsSoughtEvenWithAMajority() throws {
        let host = ModelHost.member(beside: [Self.server, Self.nas])
        var request = SetupRequest()
        request.movedMembers = ["nas=10.0.0.22"]
        var moved = Self.nas
        moved.peerURL = "https://10.0.0.22:12380"

        #expect(try HostPlan.setup(request, on: host.found).steps.last == .awaitMoved(moved))
        let settings = host.after { try .setup(request, on: $0) }.found.settings
        #expect(settings[Settings.movedMembers] == "nas=" + moved.peerURL)

        // The recorded address is checked too, but needs no restart.
        request.movedMembers = ["nas=10.0.0.9"]
        let repeated = try HostPlan.setup(request, on: host.found)
        #expect(repeated.change.isEmpty)
        #expect(repeated.commit.isEmpty)
        #expect(repeated.steps.last == .awaitMoved(Self.nas))
    }

    @Test func theServersJudgeTheExpiryOfItsCode() throws {
        var host = PlanTableTests.invited.found
        host.now = Self.invitation.expiry + 7200
        let first = try HostPlan.join(Self.invitation, SetupRequest(), on: host).steps.first
        #expect(first == .tryJoin(token: Self.invitation.token, name: "pi1", peerURL: "https://10.0.0.1:2380"))

        host.responding = []
        let refusal = #expect(throws: PlanRefusal.self) { try HostPlan.join(Self.invitation, SetupRequest(), on: host) }
        #expect(refusal?.description.contains("has expired") == true)
    }
}
