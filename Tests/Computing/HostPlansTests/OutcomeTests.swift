import Testing

@testable import MartletHostPlans

/// Which cluster k3s has after a command, on hosts as people have them.
@Suite struct OutcomeTests {
    private func setup(_ host: ModelHost, _ change: (inout SetupRequest) -> Void = { _ in }) throws(PlanRefusal)
        -> HostPlan
    {
        var request = SetupRequest()
        change(&request)
        return try .setup(request, on: host.found)
    }

    private func words(_ plan: HostPlan) -> String { plan.summary.map(\.description).joined(separator: "\n") }

    @Test func thePlanNamesTheClusterAndTheCheckComparesIt() throws {
        let plan = try setup(.onSQLite)

        #expect(plan.summary.first == Line("data", "k3s gets the cluster cluster  (16 minutes old, 612 keys)"))
        #expect(plan.steps.contains(.checkK3s(uid: "cluster own")))
        #expect(words(plan).contains("Leases"))
    }

    @Test func aK3sWhoseDataAreNotFoundGetsNoEmptyCluster() throws {
        let elsewhere = ModelHost.onSQLite.changed {
            $0.found.k3s.hasSQLite = false
            $0.found.k3s.token = nil
        }
        let stale = ModelHost.onSQLite.changed { $0.found.k3s.servedUID = "another" }

        for host in [elsewhere, stale] {
            #expect(#expect(throws: PlanRefusal.self) { try setup(host) }?.description.contains("data-dir") == true)
        }

        #expect(words(try setup(elsewhere) { $0.startsAfresh = true }).contains("All its pods will stop"))
        _ = try setup(elsewhere.changed { $0.found.k3s.hasRun = false })
        _ = try setup(.onSQLite.changed { $0.found.k3s.servedUID = "cluster own" })
    }

    @Test("a cluster is given up only by a flag, or by a yes to a question that names it")
    func offers() throws {
        let member = ModelHost.member(beside: [ModelHost.partner]).changed {
            $0.uninstallK3s()
            $0.installK3s(token: "new")
        }
        let ofImport = ModelHost.single.changed {
            $0.uninstallK3s()
            $0.installK3s(token: "own")
        }

        for (host, startsAfresh) in [(PlanTableTests.reinstalled, true), (member, false), (ofImport, false)] {
            let offer = try #require(#expect(throws: PlanRefusal.self) { try setup(host) }?.offer)
            #expect(offer.startsAfresh == startsAfresh)
            #expect(offer.question.contains(host.found.titleOfK3sData))
            #expect(offer.question.contains(host.found.titleOfStore))
            _ = try setup(host) { $0.startsAfresh = offer.startsAfresh }
        }
    }

    @Test func aK3sThatHasLostItsSettingsIsBlockedAndComesBack() {
        let lost = ModelHost.single.changed { host in
            for file in HostFile.allCases where file.rawValue.hasPrefix("/etc/rancher") { host.found.files[file] = nil }
        }
        #expect(lost.served == nil)
        #expect(lost.found.k3s.isSQLiteBlocked)
        #expect(lost.after { try .setup(SetupRequest(), on: $0) }.served == "cluster own")

        let left = lost.after { try .leave(on: $0) }
        #expect(left.served == "cluster own")
        #expect(!left.found.k3s.isSQLiteBlocked)
    }

    @Test func aK3sThatIsMeantToStayOffStaysOff() {
        let off = ModelHost.onSQLite.changed {
            $0.found.running.remove(.k3s)
            $0.found.enabled.remove(.k3s)
        }

        let attached = off.after { try .setup(SetupRequest(), on: $0) }
        for host in [attached, attached.after { try .leave(on: $0) }] {
            #expect(host.served == "cluster own")
            #expect(host.found.running.union(host.found.enabled).isDisjoint(with: [.k3s]))
        }

        let stopped = ModelHost.single.changed { $0.found.running.remove(.k3s) }
        #expect(stopped.after { try .setup(SetupRequest(), on: $0) }.found.running.contains(.k3s))
    }

    @Test func aMemberStartsAtBootBeforeItCanVote() throws {
        let steps = try HostPlan.join(ModelHost.invitation, SetupRequest(), on: PlanTableTests.invited.found).steps
        let start = try #require(steps.firstIndex(of: .startMember(.join(token: "martlet1.token"))))
        #expect(steps[..<start].contains(.enable(.martlet)))
    }

