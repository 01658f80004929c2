import Testing

@testable import MartletHostPlans

/// Runs each command of a table on the model of a host: as a whole, and killed after each of its steps.
@Suite struct PlanTableTests {
    /// What a host has after a command.
    struct End: Sendable {
        /// The data that k3s gets.
        var served: String?
        var token: String?
        var k3sFiles: Set<HostFile> = [.k3sTLS, .k3sOneServer, .k3sVolatile]
        var peerURL: String? = "https://localhost:2380"
        var recipients: String? = "age1first"
        var asks = true
    }

    static let shared = "https://10.0.0.1:2380"
    static let reinstalled = ModelHost.single.changed {
        $0.uninstallK3s()
        $0.installK3s(token: "new")
    }
    static let byHand = ModelHost.single.changed {
        $0.found.files = [.k3sSocket: "socket", .k3sOneServer: "one server"]
        $0.found.k3s.isSQLiteBlocked = false
        $0.found.store?.isEnrolled = false
        $0.found.enabled.insert(.backupTimer)
        let settings = ["ETCD_LISTEN_CLIENT_URLS": HostPath.socket, Settings.location: "/mnt/backups"]
        $0.found.handMade = [("/etc/default/martlet", Settings(settings))]
    }
    static let oneOfTwo = ModelHost.member(beside: [ModelHost.partner]).changed {
        $0.found.store?.hasQuorum = false
        $0.found.store?.contents = nil
        $0.found.responding = []
    }
    static let oneOfThree = oneOfTwo.changed { $0.found.store?.others.append(ModelHost.third) }
    static let invited = ModelHost.bare.changed { $0.found.responding = [ModelHost.partner.peerURL] }
    static let joined = End(
        served: "cluster theirs", token: "theirs", k3sFiles: [.k3sTLS, .k3sToken], peerURL: shared,
        recipients: "age1theirs")
    static let withToken: Set<HostFile> = [.k3sTLS, .k3sOneServer, .k3sVolatile, .k3sToken]

