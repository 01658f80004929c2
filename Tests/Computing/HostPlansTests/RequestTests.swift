import Testing

@testable import MartletHostPlans

/// A command keeps its request, and its advice follows from the state.
@Suite struct RequestTests {
    private static let url = "https://user:password@ntfy.example/lab"

    @Sendable private static func flags(_ request: inout SetupRequest) {
        request.backupLocation = "/mnt/my nas/martlet"
        request.notifyURL = url
        request.heartbeatURL = url + "/ping"
        request.name = "chosen"
        request.address = "10.0.0.1"
        request.key = ModelHost.recoveryFile
        request.keyPath = "copy.key"
    }

    /// The host after each step that leaves the command unfinished.
    private func interruptions(of situation: Situation) throws -> [ModelHost] {
        var host = situation.host
        var found = [ModelHost]()
        try host.run(try situation.plan(on: host.found).steps) { found.append($0) }
        return found.filter { $0.found.state.progress != .idle }
    }

    private func words(_ situation: Situation) throws -> (plan: String, end: String) {
        let plan = try situation.plan(on: situation.host.found)
        let reports = plan.steps.compactMap { if case .report(let line) = $0 { line.text } else { nil } }
        return (plan.summary.map(\.text).joined(separator: "\n"), reports.joined(separator: "\n"))
    }

    @Test(
        "a plain setup finishes with the flags of the interrupted one",
        arguments: [ModelHost.bare, .onSQLite, .onEtcd, .single])
    func flagsSurvive(_ start: ModelHost) throws {
        let situation = Situation("", start, .setup(Self.flags))
        let whole = start.after { try situation.plan(on: $0) }.found

        for host in try interruptions(of: situation) {
            let note: Comment = "killed after \(String(describing: host.done.last))"
            let plan = try HostPlan.setup(SetupRequest(), on: host.found)
            let found = host.after { _ in plan }.found

            #expect(found.record == whole.record, note)
            #expect(found.settings == whole.settings, note)
            #expect(found.keys[.identity] == whole.keys[.identity], note)
            #expect(found.files[.request] == nil, note)

            // The receiver may run in the cluster that is down.
            #expect(!plan.texts(on: HostLayout()).contains("send a test notification"), note)

            let shown = host.found.files.filter { !$0.key.isSecret }.map(\.value) + plan.summary.map(\.text)
            #expect(!shown.contains { $0.contains("password") }, note)
        }
    }

    @Test func aNewFlagWinsAndAConsentIsNotReplayed() throws {
        let situation = Situation(
            "", PlanTableTests.reinstalled,
            .setup {
                $0.startsAfresh = true
                $0.notifyURL = Self.url
                $0.backupLocation = "/mnt/first"
            })
        let host = try #require(try interruptions(of: situation).first)
        #expect(SetupRequest(savedOn: host.found).startsAfresh == nil)

        let finish = Situation("", host, .setup { $0.notifyURL = "" })
        let record = host.after { try finish.plan(on: $0) }.found.record
        #expect(record?.notifyURL == "")
        #expect(record?.backupLocation == "/mnt/first")
    }

    @Test func savedFlagsServeNoOtherCommand() throws {
        let situation = Situation("", .onSQLite, .setup { $0.backupLocation = "/mnt/first" })
        var host = try #require(try interruptions(of: situation).first)
        host.found.responding = [ModelHost.partner.peerURL]

        let joined = host.after { try .join(ModelHost.invitation, SetupRequest(), on: $0) }
        #expect(joined.found.record?.backupLocation == "/mnt/nas/martlet")
        #expect(host.after { try .leave(on: $0) }.found.files[.request] == nil)

        // The command was killed before its mark, and so has not begun.
        host.found.files[.unfinished] = nil
        let plain = host.after { try .setup(SetupRequest(), on: $0) }.found
        #expect(plain.record?.backupLocation == HostPath.localBackups)
        #expect(plain.files[.request] == nil)
    }

