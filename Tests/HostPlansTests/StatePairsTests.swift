import Testing

@testable import MartletHostPlans

/// Every command in every state that an interruption of any command can leave.
@Suite struct StatePairsTests {
    private static let commands: [(name: String, command: Situation.Command)] = [
        ("setup", .setup()), ("setup --afresh", .setup { $0.startsAfresh = true }),
        ("setup --no-afresh", .setup { $0.startsAfresh = false }), ("invite", .invite()), ("join", .join),
        ("restore", .restore()), ("leave", .leave), ("leave --to sqlite", .leaveTo(.sqlite)),
        ("leave --to etcd", .leaveTo(.etcd)),
    ]

    /// One host for each state: the hosts of the tables, before their command and after each of its steps.
    private static let hosts: [ModelHost] = {
        var found: [ModelHost] = []
        var states: [HostState] = []
        func add(_ host: ModelHost) {
            let state = host.found.state
            guard !states.contains(state) else { return }
            states.append(state)
            found.append(host.changed { $0.done = [] })
        }
        let refused = (PlanTableTests.refusals + EtcdTests.refusals).map(\.0)
        for situation in (PlanTableTests.table + EtcdTests.table).map(\.0) + refused {
            add(situation.host)
            var host = situation.host
            try? host.run((try? situation.plan(on: host.found))?.steps ?? [], observer: add)
        }
        add(ModelHost.member(beside: [ModelHost.partner]).changed { $0.found.store?.isCopy = true })
        for host in found where host.found.state.progress == .importing(.sqlite) {
            add(host.changed { $0.uninstallK3s() })
        }
        return found
    }()

    @Test func theHostsCoverEveryCaseOfTheState() {
        func names(_ part: (HostState) -> Any) -> Set<Substring> {
            Set(Self.hosts.map { "\(part($0.found.state))".prefix { $0 != "(" } })
        }
        #expect(names(\.holder).count == 7 && names(\.membership).count == 4 && names(\.progress).count == 17)
    }

    @Test("a command refuses at once, or finishes and loses no data", arguments: commands.indices)
    func pair(_ index: Int) {
        let (name, command) = Self.commands[index]
        for var start in Self.hosts {
            if name == "join" { start.found.responding.insert(ModelHost.partner.peerURL) }
            let note: Comment = "\(name) in \(start.found.state)"
            let plan: HostPlan
            do { plan = try Situation("", start, command).plan(on: start.found) } catch {
                #expect(!error.description.isEmpty, note)
                continue
            }
            #expect(Array(plan.check + plan.change + plan.commit + plan.verify) == plan.steps, note)
            #expect(plan.check.allSatisfy { $0.effect == .probes || $0.effect == .verifies }, note)
            #expect((plan.change + plan.verify).allSatisfy { $0.effect != .irreversible }, note)
            var host = start
            // Only the second half of `join` and `restore` can throw.
            do { try host.run(plan.steps) } catch { Issue.record(error, note) }
            #expect(host.found.state.progress == .idle, note)
            let kept = [host.stored, host.sqlite, host.etcd] + host.aside
            #expect([start.stored, start.sqlite, start.etcd].allSatisfy { $0 == nil || kept.contains($0) }, note)
        }
    }

    @Test("--dry-run lists the steps that are then run", arguments: PlanTableTests.table + EtcdTests.table)
    func forecast(_ situation: Situation, _: PlanTableTests.End) throws {
        let plan = try situation.plan(on: situation.host.found)
        var host = situation.host
        try host.run(plan.steps)
        #expect(plan.texts(on: HostLayout()) == host.done.compactMap { $0.text(on: HostLayout()) })
    }

    @Test func aRefusalOfTheSecondHalfComesFirst() {
        // After the restore, k3s would have its own data beside the store's, whose token nobody knows.
        var request = RestoreRequest()
        request.key = ModelHost.recoveryFile
        request.key?.k3sToken = ""
        var backup = BackupFacts()
        (backup.location, backup.hasK3sData) = ("/mnt/nas/martlet", true)
        let refusal = #expect(throws: PlanRefusal.self) {
            try HostPlan.restore(request, from: backup, on: ModelHost.onSQLite.found)
        }
        #expect(refusal?.description.contains("needs the token") == true)
    }

    @Test func theDoctorsCheckIsThatOfARestore() throws {
        for host in [ModelHost.single, EtcdTests.moved, .member(beside: [ModelHost.partner])] {
            try host.changed { $0.found.responding = [] }.found.checkRestore()
        }
        let renamed = ModelHost.single.changed {
            $0.found.handMade = [("/etc/default/martlet", Settings([Settings.name: "my pi"]))]
        }
        #expect(throws: PlanRefusal.self) { try renamed.found.checkRestore() }
    }
}