    static let table: [(Situation, End)] = [
        (
            Situation("setup before k3s", .bare, .setup()),
            End(served: "empty", token: "fresh", k3sFiles: withToken, asks: false)
        ),
        (Situation("setup on SQLite", .onSQLite, .setup()), End(served: "cluster own", token: "own")),
        (Situation("setup again", .single, .setup()), End(served: "cluster own", token: "own", asks: false)),
        (
            Situation("another location", .single, .setup { $0.backupLocation = "/mnt/nas/martlet" }),
            End(served: "cluster own", token: "own", asks: false)
        ),
        (
            Situation("a host of the manual", byHand, .setup()),
            End(served: "cluster own", token: "own", recipients: "age1second")
        ),
        (
            Situation(
                "an old k3s with overrides of its own",
                .onSQLite.changed {
                    $0.found.k3s.version = "1.22.3"
                    $0.found.k3s.settings = [
                        .init(
                            origin: HostPath.k3sSettings, name: "kube-apiserver-arg",
                            values: ["v=2", "etcd-servers-overrides=/events#x"])
                    ]
                }, .setup()),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sOneServer])
        ),
        (
            Situation("reinstall, afresh", reinstalled, .setup { $0.startsAfresh = true }),
            End(served: "cluster new", token: "new")
        ),
        (
            Situation("reinstall, with the old data", reinstalled, .setup { $0.startsAfresh = false }),
            End(served: "cluster own", token: "own", k3sFiles: withToken)
        ),
        (
            Situation(
                "a new address", .member(beside: [ModelHost.partner]).changed { $0.found.addresses = ["10.0.9.1"] },
                .setup()),
            End(
                served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections],
                peerURL: "https://10.0.9.1:2380", asks: false)
        ),
        (
            Situation("invite", .single, .invite()),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections], peerURL: shared)
        ),
        (
            Situation(
                "replace one of three", .member(beside: [ModelHost.partner, ModelHost.third]), .invite(replacing: "pi2")
            ),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections], peerURL: shared)
        ),
        (
            Situation("replace one of two", oneOfTwo, .invite(replacing: "pi2")),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections], peerURL: shared)
        ),
        (
            Situation("replace two of three", oneOfThree, .invite(replacing: "pi2,3")),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sElections], peerURL: shared)
        ),
        (
            Situation("a list in the unit", k3s(K3sFacts.unitOrigin, "kube-apiserver-arg", "v=2"), .setup()),
            End(served: "cluster own", token: "own")
        ),
        (
            Situation("a later list", k3s(HostPath.k3sSettings + ".d/z.yaml", "kube-apiserver-arg", "v=2"), .setup()),
            End(served: "cluster own", token: "own", k3sFiles: [.k3sTLS, .k3sOneServer])
        ),
        (Situation("join with a k3s", invited.changed { $0.installK3s(token: "own") }, .join), joined),
        (
            Situation("join with old data", .single.changed { $0.found.responding = invited.found.responding }, .join),
            joined
        ),
        (
            Situation("restore on a new machine", .onSQLite, .restore()),
            End(served: "backup", token: "theirs", k3sFiles: withToken, recipients: "age1theirs")
        ),
        (
            Situation("restore of three", .bare, .restore { $0.members = [ModelHost.partner, ModelHost.third] }),
            End(
                served: "backup", token: "theirs", k3sFiles: [.k3sTLS, .k3sToken], peerURL: shared,
                recipients: "age1theirs")
        ),
        (
            Situation("restore after a setup", .single, .restore()),
            End(served: "backup", token: "theirs", k3sFiles: withToken, recipients: "age1theirs,age1first")
        ),
        (
            Situation(
                "a join is given up",
                .onSQLite.changed { $0.found.files[.unfinished] = Unfinished.joining(invitation: "abc").text }, .leave),
            End(served: "cluster own", k3sFiles: [], peerURL: nil, recipients: nil, asks: false)
        ),
        (
            Situation(
                "setup without k3s, under another API server",
                .bare.changed {
                    $0.stored = "kubeadm"
                    $0.found.store = StoreFacts()
                    $0.found.store?.contents = StoreFacts.Contents()
                    $0.found.store?.contents?.hasKubernetesData = true
                }, .setup()),
            End(token: "", k3sFiles: [], asks: false)
        ),
        (
            Situation(
                "the last one leaves",
                .single.changed {
                    $0.stored = "later writes"
                    $0.found.store?.cluster = ModelHost.cluster($0.stored)
                }, .leave),
            End(served: "later writes", k3sFiles: [], peerURL: nil, recipients: nil)
        ),
        (
            Situation("one of three leaves", .member(beside: [ModelHost.partner, ModelHost.third]), .leave),
            End(k3sFiles: [], peerURL: nil, recipients: nil)
        ),
    ]

    private func expect(_ host: ModelHost, hasReached end: End, from start: ModelHost, _ note: Comment) {
        let found = host.found
        #expect(host.served == end.served, note)
        #expect(found.record?.k3sToken == end.token, note)
        #expect(
            Set(found.files.keys.filter { $0.rawValue.hasPrefix("/etc/rancher") }).union([.k3sToken])
                == end.k3sFiles.union([.k3sToken]), note)
        #expect(found.settings[Settings.peerURL] == end.peerURL, note)
        #expect(found.settings[Settings.recipients] == end.recipients, note)
        #expect(found.state.progress == .idle, note)
        #expect(found.files[.inheritance] == nil, note)

        #expect(found.enabled.contains(.martlet) == (end.peerURL != nil), note)
        #expect(found.running.contains(.volatileStore) == end.k3sFiles.contains(.k3sVolatile), note)
        if found.installed.contains(.k3s) {
            #expect(found.running.contains(.k3s) == (end.served != nil), note)
            #expect(found.enabled.contains(.k3s) == (end.served != nil), note)
            if let token = end.token { #expect(found.k3s.token == token, note) }
        }

        // No data and no key is lost.
        let kept = [host.stored, host.sqlite, host.etcd] + host.aside
        #expect([start.stored, start.sqlite, start.etcd].allSatisfy { $0 == nil || kept.contains($0) }, note)
        #expect(
            (start.found.recoveryFile(.identity)?.keys ?? []).allSatisfy {
                found.keys[.identity]?.contains($0) == true
            }, note)
    }

    @Test("a command reaches its end", arguments: table + EtcdTests.table)
    func wholeRun(_ situation: Situation, _ end: End) throws {
        let plan = try situation.plan(on: situation.host.found)
        var host = situation.host
        try host.run(plan.steps)

        expect(host, hasReached: end, from: situation.host, "")
        #expect((host.found.files[.k3sToken] != nil) == end.k3sFiles.contains(.k3sToken))
        #expect((plan.question != nil) == end.asks)
        #expect(!plan.needsPerson)
    }

    @Test(
        "a command that was killed after any step reaches the same end when it is repeated",
        arguments: table + EtcdTests.table)
    func repetition(_ situation: Situation, _ end: End) throws {
        let steps = try situation.plan(on: situation.host.found).steps
        var whole = situation.host
        try whole.run(steps)

        for count in 0..<(whole.done.firstIndex(of: .mark(nil)) ?? 0) + 1 {
            var host = situation.host
            try host.run(steps, limit: count)
            let note: Comment = "killed after \(String(describing: host.done.last))"

            do {
                try host.run(try situation.plan(on: host.found).steps)
            } catch {
                Issue.record(error, note)
            }
            expect(host, hasReached: end, from: situation.host, note)
        }
    }

    @Test(
        "after a kill at any step, the command that the doctor names reaches the same end",
        arguments: table + EtcdTests.table)
    func finishingCommand(_ situation: Situation, _ end: End) throws {
        let steps = try situation.plan(on: situation.host.found).steps
        var whole = situation.host
        try whole.run(steps)

        for count in 0..<whole.done.count {
            var host = situation.host
            try host.run(steps, limit: count)
            let progress = host.found.state.progress
            guard let work = progress.unfinishedWork, progress != situation.host.found.state.progress else { continue }

            let note: Comment = "killed after \(String(describing: host.done.last))"
            do {
                if work.command == "martletctl setup", PendingJoin(on: host.found) == nil {
                    try host.run(try HostPlan.setup(SetupRequest(), on: host.found).steps)
                } else {
                    try host.run(try situation.plan(on: host.found).steps)
                }
            } catch {
                Issue.record(error, note)
            }

            #expect(host.found.state.progress == .idle, note)
            #expect(host.found.running.contains(.k3s) == whole.found.running.contains(.k3s), note)

            // An --afresh that has changed nothing yet ends with the old cluster.
            let keptOldCluster = progress == .changing && host.served == situation.host.served
            if !keptOldCluster { #expect(host.served == end.served, note) }
        }
    }

    @Test("nothing is undone once k3s or another member can have seen the new data", arguments: table + EtcdTests.table)
    func noWayBack(_ situation: Situation, _ end: End) throws {
        var host = situation.host
        let plan = try situation.plan(on: host.found)
        try host.run(plan.steps)

        for step in [Step.start(.k3s), .blockSQLite, .awaitVote, .startMember(.forceNewCluster), .mark(.restored)] {
            #expect(!plan.check.contains(step))
            #expect(!plan.change.contains(step))
        }

        if let start = host.done.lastIndex(of: .start(.k3s)) {
            #expect(host.done[start...].contains { if case .checkK3s = $0 { true } else { false } })
        }
    }

    @Test func aSecondSetupOnlyChecks() throws {
        let steps = try HostPlan.setup(SetupRequest(), on: ModelHost.single.found).steps
        #expect(steps.compactMap { $0.text(on: HostLayout()) }.allSatisfy { $0.hasPrefix("check ") })
    }

    @Test func aJoinAsksTheMembersBeforeItChangesAnything() throws {
        let host = ModelHost.single.changed { $0.found.responding = Self.invited.found.responding }
        let first = try Situation("", host, .join).plan(on: host.found).steps.first
        #expect(first == .tryJoin(token: "martlet1.token", name: "pi1", peerURL: "https://10.0.0.1:2380"))
    }

    @Test func aNewBucketIsTriedBeforeAnythingChanges() throws {
        let situation = Situation("", .onSQLite, .setup { $0.backupLocation = "s3://bucket/lab" })
        #expect(
            try situation.plan(on: situation.host.found).steps.first?.text(on: HostLayout())
                == "check that the bucket accepts a file")

        let later = situation.host.after { try situation.plan(on: $0) }
        #expect(try HostPlan.setup(SetupRequest(), on: later.found).steps.first == .checkClosed)
    }

    @Test func k3sTakesItsKeysFromRestoredData() throws {
        for (command, isExpected) in [(Situation.Command.restore { $0.k3sToken = "own" }, true), (.setup(), false)] {
            var host = ModelHost.single
            try host.run(try Situation("", host, command).plan(on: host.found).steps)

            #expect(host.done.contains(.moveAsideK3sKeys(keeping: [])) == isExpected)
            #expect(!host.done.contains(.moveAsideK3s(keeping: [])))
        }
    }

    @Test func aTokenThatAnotherServerHasRotatedIsTakenOver() {
        let host = ModelHost.member(beside: [ModelHost.partner]).changed {
            $0.found.store?.contents?.fittingK3sTokens = ["theirs"]
        }

        let situation = Situation("", host, .setup { $0.key = ModelHost.recoveryFile })
        #expect(host.after { try situation.plan(on: $0) }.found.k3s.token == "theirs")
    }

    @Test func theSettingsThatAllServersNeedTravelWithTheRecoveryFile() throws {
        let first = Self.k3s(K3sFacts.unitOrigin, "secrets-encryption", "true")
            .after { try .setup(SetupRequest(), on: $0) }
        #expect(first.found.files[.k3sShared] == nil)

        var request = RestoreRequest()
        request.key = first.found.recoveryFile(.recovery)
        var backup = BackupFacts()
        backup.location = "/mnt/nas/martlet"

        var new = ModelHost.bare.after { try .restore(request, from: backup, on: $0) }
        let text = try #require(new.found.files[.k3sShared])
        #expect(text.hasSuffix("\nsecrets-encryption: 'true'\n"))

        new = new.after { try .setup(SetupRequest(), on: $0) }.after {
            try .restore(RestoreRequest(), from: backup, on: $0)
        }
        #expect(new.found.files[.k3sShared] == text)
        #expect(new.after { try .leave(on: $0) }.found.files[.k3sShared] == text)
    }

    @Test func snapshotsAreRareOnlyOnTheCard() {
        #expect(ModelHost.single.found.settings["ETCD_BACKUP_INTERVAL"] == "6h")

        for command in [Situation.Command.setup { $0.backupLocation = "/mnt/nas/martlet" }, .restore()] {
            let moved = ModelHost.single.after { try Situation("", .single, command).plan(on: $0) }.found.settings
            #expect(moved[Settings.location] == "/mnt/nas/martlet")
            #expect(moved["ETCD_BACKUP_INTERVAL"] == nil)
            #expect(moved["ETCD_BACKUP_KEEP"] == nil)
        }
    }

    @Test func inviteNamesTheRestarts() throws {
        let first = try Situation("", .single, .invite()).plan(on: ModelHost.single.found)
        #expect(first.summary.map(\.text).contains(SetupPlanner.leaseAdvice))

        let later = try Situation("", .single, .invite()).plan(on: ModelHost.member(beside: [ModelHost.partner]).found)
        #expect(later == HostPlan(steps: [.invite(replacing: nil, seconds: 60)]))
    }

    static func k3s(_ origin: String, _ name: String, _ value: String) -> ModelHost {
        .onSQLite.changed { $0.set(name, value, in: origin) }
    }

    static func service(_ name: String, _ value: String) -> ModelHost {
        .bare.changed { $0.found.handMade = [("/etc/default/martlet", Settings([name: value]))] }
    }

    static let refusals: [(Situation, String)] = [
        (Situation("reinstall", reinstalled, .setup()), "--afresh"),
        (Situation("k3s removed", .single.changed { $0.uninstallK3s() }, .setup()), "--afresh"),
        (Situation("missing mount", .single.changed { $0.found.store = nil }, .setup()), "has lost its data"),
        (Situation("missing mount at leave", .single.changed { $0.found.store = nil }, .leave), "Mount its disk"),
        (
            Situation("PostgreSQL", k3s("x.yaml", "datastore-endpoint", "postgres://u:pw@db"), .setup()),
            "#from-postgresql"
        ),
        (Situation("a server without etcd", k3s("x.yaml", "disable-etcd", "true"), .setup()), "sets disable-etcd"),
        (
            Situation(
                "a unit with another name",
                .onSQLite.changed {
                    $0.found.installed.remove(.k3s)
                    $0.found.k3s.renamedUnit = "k3s-lab.service"
                }, .setup()), "k3s-lab.service"
        ),
        (Situation("another token", k3s(HostPath.k3sSettings, "token", "mine"), .restore()), "token that differs"),
        (
            Situation("own certificates", service("ETCD_CERT_FILE", "/x"), .setup()),
            "/etc/default/martlet sets ETCD_CERT_FILE"
        ),
        (Situation("an open port", service("ETCD_LISTEN_CLIENT_URLS", "http://0.0.0.0:2379"), .setup()), "open to all"),
        (Situation("an unknown key", service(Settings.recipients, "age1old"), .setup()), "--key FILE"),
        (Situation("k3s' folder", .bare, .setup { $0.backupLocation = "/var/lib/rancher/k3s/b" }), "uninstaller"),
        (Situation("a hidden folder", .bare, .setup { $0.backupLocation = "/home/pi/b" }), "below /home"),
        (Situation("a bad URL", .bare, .setup { $0.notifyURL = "ntfy.example" }), "--notify takes a URL"),
        (Situation("a foreign address", .bare, .setup { $0.address = "10.0.0.9" }), "one of 10.0.0.1"),
        (Situation("a taken port", .bare.changed { $0.found.takenPorts = [2379] }, .setup()), "port 2379"),
        (Situation("invite without data", .single.changed { $0.found.store = nil }, .invite()), "on another member"),
        (Situation("invite before setup", .onSQLite, .invite()), "martletctl setup"),
        (Situation("invite without a majority", oneOfTwo, .invite()), "no majority"),
        (
            Situation(
                "the other of two runs", oneOfTwo.changed { $0.found.responding = invited.found.responding },
                .invite(replacing: "pi2")),
            "no majority"
        ),
        (Situation("one of two lost ones", oneOfThree, .invite(replacing: "pi2,pi2")), "give --replace pi2,pi3"),
        (
            Situation(
                "replace two that run", .member(beside: [ModelHost.partner, ModelHost.third]),
                .invite(replacing: "pi2,pi3")), "one member at a time"
        ),
        (Situation("replace a stranger", .member(beside: [ModelHost.partner]), .invite(replacing: "pi9")), "are: pi2"),
        (Situation("an expired code", invited.changed { $0.found.now = 3000 }, .join), "expired"),
        (Situation("a firewall", .bare, .join), "no member responds"),
        (Situation("the same name", invited.changed { $0.found.hostName = "pi2" }, .join), "--name"),
        (Situation("join on a member", .member(beside: [ModelHost.third]), .join), "leave` first"),
        (
            Situation(
                "the share is not mounted",
                invited.changed {
                    var directory = DirectoryFacts()
                    directory.isOnStoreDisk = true
                    $0.found.directories["/mnt/nas/martlet"] = directory
                }, .join), "not mounted"
        ),
        (Situation("restore beside members", .member(beside: [ModelHost.partner]), .restore()), "run this on pi2"),
        (
            Situation(
                "leave beside a dead member",
                .member(beside: [ModelHost.partner, ModelHost.third]).changed {
                    $0.found.responding = invited.found.responding
                }, .leave), "pi3 cannot vote"
        ),
    ]

    @Test("a refusal names the cause or the remedy", arguments: refusals + EtcdTests.refusals)
    func refusal(_ situation: Situation, _ words: String) {
        let refusal = #expect(throws: PlanRefusal.self) { try situation.plan(on: situation.host.found) }
        #expect(refusal?.description.contains(words) == true)
        #expect(refusal?.description.contains("pw@") == false)
    }

    static let doubts: [Situation] = [
        Situation("several histories", .single, .restore { $0.hasSeveralHistories = true }),
        Situation("no token", .bare, .restore { $0.k3sToken = nil }),
        Situation(
            "a former leader's folder", oneOfTwo.changed { $0.found.store?.revision = 900 },
            .restore { $0.newestSeconds = 0 }),
    ]

    @Test("--yes does not settle a doubtful restore", arguments: doubts)
    func doubt(_ situation: Situation) throws {
        #expect(try situation.plan(on: situation.host.found).needsPerson)
    }
}