    @Test func inviteAndRestoreKeepTheirAddress() throws {
        let start = ModelHost.single.changed { $0.found.addresses.append("192.168.7.1") }
        var request = RestoreRequest()
        var backup = BackupFacts()
        request.address = "192.168.7.1"
        backup.location = HostPath.localBackups

        let invite = try HostPlan.invite(replacing: nil, address: request.address, seconds: 60, on: start.found)
        let restore = try HostPlan.restore(request, from: backup, on: start.found)

        for (plan, mark) in [(invite, Unfinished.changing), (restore, .restored)] {
            var host = start
            try host.run(plan.steps, limit: 1 + (try #require(plan.steps.firstIndex(of: .mark(mark)))))
            let settings = host.after { try .setup(SetupRequest(), on: $0) }.found.settings
            #expect(settings[Settings.peerURL] == "https://192.168.7.1:2380")

            host.found.addresses = ["10.0.0.1"]
            #expect(SetupRequest(savedOn: host.found).address == nil)
        }
    }

    @Test func aJoinWithANewCodeKeepsItsFlags() throws {
        var request = SetupRequest()
        request.name = "chosen"
        var host = PlanTableTests.invited
        let steps = try HostPlan.join(ModelHost.invitation, request, on: host.found).steps
        try host.run(steps, limit: 1 + (try #require(steps.firstIndex(of: .mark(.joining(invitation: ""))))))

        var next = ModelHost.invitation
        next.id = "next"
        #expect(host.after { try .join(next, SetupRequest(), on: $0) }.found.memberName == "chosen")
    }

    @Test func theListForEtcdRepeatsEveryFlag() {
        let situation = Situation("", EtcdTests.oneOfThree, .setup(Self.flags))
        let refusal = #expect(throws: PlanRefusal.self) { try situation.plan(on: situation.host.found) }

        let command =
            "pi1# martletctl setup --backup-to '/mnt/my nas/martlet' --notify \(Self.url) --heartbeat \(Self.url)/ping "
            + "--name chosen --address 10.0.0.1 --key copy.key\n"
        #expect(refusal?.description.contains(command) == true)
        #expect(refusal?.checks.last == .sendTestMessage(notifyURL: Self.url, heartbeatURL: Self.url + "/ping"))
    }

    @Test func theWayBackToEtcdKeepsThePods() throws {
        let grown = EtcdTests.moved.after { try .invite(replacing: nil, address: nil, seconds: 60, on: $0) }
        let member = grown.changed {
            $0.found.store?.others = [ModelHost.partner]
            $0.found.responding = [ModelHost.partner.peerURL]
        }

        let end = try words(Situation("", member, .leave)).end
        #expect(end.contains("enable --now k3s"))
        #expect(end.contains("Only if this host leaves permanently"))

        #expect(try words(Situation("", grown, .leave)).end.contains("On each server that has left"))
        #expect(try !words(Situation("", EtcdTests.moved, .leave)).end.contains("On each server"))

        let fromSQLite = try words(Situation("", .member(beside: [ModelHost.partner]), .leave)).end
        #expect(fromSQLite.contains("k3s-killall.sh"))
        #expect(!fromSQLite.contains("etcd"))

        let copy = member.changed { $0.found.store?.isCopy = true }
        #expect(try !words(Situation("", copy, .leave)).end.contains("delete node"))
    }

    @Test func onlySettingsThatTheHostLacksAreReportedAsMissing() throws {
        var record = ServerRecord()
        record.settings = [
            "tls-san": ["lab"], "node-ip": ["10.0.0.2"], "node-label": ["a=b"], "kubelet-arg": ["max-pods=9", "v=2"],
        ]
        let host = ModelHost.onSQLite.changed {
            for (name, value) in [("tls-san", "lab"), ("node-ip", "10.0.0.1"), ("kubelet-arg", "--max-pods=50")] {
                $0.set(name, value)
            }
        }

        let advice = ServerTransfer(record: record, host: host.found, takesManifests: false).advice
        try #require(advice.count == 1)
        #expect(advice[0].text.contains(": kubelet-arg, node-label. "))
    }
}
