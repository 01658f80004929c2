import Testing

@testable import MartletHostPlans

/// Commands on a host that has moved or was copied, and commands that can cost the others their majority.
@Suite struct OtherHostsTests {
    private static let member = ModelHost.member(beside: [ModelHost.partner, ModelHost.third])
    /// The router has given this host another address, or the disk is in another machine.
    private static let elsewhere = member.changed { $0.found.addresses = ["10.0.0.9"] }
    private static let copy = elsewhere.changed {
        $0.found.hostName = "pi9"
        $0.found.store?.isCopy = true
        $0.found.store?.contents = nil
    }
    private static let lost = elsewhere.changed {
        $0.found.store?.hasQuorum = false
        $0.found.store?.contents = nil
    }

    private func words(_ lines: [Line]?) -> String { (lines ?? []).map(\.description).joined(separator: "\n") }

    private func removesMember(_ plan: HostPlan) -> Bool {
        plan.steps.contains { if case .removeMember = $0 { true } else { false } }
    }

    @Test func leaveOnACopyClearsOnlyTheCopy() throws {
        let plan = try HostPlan.leave(on: Self.copy.found)
        #expect(!removesMember(plan))
        #expect(plan.steps.contains(.moveAsideStore))
        #expect(plan.question != nil)
        #expect(removesMember(try .leave(on: Self.member.found)))

        // The original may only be switched off.
        #expect(throws: PlanRefusal.self) { try HostPlan.leave(on: Self.elsewhere.found) }
    }

    @Test func aCopyJoinsUnderItsOwnNameAndAddress() throws {
        var invitation = ModelHost.invitation
        invitation.names.append("pi1")
        invitation.peerURLs.append("https://10.0.0.1:2380")

        let plan = try HostPlan.join(invitation, SetupRequest(), on: Self.copy.found)
        #expect(plan.steps.first == .tryJoin(token: invitation.token, name: "pi9", peerURL: "https://10.0.0.9:2380"))

        #expect(throws: PlanRefusal.self) { try HostPlan.join(invitation, SetupRequest(), on: Self.member.found) }
        let refusal = #expect(throws: PlanRefusal.self) { try HostPlan.setup(SetupRequest(), on: Self.copy.found) }
        #expect(refusal?.description.contains("is a copy of pi1") == true)
    }

    @Test func aCopyOfASingleServerJoinsUnderItsOwnName() throws {
        var invitation = ModelHost.invitation
        invitation.names = ["pi1"]
        let copy = ModelHost.single.changed {
            $0.found.hostName = "pi9"
            $0.found.addresses = ["10.0.0.9"]
            $0.found.responding = [ModelHost.partner.peerURL]
        }

        let plan = try HostPlan.join(invitation, SetupRequest(), on: copy.found)
        #expect(plan.steps.first == .tryJoin(token: invitation.token, name: "pi9", peerURL: "https://10.0.0.9:2380"))
    }

    @Test func inviteAsksBeforeItReplacesAHostThatAnswers() throws {
        func question(_ host: ModelHost) throws -> String? {
            try HostPlan.invite(replacing: "pi2", address: nil, seconds: 60, on: host.found).question
        }

        #expect(try question(Self.member) == "Replace pi2 anyway?")
        #expect(try question(Self.member.changed { $0.found.responding = [ModelHost.third.peerURL] }) == nil)
    }

    @Test func restoreShowsItsPlanAndTheSilentMembersFirst() throws {
        var backup = BackupFacts()
        backup.location = HostPath.localBackups
        let one = Self.member.changed { $0.found.responding = [ModelHost.partner.peerURL] }

        let refusal = #expect(throws: PlanRefusal.self) {
            try HostPlan.restore(RestoreRequest(), from: backup, on: one.found)
        }
        let summary = words(refusal?.summary)
        #expect(summary.contains("given up"))
        #expect(summary.contains("silent   pi3."))

        let none = Self.member.changed { $0.found.responding = [] }
        let plan = try HostPlan.restore(RestoreRequest(), from: backup, on: none.found)
        #expect(words(plan.summary).contains("until they reach this host"))

        let claim = Step.claimRestore(against: [ModelHost.partner.peerURL, ModelHost.third.peerURL])
        #expect(plan.steps.drop { $0 != .stop(.martlet) }.contains(claim))

        #expect(
            !words(try HostPlan.restore(RestoreRequest(), from: backup, on: ModelHost.single.found).summary).contains(
                "silent"))
    }

    @Test func aHostThatHasMovedWithAllOthersLooksForThem() throws {
        func setup(_ host: ModelHost, moved: [String] = []) throws(PlanRefusal) -> HostPlan {
            var request = SetupRequest()
            request.movedMembers = moved
            return try .setup(request, on: host.found)
        }
        func looks(_ plan: HostPlan) -> Bool {
            plan.steps.contains { if case .findMembers = $0 { true } else { false } }
        }

        let plan = try setup(Self.lost, moved: ["pi2=10.0.0.8", "pi3=pi3.lan"])
        #expect(looks(plan))
        #expect(!plan.steps.contains(.stop(.k3s)))

        var host = Self.lost
        try host.run(Array(plan.steps.dropLast()))
        #expect(host.found.state.progress == .idle)
        #expect(host.found.lostAddress == nil)
        #expect(host.found.settings[Settings.movedMembers] == "pi2=https://10.0.0.8:2380,pi3=https://pi3.lan:2380")

        #expect(looks(try setup(Self.lost)))
        #expect(!looks(try setup(Self.elsewhere)))
        #expect(!looks(try setup(Self.lost.changed { $0.found.addresses = ["10.0.0.1"] })))

        for wrong in ["pi2", "pi2=ADDRESS", "pi2=10.0.0.8:2380", "pi1=10.0.0.8"] {
            #expect(throws: PlanRefusal.self) { try setup(Self.lost, moved: [wrong]) }
        }
        #expect(throws: PlanRefusal.self) { try setup(.single, moved: ["pi2=10.0.0.8"]) }
    }
}