    @Test func aNewRestoreDoesNotPassForTheEndOfAnEarlierOne() throws {
        let host = ModelHost.single.changed { $0.found.files[.unfinished] = Unfinished.restored.text }
        let steps = try Situation("", host, .restore()).plan(on: host.found).steps
        #expect(steps.contains { if case .restore = $0 { true } else { false } })

        var request = RestoreRequest()
        request.toTime = "5s ago"
        var choice = BackupSelection(toTime: "2026-01-31T12:00:00Z")
        choice.location = "/mnt/my nas"
        #expect(request.command(choosing: choice) == "martletctl restore '/mnt/my nas' --to-time 2026-01-31T12:00:00Z")
    }

    @Test(
        "a harmless setting stops no command",
        arguments: [
            ("config", HostPath.k3sSettings), ("data-dir", "/mnt/ssd/k3s"), ("cluster-init", "no"),
            ("cluster-init", "False"),
            ("datastore-endpoint", ""), ("node-ip", "10.9.9.9"),
        ])
    func harmless(_ name: String, _ value: String) {
        let host = ModelHost.onSQLite.changed { $0.set(name, value) }.after { try .setup(SetupRequest(), on: $0) }
        #expect(host.after { try Situation("", host, .restore()).plan(on: $0) }.served == "backup")
        #expect(host.after { try .leave(on: $0) }.served == "cluster own")
    }

    @Test func onlyTheWayToSQLiteMindsClusterInit() throws {
        let host = ModelHost.single.changed { $0.set("cluster-init", "true") }
        _ = try Situation("", host, .restore()).plan(on: host.found)
        #expect(throws: PlanRefusal.self) { try HostPlan.leave(on: host.found) }
    }

    @Test func theLogMayHaveItsOwnDisk() throws {
        let host = ModelHost.single.changed {
            $0.found.handMade = [("/etc/default/martlet", Settings([Settings.logDirectory: "/mnt/fast/wal"]))]
            $0.found.extraArguments = ["--log-level=debug"]
        }

        let restored = host.after { try Situation("", host, .restore()).plan(on: $0) }
        #expect(restored.found.files[.dropIn]?.hasSuffix("[Unit]\nRequiresMountsFor=/mnt/fast/wal\n") == true)

        #expect(throws: PlanRefusal.self) { try setup(host.changed { $0.found.extraArguments = ["--data-dir=/x"] }) }

        for arguments in [["--wal-dir=/mnt/log"], ["--wal-dir", "/mnt/log", "--log-level=debug"]] {
            let flagged = host.changed { $0.found.extraArguments = arguments }
            #expect(flagged.found.layout.log == "/mnt/log")
            _ = try Situation("", flagged, .restore()).plan(on: flagged.found)
        }
    }

    @Test func theUsersTokenWinsUntilTheStoreHasData() {
        let before = ModelHost.bare.changed { $0.set("token", "mine") }.after { try .setup(SetupRequest(), on: $0) }
        let after = ModelHost.bare.after { try .setup(SetupRequest(), on: $0) }.changed { $0.set("token", "mine") }

        #expect(before.found.record?.k3sToken == "mine")
        #expect(after.after { try .setup(SetupRequest(), on: $0) }.found.record?.k3sToken == "mine")

        let opened = HostFile.allCases.filter { $0.rawValue.contains("config.yaml.d") && after.found.files[$0] != nil }
        for file in opened {
            #expect(!file.isSecret, "\(file)")
            #expect(after.found.files[file]?.contains("fresh") == false, "\(file)")
        }
    }

    @Test func membersUseTheNodesAddress() {
        let host = ModelHost.single.changed {
            $0.found.addresses.append("192.168.7.1")
            $0.set("node-ip", "192.168.7.1,fd00::1")
        }

        let grown = host.after { try .invite(replacing: nil, address: nil, seconds: 60, on: $0) }
        #expect(grown.found.settings[Settings.peerURL] == "https://192.168.7.1:2380")
    }

    @Test func theStoreFollowsK3sToItsDisk() throws {
        var host = ModelHost.onSQLite.changed { $0.found.disks.k3sDirectory = "/mnt/ssd/rancher/k3s/server/db" }
        #expect(words(try setup(host)).contains("first make /var/lib/martlet a symlink"))

        host.found.disks.directoryBesideK3s = "/mnt/ssd/martlet-store"
        let dropIn = host.after { try .setup(SetupRequest(), on: $0) }.found.files[.dropIn]
        #expect(dropIn?.hasSuffix("StateDirectory=\n[Unit]\nRequiresMountsFor=/mnt/ssd/martlet-store\n") == true)
    }

    @Test func leaveSaysToDrainFirst() throws {
        let plan = try HostPlan.leave(on: ModelHost.member(beside: [ModelHost.partner, ModelHost.third]).found)
        #expect(words(plan).contains("k3s kubectl drain pi1"))
    }
}
