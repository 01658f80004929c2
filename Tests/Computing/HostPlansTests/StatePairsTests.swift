import Foundation
import MartletRepository
import Testing

@testable import MartletHostPlans

/// Every command in every state that an interruption of any command can leave.
@Suite struct StatePairsTests {
    static let commands: [(name: String, command: Situation.Command)] = [
        ("setup", .setup()), ("setup --afresh", .setup { $0.startsAfresh = true }),
        ("setup --no-afresh", .setup { $0.startsAfresh = false }), ("invite", .invite()), ("join", .join),
        ("restore", .restore()), ("leave", .leave), ("leave --to sqlite", .leaveTo(.sqlite)),
        ("leave --to etcd", .leaveTo(.etcd)),
    ]

    /// One host for each state: the hosts of the tables, before their command and after each of its steps.
    static let hosts: [ModelHost] = {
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

        var third = PlanTableTests.invited
        try? third.run(
            HostPlan.join(StoreOnlyPlanTests.invitation, SetupRequest(), on: third.found).steps, observer: add)
        try? third.run(HostPlan.leave(on: third.found).steps, observer: add)
        return found
    }()

    static func plan(of index: Int, on host: ModelHost) throws(PlanRefusal) -> HostPlan {
        let (name, command) = commands[index]
        var facts = host.found
        if name == "join" { facts.responding.insert(ModelHost.partner.peerURL) }
        return try Situation("", host, command).plan(on: facts)
    }

    @Test("only the recorded pairs refuse; MARTLET_WRITE_DOCS=1 rewrites the list")
    func refusals() throws {
        let lines: [String] = Self.hosts.map { host in
            let refusing = Self.commands.indices.filter { (try? Self.plan(of: $0, on: host)) == nil }
            let names = refusing.map { Self.commands[$0].name }.joined(separator: ", ")
            return "\(Self.title(of: host.found.state)): \(refusing.isEmpty ? "none" : names)"
        }

        let file = URL(fileURLWithPath: Repository.path("Tests/Support/host-refusals.txt"))
        if ProcessInfo.processInfo.environment["MARTLET_WRITE_DOCS"] == "1" {
            try lines.sorted().map { $0 + "\n" }.joined().write(to: file, atomically: true, encoding: .utf8)
        }

        let recorded = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map { String($0) }
        #expect(Set(lines).symmetricDifference(recorded).sorted() == [])
    }

    private static func title(of state: HostState) -> String {
        var progress = "\(state.progress)"
        if case .restoring = state.progress { progress = "restoring" }

        let parts = [
            progress, "\(state.holder)", "\(state.membership)", state.isSetUp ? "\(state.role)" : "not set up",
        ]
        return parts.joined(separator: ", ").replacingOccurrences(of: "MartletHostPlans.K3sDatastore.", with: "")
    }

    @Test func theHostsCoverEveryCaseOfTheState() {
        func names(_ part: (HostState) -> Any) -> Set<Substring> {
            Set(Self.hosts.map { "\(part($0.found.state))".prefix { $0 != "(" } })
        }

        #expect(names(\.holder).count == 7)
        #expect(names(\.membership).count == 4)
        #expect(names(\.progress).count == 17)
        #expect(names(\.role).count == 2)
    }

    @Test("a command refuses at once, or finishes and loses no data", arguments: commands.indices)
    func pair(_ index: Int) {
        for start in Self.hosts {
            guard let plan = try? Self.plan(of: index, on: start) else { continue }
            let note: Comment = "\(Self.commands[index].name) in \(start.found.state)"

            // A step that verifies ends the list `change`, so a later change of a unit or of data has no rollback.
            #expect(!plan.verify.contains { $0.undo == .recordedByStep || $0.undo == .unit(.martlet) }, note)

            var host = start
            // Only the second half of `join` and `restore` can throw.
            do {
                try host.run(plan.steps)
            } catch {
                Issue.record(error, note)
            }

            let owesTrial =
                start.found.state.hasUntriedBackups || SetupRequest(savedOn: start.found).backupLocation != nil
            let staysUntried = owesTrial && Self.commands[index].name == "invite"
            #expect(host.found.state.progress == (staysUntried ? .untried : .idle), note)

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
        backup.location = "/mnt/nas/martlet"
        backup.hasK3sData = true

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
