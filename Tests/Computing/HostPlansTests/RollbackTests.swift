import Testing

@testable import MartletHostPlans

/// A failure before the point of no return leaves the host as it was.
@Suite struct RollbackTests {
    @Test("a rollback after each step restores the first facts", arguments: PlanTableTests.table + EtcdTests.table)
    func inTheTables(_ situation: Situation, _: PlanTableTests.End) throws {
        expectRollbacks(of: try situation.plan(on: situation.host.found), on: situation.host)
    }

    @Test("the same holds for every command in every state", arguments: StatePairsTests.commands.indices)
    func inEveryState(_ index: Int) {
        for host in StatePairsTests.hosts {
            guard let plan = try? StatePairsTests.plan(of: index, on: host) else { continue }
            expectRollbacks(of: plan, on: host)
        }
    }

    @Test func aFailedLeaveBlocksEtcdAgain() throws {
        let plan = try HostPlan.leave(to: .sqlite, on: EtcdTests.moved.found)
        try #require(plan.change.contains(.unblockEtcd))

        let k3s = EtcdTests.moved.rolledBack(after: plan.change).found.k3s
        #expect(k3s.isEtcdBlocked)
        #expect(k3s.isSQLiteBlocked)
    }

    private func expectRollbacks(of plan: HostPlan, on start: ModelHost) {
        let first = start.found
        let resumesBootstrap = first.state.progress == .bootstrapping && start.stored == nil

        for index in plan.change.indices {
            let host = start.rolledBack(after: plan.change[...index])
            let facts = host.found
            let note: Comment = "after \(plan.steps[index].text(on: first.layout) ?? "a marker") in \(first.state)"

            if resumesBootstrap, host.stored == "empty" {
                // The empty store stays, because this marker stands for a new store whether it exists or not.
                #expect(facts.state.progress == .bootstrapping, note)
            } else {
                #expect(facts.state == first.state, note)
                #expect(host.served == start.served, note)
                #expect(host.stored == start.stored, note)
            }
            #expect(host.etcd == start.etcd, note)
            #expect(facts.enabled == first.enabled, note)
            #expect(facts.running == first.running, note)

            let changedFiles = HostFile.allCases.filter { facts.files[$0] != first.files[$0] }
            #expect(Set(changedFiles).isSubset(of: [.identity, .recovery]), note)
            #expect(facts.settings == first.settings, note)
            #expect(facts.attachments == first.attachments, note)
            #expect(host.installed == start.installed, note)
            #expect(facts.disks.storeTarget == first.disks.storeTarget, note)

            #expect(facts.k3s.token == first.k3s.token, note)
            #expect(facts.k3s.manifests == first.k3s.manifests, note)
            #expect(facts.k3s.isEtcdBlocked == first.k3s.isEtcdBlocked, note)
            if plan.change[...index].contains(.exportSQLite) {
                // The store keeps the cluster, so SQLite is blocked even if the block was missing before.
                #expect(facts.k3s.isSQLiteBlocked, note)
            } else {
                #expect(facts.k3s.isSQLiteBlocked == first.k3s.isSQLiteBlocked, note)
                #expect(host.sqlite == start.sqlite, note)
            }
        }
    }
}
