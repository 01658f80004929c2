import Testing

@testable import MartletHostPlans

/// The moves from k3s' embedded etcd and back. `PlanTableTests` kills each command of the table after every step.
@Suite struct EtcdTests {
    typealias End = PlanTableTests.End

    static let second = StoreFacts.Member(id: 2, name: "pi2-0a1b2c3d", peerURL: "https://10.0.0.2:2380")
    static let third = StoreFacts.Member(id: 3, name: "pi-3-4e5f6a7b", peerURL: "https://10.0.0.3:2380")
    static let oneOfThree = ModelHost.onEtcd.changed { $0.found.k3s.etcd?.others = [second, third] }
    static let shrunk = ModelHost.onEtcd.changed { $0.found.k3s.cluster?.etcdOrigin = .shrunk }
    static let left = oneOfThree.after { try .leave(on: $0) }
    static let moved = ModelHost.onEtcd.after { try .setup(SetupRequest(), on: $0) }.changed {
        $0.stored = "later writes"
        $0.found.store?.cluster?.uid = $0.stored
    }
    static let reinstalled = ModelHost.single.changed {
        $0.uninstallK3s()
        $0.installK3sOnEtcd(token: "new")
    }

    private static func without(_ served: String?, files: Set<HostFile> = []) -> End {
        End(served: served, k3sFiles: files, peerURL: nil, recipients: nil)
    }

    static func three(_ change: (inout EtcdFacts) -> Void) -> ModelHost {
        oneOfThree.changed { host in
            var etcd = host.found.k3s.etcd ?? EtcdFacts()
            change(&etcd)
            host.found.k3s.etcd = etcd
        }
    }

    private static func invited(_ host: ModelHost) -> ModelHost {
        host.changed { $0.found.responding = [ModelHost.partner.peerURL] }
    }

