import Testing

@testable import MartletHostPlans

/// What a new server gets from the saved server settings of another.
@Suite struct ServerTransferTests {
    private static let policy = "/etc/rancher/k3s/audit.yaml"
    private static let manifests = HostLayout().manifests

    private static var record: ServerRecord {
        var record = ServerRecord()
        record.name = "old"
        record.release = "v1.35.2+k3s1"
        record.tokens = ["theirs"]
        record.settings = [
            "service-cidr": ["10.96.0.0/16"], "disable": ["traefik,servicelb"], "agent-token": ["of-agents"],
            "node-ip": ["10.0.0.77"],
            "kube-apiserver-arg": ["audit-policy-file=" + policy, "advertise-address=10.0.0.77"],
        ]
        record.files = [
            .init(.policy, policy, Array("rules".utf8)), .init(.manifest, "traefik.yaml.skip", []),
            .init(.manifest, "app.yaml", Array("app".utf8)), .init(.machine, "/etc/kubelet.yaml", [0, 255]),
        ]
        return record
    }

    private func restore(on host: ModelHost, keeping: Bool = false) throws(PlanRefusal) -> HostPlan {
        var request = RestoreRequest()
        request.key = ModelHost.recoveryFile
        request.keepsK3sSettings = keeping

        var backup = BackupFacts()
        backup.location = "/mnt/nas/martlet"
        backup.cluster = ClusterFacts(uid: "backup")
        backup.hasK3sData = true
        backup.k3sToken = "theirs"
        backup.server = Self.record
        backup.serverNodes = ["old"]
        backup.agentNodes = ["worker"]

        return try .restore(request, from: backup, on: host.found)
    }

    private func run(_ plan: HostPlan, on start: ModelHost) throws -> ModelHost {
        var host = start
        try host.run(plan.steps)
        return host
    }

    @Test func aRecordKeepsAllFieldsAndItsOutlineNoSecret() throws {
        #expect(ServerRecord(text: Self.record.text + "later AAAA\n") == Self.record)

        var invitation = ModelHost.invitation
        invitation.server = Self.record.outline
        let outline = try #require(try Invitation(code: invitation.code).server)

        #expect(outline == Self.record.outline)
        #expect(outline.tokens.isEmpty)
        #expect(outline.settings["agent-token"] == nil)
        #expect(outline.files.map(\.path) == [Self.policy, "traefik.yaml.skip"])
        #expect(outline.files.allSatisfy { $0.content == nil })

        var climbing = ServerRecord()
        climbing.files = [.init(.manifest, "../../x", []), .init(.policy, "relative", [])]
        #expect(ServerRecord(text: climbing.text).files.isEmpty)
    }

    @Test func aNewMachineGetsWhatIsSharedAndOnlyACopyOfTheRest() throws {
        let plan = try restore(on: .bare)
        let host = try run(plan, on: .bare)

        let shared = try #require(host.found.files[.k3sShared])
        for line in ["service-cidr: '10.96.0.0/16'", "disable+:\n  - 'servicelb'\n  - 'traefik'", "audit-policy-file="]
        {
            #expect(shared.contains(line))
        }
        #expect(!shared.contains("10.0.0.77"))
        #expect(!shared.contains("of-agents"))
        #expect(host.found.files[.k3sAgentToken] == "of-agents\n")

        let inPlace = host.installed.keys.filter { !$0.hasPrefix("/etc/martlet/servers/old-") }.sorted()
        #expect(inPlace == [Self.policy, Self.manifests + "/app.yaml", Self.manifests + "/traefik.yaml.skip"])
        #expect(inPlace.allSatisfy { plan.summary.contains(Line("file", "write " + $0)) })

        let own = try #require(host.installed.first { $0.key.hasSuffix("/config.yaml") })
        #expect(String(decoding: own.value, as: UTF8.self).contains("node-ip: '10.0.0.77'"))

        let words = host.done.compactMap { if case .report(let line) = $0 { line.text } else { nil } }.joined()
        for text in ["INSTALL_K3S_VERSION=v1.35.2+k3s1", "delete node old", "On worker: systemctl restart k3s-agent"] {
            #expect(words.contains(text))
        }
    }

