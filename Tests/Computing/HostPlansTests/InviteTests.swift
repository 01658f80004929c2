import Testing

@testable import MartletHostPlans

/// What `invite` and `join` check before a cluster grows, and what they leave for later.
@Suite struct InviteTests {
    private func invite(_ host: ModelHost, replacing name: String? = nil) throws(PlanRefusal) -> HostPlan {
        try .invite(replacing: name, address: nil, seconds: 60, on: host.found)
    }

    @Test func untriedBackupsStayMarkedEvenAfterAnInterruption() throws {
        let start = ModelHost.single.changed { $0.apply(.mark(.trying)) }
        let steps = try invite(start).steps

        for count in 0...steps.count {
            var host = start
            try host.run(steps, limit: count)
            try host.run(try invite(host).steps)
            #expect(host.found.state.progress == .untried, "after \(count) steps")
            #expect(host.after { try .setup(SetupRequest(), on: $0) }.found.state.progress == .idle)
        }
    }

    @Test(
        "a cluster grows only with elections",
        arguments: [
            (["leader-elect=false"], true), (["--leader-elect=0"], true), (["leader-elect"], false),
            (["leader-elect=false", "leader-elect=true"], false), (["leader-elect-retry-period=2s"], false),
        ])
    func elections(arguments: [String], isRefused: Bool) {
        func configured(_ host: ModelHost) -> ModelHost {
            host.changed {
                for argument in arguments { $0.set("kube-scheduler-arg", argument, in: K3sFacts.unitOrigin) }
            }
        }

        #expect(((try? invite(configured(.single))) == nil) == isRefused)

        let joiner = configured(PlanTableTests.invited).found
        #expect(((try? HostPlan.join(ModelHost.invitation, SetupRequest(), on: joiner)) == nil) == isRefused)

        #expect((try? invite(configured(.single).changed { $0.set("disable-scheduler", "true") })) != nil)
        #expect((try? invite(configured(PlanTableTests.oneOfTwo), replacing: "pi2")) != nil)
    }

    @Test func aNameWinsUnlessAnotherMemberHasThatID() {
        let named = StoreFacts.Member(id: 7, name: "db2", peerURL: "https://10.0.0.7:2380")
        let numbered = StoreFacts.Member(id: 0xdb2, name: "pi8", peerURL: "https://10.0.0.8:2380")

        #expect([ModelHost.partner, named].matching("db2") == [named])
        #expect([named, numbered].matching("db2") == [numbered])
        #expect([named, numbered].matching("db3") == [])
    }
}