    static let table: [(Situation, End)] = [
        (Situation("setup on etcd", .onEtcd, .setup()), End(served: "cluster own", token: "own")),
        (
            Situation("setup on the last of several servers", shrunk, .setup()),
            End(
                served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections], peerURL: PlanTableTests.shared)
        ),
        (Situation("a server leaves etcd", oneOfThree, .leave), without(nil)),
        (Situation("a removed server leaves etcd", three { $0.isRemoved = true }, .leave), without(nil)),
        (Situation("join with an etcd of its own", invited(.onEtcd), .join), PlanTableTests.joined),
        (
            Situation("restore on a new machine with etcd", .onEtcd, .restore()),
            End(served: "backup", token: "theirs", k3sFiles: PlanTableTests.withToken, recipients: "age1theirs")
        ),
        (
            Situation("reinstall with etcd, afresh", reinstalled, .setup { $0.startsAfresh = true }),
            End(served: "cluster new", token: "new")
        ),
        (
            Situation("reinstall with etcd, with the old data", reinstalled, .setup { $0.startsAfresh = false }),
            End(served: "cluster own", token: "own", k3sFiles: PlanTableTests.withToken)
        ),
        (Situation("back to etcd", moved, .leave), without("later writes")),
        (Situation("from etcd to SQLite", moved, .leaveTo(.sqlite)), without("later writes", files: [.k3sSQLite])),
        (Situation("from SQLite to etcd", .single, .leaveTo(.etcd)), without("cluster own")),
        (
            Situation(
                "the founder of an etcd leaves other members",
                moved.changed {
                    $0.found.store?.others = [ModelHost.partner]
                    $0.found.responding = [ModelHost.partner.peerURL]
                }, .leave), without(nil)
        ),
    ]

    static let refusals: [(Situation, String)] = [
        (
            Situation("three servers", oneOfThree, .setup { $0.backupLocation = "/mnt/nas/martlet" }),
            """
              pi2# martletctl leave
              pi-3# martletctl leave
              pi1# martletctl setup --backup-to /mnt/nas/martlet
              pi1# martletctl invite    # and its command on pi-3
              pi1# martletctl invite    # and its command on pi2
            """
        ),
        (Situation("a silent member", three { $0.silent = [2] }, .setup()), "pi2 does not respond"),
        (Situation("leave beside a silent member", three { $0.silent = [2] }, .leave), "delete node pi2"),
        (Situation("a learner", three { $0.others[1].isLearner = true }, .setup()), "pi-3 does not vote"),
        (Situation("no majority in etcd", three { $0.hasQuorum = false }, .leave), "no majority"),
        (Situation("an alarm", three { $0.alarms = ["CORRUPT"] }, .setup()), "CORRUPT"),
        (Situation("no room", three { $0.freeBytesForStore = 1 << 20 }, .setup()), "1 MiB free"),
        (
            Situation("split roles", three { $0.partialServers = [("pi4", "disable-etcd")] }, .setup()),
            "pi4 runs with disable-etcd"
        ),
        (Situation("a bad location", oneOfThree, .setup { $0.backupLocation = "/home/pi/b" }), "below /home"),
        (Situation("an etcd that starts", three { $0.problem = "it does not respond" }, .setup()), "cannot be read"),
        (Situation("setup on a removed server", three { $0.isRemoved = true }, .setup()), "martletctl leave"),
        (Situation("setup on a server that has left", left, .setup()), "has left k3s' etcd"),
        (Situation("join on a member of etcd", invited(oneOfThree), .join), "leave` first"),
        (Situation("restore on a member of etcd", oneOfThree, .restore()), "leave` first"),
        (Situation("a new etcd beside the store", reinstalled, .setup()), "--afresh"),
        (
            Situation("the old folder is put back", moved.changed { $0.installK3sOnEtcd(token: "own") }, .setup()),
            "--no-afresh"
        ),
    ]

    /// The host after each step of a command.
    private func states(_ situation: Situation) throws -> [ModelHost] {
        let steps = try situation.plan(on: situation.host.found).steps
        var whole = situation.host
        try whole.run(steps)

        return try (0...whole.done.count).map { count in
            var host = situation.host
            try host.run(steps, limit: count)
            return host
        }
    }

    @Test(
        "after any step, a boot starts one datastore, and no empty one",
        arguments: [
            Situation("in", .onEtcd, .setup()), Situation("out", moved, .leave),
            Situation("to SQLite", moved, .leaveTo(.sqlite)), Situation("a server leaves", oneOfThree, .leave),
        ])
    func oneDatastore(_ situation: Situation) throws {
        for host in try states(situation) {
            let note: Comment = "after \(String(describing: host.done.last))"
            let members = host.found.enabled.union(host.found.running)
            #expect(host.etcd == nil || !members.contains(.martlet), note)
            #expect(host.served != "a new etcd" || !members.contains(.k3s), note)

            guard host.found.k3s.etcd?.isRemoved == true else { continue }
            #expect(!host.found.enabled.contains(.k3s), note)
            #expect(host.found.files[.k3sNoRestart] != nil, note)
        }
    }

    @Test func etcdComesBackAfterAFailureUntilK3sStarts() throws {
        let plan = try HostPlan.setup(SetupRequest(), on: ModelHost.onEtcd.found)
        #expect(plan.change.contains(.moveAsideEtcd))
        #expect(plan.change.contains(.startMember(.clusterInit)))
        #expect(plan.verify.contains(.releaseFinalizers))
        #expect(plan.verify.contains(.checkK3s(uid: "cluster own")))
    }

    @Test func leaveUndoesAnImportAtAnyStep() throws {
        for host in try states(Situation("", .onEtcd, .setup())) {
            let after = host.after { try .leave(on: $0) }
            let note: Comment = "after \(String(describing: host.done.last))"

            #expect(after.etcd == "cluster own", note)
            #expect(after.found.running.contains(.k3s), note)
            #expect(!after.found.isK3sAttached, note)
            #expect(!after.found.enabled.contains(.martlet), note)
        }
    }

    @Test func aServerKeepsItsVoteUntilItIsRemoved() throws {
        let pair = Self.three { $0.others = [Self.second] }
        let removal = Step.removeFromEtcd(1, through: ["https://10.0.0.2:2379"])

        let plan = try HostPlan.leave(on: pair.found)
        let before = plan.steps.prefix { $0 != removal }
        #expect(before.first == .saveEtcd(through: ["https://10.0.0.2:2379"]))
        #expect(!before.contains(.retireK3s))

        let words = plan.summary.map(\.description).joined()
        #expect(words.contains("5 minutes"))
        #expect(words.contains("`server: https://10.0.0.2:6443`"))

        var rebooted = pair
        try rebooted.run(Array(before))
        rebooted.found.running = []
        rebooted.found.k3s.etcd?.hasQuorum = false
        #expect(try HostPlan.leave(on: rebooted.found).steps.prefix { $0 != removal }.contains(.start(.k3s)))

        // The other has left first, so this server has the cluster.
        rebooted.found.k3s.etcd?.others = []
        let stayed = rebooted.after { try .leave(on: $0) }
        #expect(stayed.etcd == "cluster own")
        #expect(stayed.found.enabled.contains(.k3s))
        #expect(stayed.found.state.progress == .idle)
    }

    @Test func aServerThatHasLeftJoinsTheStoreOrEtcd() throws {
        let joined = Self.invited(Self.left).after { try .join(ModelHost.invitation, SetupRequest(), on: $0) }
        #expect(joined.served == "cluster theirs")
        #expect(joined.found.enabled.contains(.k3s))

        let further = Self.oneOfThree.changed {
            $0.set("server", "https://10.0.0.2:6443")
            $0.set("token", "own")
        }
        #expect(!further.after { try .leave(on: $0) }.found.k3s.isEtcdBlocked)
    }

    @Test func aK3sThatHasLostItsSettingsFoundsNoEtcd() {
        let lost = Self.moved.changed { $0.found.files[.k3sTLS] = nil }
        #expect(lost.served == nil)
        #expect(lost.found.files[.k3sDropIn]?.contains("Run: martletctl setup") == true)
        #expect(lost.after { try .setup(SetupRequest(), on: $0) }.served == "later writes")
    }

    @Test func theLocationIsTriedBeforeTheListIsGiven() {
        let situation = Situation("", Self.oneOfThree, .setup { $0.backupLocation = "/mnt/nas/martlet" })
        let refusal = #expect(throws: PlanRefusal.self) { try situation.plan(on: situation.host.found) }
        #expect(refusal?.checks == [.tryDirectory("/mnt/nas/martlet")])
    }

    @Test func onlyAnImportOfEtcdNamesNewCertificates() throws {
        for (host, isNamed) in [(ModelHost.onEtcd, true), (.onSQLite, false), (Self.moved, false)] {
            let summary = try HostPlan.setup(SetupRequest(), on: host.found).summary
            #expect(summary.contains { $0.text.contains("certificate issue") } == isNamed)
        }
    }
}