    @Test(
        "a host that sets them otherwise is refused, unless a flag says to keep its own",
        arguments: [
            ("service-cidr", "10.43.0.0/16"), ("cluster-cidr", "10.244.0.0/16"), ("disable", "coredns"),
            ("secrets-encryption", "true"), ("kube-apiserver-arg", "audit-policy-file=/other"), ("agent-token", "mine"),
            ("supervisor-metrics", "true"),
        ])
    func contradiction(_ name: String, _ value: String) throws {
        let host = ModelHost.onSQLite.changed { $0.set(name, value) }
        let refusal = try #require(#expect(throws: PlanRefusal.self) { try restore(on: host) })
        #expect(refusal.description.contains(name))
        #expect(!refusal.description.contains("of-agents"))

        let kept = try run(try restore(on: host, keeping: true), on: host)
        #expect(
            host.found.k3s.handMadeShared.entries.keys.allSatisfy { kept.found.k3s.inheritedShared.entries[$0] == nil })
    }

    @Test(
        "an equal value, a default and a further argument are no contradiction, and k3s gets none twice",
        arguments: [
            ("service-cidr", "10.96.0.0/16"), ("cluster-cidr", "10.42.0.0/16"), ("disable", "traefik"),
            ("secrets-encryption", "off"), ("kube-apiserver-arg", "--event-ttl=2h"), ("node-ip", "10.0.0.1"),
        ])
    func agreement(_ name: String, _ value: String) throws {
        let host = ModelHost.onSQLite.changed { $0.set(name, value, in: K3sFacts.unitOrigin) }
        let k3s = try run(try restore(on: host), on: host).found.k3s
        #expect(k3s.list("service-cidr") == ["10.96.0.0/16"])
        #expect(k3s.list("disable").sorted() == ["servicelb", "traefik"])
    }

    @Test func aLaterInstallerMayRepeatAnInheritedSetting() throws {
        var host = try run(try restore(on: .bare), on: .bare)
        #expect(host.found.droppingRepeatedSettings.isEmpty)

        host.set("service-cidr", "10.96.0.0/16", in: K3sFacts.unitOrigin)
        let before = try #require(host.found.files[.k3sShared])
        let after = before.replacing("service-cidr: '10.96.0.0/16'\n", with: "")
        #expect(host.found.droppingRepeatedSettings == [.write(.k3sShared, after)])

        let started = host.changed { $0.found.k3s.token = "theirs" }
        #expect(started.found.droppingRepeatedSettings.isEmpty)

        let edited = host.changed { $0.found.files[.k3sShared] = before + "# The user's comment.\n" }
        #expect(edited.found.droppingRepeatedSettings.isEmpty)
    }

    @Test func aLaterInstallersOtherValueLeavesTheInheritedOneForTheDoctor() throws {
        var host = try run(try restore(on: .bare), on: .bare)
        host.set("service-cidr", "10.97.0.0/16", in: K3sFacts.unitOrigin)

        #expect(host.found.droppingRepeatedSettings.isEmpty)
    }

    @Test func theUsersFilesInTheDirectoriesOfK3sStayAndComeBack() throws {
        let host = ModelHost.onSQLite.changed { $0.found.k3s.usersFiles = ["tls/oidc.crt"] }
        #expect(try run(try restore(on: host), on: host).done.contains(.moveAsideK3s(keeping: ["tls/oidc.crt"])))

        let tls = HostLayout().k3sServer + "/tls"
        var record = ServerRecord()
        record.files = [.init(.policy, tls + "/oidc.crt", [1])]
        record.passedDirectories = ["/srv/a"]
        #expect(ServerRecord(text: record.text) == record)

        let steps = ServerTransfer(record: record, host: ModelHost.bare.found, takesManifests: true).steps
        #expect(steps == [.makeDirectory(tls), .makeDirectory("/srv/a"), .install(path: tls + "/oidc.crt", [1])])
    }

    @Test func noFileIsOverwritten() throws {
        let host = ModelHost.onSQLite.changed { $0.found.note(file: Self.policy, Array("mine".utf8)) }
        #expect(throws: PlanRefusal.self) { try restore(on: host) }
        #expect(try run(try restore(on: host, keeping: true), on: host).installed[Self.policy] == nil)
    }

    @Test func theSameServerKeepsItsSettingsAndHearsOfItsManifests() throws {
        let host = ModelHost.single.changed {
            $0.found.store?.cluster = ClusterFacts(uid: "backup")
            $0.set("disable", "coredns")
            $0.found.k3s.manifests = ["app.yaml", "later.yaml"]
            $0.found.note(file: Self.manifests + "/app.yaml", Array("changed".utf8))
        }

        let plan = try restore(on: host)
        #expect(plan.summary.contains { $0.topic == "warning" && $0.text.hasSuffix(": app.yaml, later.yaml") })

        let after = try run(plan, on: host)
        #expect(after.found.k3s.inheritedShared.entries == ["service-cidr": "10.96.0.0/16"])
        #expect(after.installed.keys.allSatisfy { $0.hasPrefix("/etc/martlet/servers/") })
    }

    @Test func aJoinSetsManifestsAsideAndInstallsOnlyTheSkipFiles() throws {
        var invitation = ModelHost.invitation
        invitation.server = Self.record.outline
        invitation.tokenHint = Invitation.hint(of: "theirs")
        let host = PlanTableTests.invited.changed {
            $0.installK3s(token: "own")
            $0.found.k3s.manifests = ["mine/a.yaml", "mine/b.yaml", "x.yaml.skip"]
            $0.secrets.server = Self.record
        }

        let joined = try run(try .join(invitation, SetupRequest(), on: host.found), on: host)

        #expect(joined.done.contains(.moveAsideManifests(["mine"])))
        #expect(
            joined.installed.keys.filter { $0.hasPrefix(Self.manifests) } == [Self.manifests + "/traefik.yaml.skip"])
        #expect(joined.found.k3s.list("service-cidr") == ["10.96.0.0/16"])

        for (name, value) in [("flannel-backend", "none"), ("token", "mine")] {
            #expect(throws: PlanRefusal.self) {
                try HostPlan.join(invitation, SetupRequest(), on: host.changed { $0.set(name, value) }.found)
            }
        }
    }

    @Test func onlyTheKeyOrTheLocationOutdatesTheUsersCopy() throws {
        func asksForCopy(_ host: ModelHost, location: String? = nil) throws -> Bool {
            var request = SetupRequest()
            request.backupLocation = location
            return try HostPlan.setup(request, on: host.found).steps.contains {
                if case .report(let line) = $0 { line.text.hasPrefix("Copy ") } else { false }
            }
        }

        #expect(try !asksForCopy(.single.changed { $0.found.k3s.token = "rotated" }))
        #expect(try asksForCopy(.single, location: "/mnt/nas/martlet"))
        #expect(try asksForCopy(.onSQLite))
    }
}
