import Testing

@testable import MartletHostPlans

/// What a script learns from the host commands, and what it may repeat.
@Suite struct ScriptTests {
    private static let member = ModelHost.member(beside: [ModelHost.partner, ModelHost.third])
    private static let listedMember = member.changed { host in
        host.found.membersOfInviter = Set([host.found.store?.own?.id, 2, 3].compactMap { $0 })
    }
    private static let invitedOnSQLite = PlanTableTests.invited.changed { $0.installK3s(token: "own") }
    private static let withoutMajority = member.changed {
        $0.found.store?.hasQuorum = false
        $0.found.store?.contents = nil
        $0.found.responding = []
    }

    private func json(of host: ModelHost) -> String {
        var report = HostReport()
        report.host = host.found
        return report.json
    }

    private static let changes: [(Situation, Bool)] = [
        (Situation("a first setup", .bare, .setup()), true),
        (Situation("a second setup", .single, .setup()), false),
        (Situation("a new URL", .single, .setup { $0.notifyURL = "https://ntfy.example/new" }), true),
        (Situation("the same token", .single, .setup { $0.k3sToken = "K10abc::server:own\n" }), false),
        (Situation("a code", member, .invite()), true),
        (Situation("a join", PlanTableTests.invited, .join), true),
        (Situation("a new code on a member", listedMember, .join), false),
    ]

    @Test(arguments: changes) func reportsChanges(_ situation: Situation, isChange: Bool) throws {
        let facts = situation.host.found
        #expect(try situation.plan(on: facts).changesAnything(on: facts) == isChange)
    }

    private static let risks: [(Situation, [HostPlan.Risk])] = [
        (Situation("a new host joins", PlanTableTests.invited, .join), []),
        (Situation("a host with SQLite joins", invitedOnSQLite, .join), [.movesDataAside]),
        (
            Situation("afresh", ModelHost.single.changed { $0.uninstallK3s() }, .setup { $0.startsAfresh = true }),
            [.movesDataAside]
        ),
        (Situation("growth", .single, .invite()), []),
        (Situation("a dead member", member.changed { $0.found.responding = [] }, .invite(replacing: "pi2")), []),
        (Situation("a running member", member, .invite(replacing: "pi2")), [.replacesRunningMember]),
        (Situation("no majority", withoutMajority, .invite(replacing: "pi2,pi3")), [.continuesWithoutMajority]),
    ]

    @Test(arguments: risks) func reportsRisks(_ situation: Situation, risks: [HostPlan.Risk]) throws {
        let facts = situation.host.found
        #expect(try situation.plan(on: facts).risks(on: facts) == risks)
    }

    @Test(arguments: [
        Situation("a new host", .bare, .setup()), Situation("SQLite", .onSQLite, .setup()),
        Situation("etcd", .onEtcd, .setup()), Situation("a join", PlanTableTests.invited, .join),
    ])
    func finishingAnInterruptedCommandHasNoRisk(_ situation: Situation) throws {
        var states: [HostFacts] = []
        var host = situation.host
        try host.run(try situation.plan(on: host.found).steps) { states.append($0.found) }
        #expect(states.count > 10)

        for facts in states {
            #expect(try situation.plan(on: facts).risks(on: facts) == [], "\(facts.state)")
        }
    }

    @Test func joinRefusesAMemberThatTheInviterDoesNotKeep() {
        let lists: [Set<UInt64>?] = [nil, [2, 3]]
        for list in lists {
            let host = Self.member.changed { $0.found.membersOfInviter = list }
            #expect(throws: PlanRefusal.self) {
                try HostPlan.join(ModelHost.invitation, SetupRequest(), on: host.found)
            }
        }
    }

    @Test func joinDoesNotIgnoreANewName() {
        var request = SetupRequest()
        request.name = "other"
        #expect(throws: PlanRefusal.self) {
            try HostPlan.join(ModelHost.invitation, request, on: Self.listedMember.found)
        }
    }

    @Test func aCloneStillJoins() throws {
        let clone = Self.listedMember.changed { $0.found.store?.isCopy = true }
        let plan = try HostPlan.join(ModelHost.invitation, SetupRequest(), on: clone.found)
        #expect(plan.risks(on: clone.found) == [.movesDataAside])
    }

    @Test func aNewClusterTakesTheGivenToken() {
        var request = SetupRequest()
        request.k3sToken = "given\n"
        let host = ModelHost.bare.after { try HostPlan.setup(request, on: $0) }

        #expect(host.found.recoveryFile(.recovery)?.k3sToken == "given")
        #expect(host.found.files[.k3sToken] == "K3S_TOKEN=given\n")
    }

    @Test(arguments: ["other", "", " \n", "own\nmore"]) func aWrongTokenIsRefused(_ token: String) {
        var request = SetupRequest()
        request.k3sToken = token
        for host in [ModelHost.onSQLite, .single] {
            #expect(throws: PlanRefusal.self) { try HostPlan.setup(request, on: host.found) }
        }
    }

    private static let memberBeforeK3s = ModelHost.member(beside: [ModelHost.partner]).changed {
        $0.found.store?.contents?.hasK3sData = false
        $0.found.store?.contents?.hasKubernetesData = false
        $0.found.store?.contents?.fittingK3sTokens = []
    }

    private static let warnings: [(Situation, String)] = [
        (Situation("local backups", .bare, .setup()), "on the store's own disk"),
        (Situation("the first code", .single, .invite()), "restart the pods that watch Leases"),
        (Situation("a second token", memberBeforeK3s, .setup { $0.k3sToken = "other" }), "only on this host"),
    ]

    @Test(arguments: warnings) func aScriptIsWarned(_ situation: Situation, text: String) throws {
        let warnings = try situation.plan(on: situation.host.found).summary.compactMap(\.warning)
        #expect(warnings.contains { $0.contains(text) }, "\(warnings)")
    }

    @Test func theClustersOwnTokenNeedsNoWarning() throws {
        var request = SetupRequest()
        request.k3sToken = "own"
        request.notifyURL = "https://ntfy.example/new"

        #expect(try HostPlan.setup(request, on: Self.memberBeforeK3s.found).summary.compactMap(\.warning) == [])
    }

    @Test func theReportSaysWhereTheDataIs() {
        let hosts: [String: ModelHost] = [
            "none": .bare, "sqlite": .onSQLite, "etcd": .onEtcd, "store": .single,
            "shared-etcd": ModelHost.onEtcd.changed { $0.found.k3s.etcd?.others = [ModelHost.partner] },
            "elsewhere": ModelHost.onSQLite.changed { $0.found.k3s.hasSQLite = false },
            "lost": ModelHost.single.changed { $0.found.store = nil },
        ]
        for (place, host) in hosts { #expect(json(of: host).contains("\"data\":\"\(place)\"")) }
    }
}
