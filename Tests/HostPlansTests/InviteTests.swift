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
}
