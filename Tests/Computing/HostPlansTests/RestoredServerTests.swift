import Testing

@testable import MartletHostPlans

/// Upgrades of k3s and changes of its settings: what the saved server settings keep, and what a restore makes of it.
@Suite struct RestoredServerTests {
    private static let keyPath = "/srv/keys.yaml"
    private static let network = ["service-cidr": ["10.96.0.0/16"]]
    private static let ownKeys = ["kube-apiserver-arg": ["encryption-provider-config=" + keyPath]]

    private let host = ModelHost.single.changed { $0.found.store?.cluster = ClusterFacts(uid: "backup") }

    /// Returns a record as it is read back from the store.
    private func record(_ settings: [String: [String]], keys: String? = nil, after earlier: ServerRecord? = nil)
        -> ServerRecord
    {
        var record = ServerRecord()
        record.settings = settings
        if let keys { record.files = [.init(.policy, Self.keyPath, Array(keys.utf8))] }
        if let earlier { record.keepOldValues(of: earlier) }
        return ServerRecord(text: record.text)
    }

    private func record(
        release: String, at revision: Int64 = 0, after earlier: ServerRecord = ServerRecord(),
        beside others: [ServerRecord] = []
    ) -> ServerRecord {
        var record = ServerRecord()
        record.release = release
        record.noteUpgrade(since: earlier, beside: others, revision: revision, installedSeconds: nil)
        return ServerRecord(text: record.text)
    }

    private func backup(_ server: ServerRecord, secrets: SecretKeys = .notEncrypted) -> BackupFacts {
        var backup = BackupFacts()
        backup.location = "/mnt/nas/martlet"
        backup.cluster = ClusterFacts(uid: "backup")
        backup.hasK3sData = true
        backup.k3sToken = host.found.k3s.token
        backup.server = server
        backup.secrets = secrets
        return backup
    }

    @Test func theFirstValueStaysUntilItIsBack() {
        let dropped = record([:], after: record(Self.network))
        let changedAgain = record(["service-cidr": ["10.97.0.0/16"]], after: dropped)

        #expect(dropped.oldValues == ["service-cidr": "10.96.0.0/16"])
        #expect(changedAgain.oldValues == dropped.oldValues)
        #expect(record([:], after: dropped) == dropped)
        #expect(record(Self.network, after: changedAgain).oldValues.isEmpty)
    }

    @Test(arguments: [
        ["secrets-encryption": ["true"]], ownKeys, ["service-cidr": ["10.43.0.0/16"]], ["cluster-dns": ["10.43.0.10"]],
        ["disable": ["traefik"]], ["secrets-encryption-provider": ["secretbox"]],
    ])
    func aHarmlessChangeLeavesNoOldValue(settings: [String: [String]]) {
        #expect(record(settings, after: record([:])).oldValues.isEmpty)
    }

    @Test func rotatedKeysAreKeptWithinALimit() {
        let rotated = record(Self.ownKeys, keys: "b", after: record(Self.ownKeys, keys: "a"))
        #expect(rotated.oldValues.isEmpty)

        var latest = record([:], after: rotated)
        #expect(latest.oldValues == [SharedSettings.encryptionFile: Self.keyPath])
        #expect(latest.earlierKeyFiles.map(\.content) == [Array("b".utf8), Array("a".utf8)])
        #expect(latest.outline.earlierKeyFiles.isEmpty)

        for digit in 1...5 {
            latest = record(Self.ownKeys, keys: String(repeating: "\(digit)", count: 12_000), after: latest)
        }
        #expect(latest.earlierKeyFiles.compactMap { $0.content?.first } == Array("43ba".utf8))
    }

    @Test func aRestoreUndoesAChangeUnlessTheHostRepeatsIt() {
        var changed = record(["service-cidr": ["10.97.0.0/16"]], after: record(Self.network))
        changed.revertNetworks(unlessIn: changed.shared)
        #expect(changed.settings == ["service-cidr": ["10.97.0.0/16"]])

        changed.revertNetworks(unlessIn: SharedSettings())
        #expect(changed.settings == Self.network)
    }

    @Test func theSameServerGetsBackWhatItsDataNeeds() throws {
        let server = record(Self.network.merging(Self.ownKeys) { $1 }, keys: "a")
        let backup = backup(server, secrets: .inFile(path: Self.keyPath))
        var request = RestoreRequest()
        #expect(RestoredServer(request, from: backup, on: host.found).keyFile == server.keyFile)

        var restored = host
        try restored.run(try HostPlan.restore(request, from: backup, on: host.found).steps)
        #expect(restored.found.k3s.inheritedShared == server.shared)

        restored.found.note(file: Self.keyPath, Array("a".utf8))
        #expect(backup.warningsAboutK3s(request, on: restored.found).isEmpty)

        request.keepsK3sSettings = true
        let kept = RestoredServer(request, from: backup, on: host.found)
        #expect(kept.settings.isEmpty)
        #expect(kept.keyFile == nil)
        #expect(kept.lines.count == 3)
    }

    @Test func theUsersOwnValueStaysWithAWarning() {
        let host = host.changed { $0.set("service-cidr", "10.97.0.0/16") }
        let server = RestoredServer(RestoreRequest(), from: backup(record(Self.network)), on: host.found)

        #expect(server.settings.isEmpty)
        #expect(server.lines.first?.text.contains("10.97.0.0/16 here, and 10.96.0.0/16 in the backup") == true)
    }

    @Test func anUpgradeBeginsWithItsFirstServerAndOutlastsADowngrade() {
        let old = record(release: "v1.35.9+k3s1")
        let first = record(release: "v1.35.10+k3s1", at: 10, after: old, beside: [old])
        let second = record(release: first.release, at: 20, after: old, beside: [first])
        let downgraded = record(release: old.release, at: 30, after: first)
        let retried = record(release: first.release, at: 40, after: downgraded, beside: [downgraded])

        #expect([old, first, second, downgraded, retried].map(\.upgrade?.revision) == [nil, 10, 10, 10, 40])
        #expect(K3sUpgrade.latest(in: [retried, downgraded]) == retried.upgrade)
    }

    @Test(arguments: [("v1.36.1+k3s1", true), (nil, true), ("v1.35.2+k3s1", false), ("v1.35.2-k3s1", false)])
    func aPlanThatMayUpgradeIsNamedAndKept(version: String?, isNamed: Bool) throws {
        var backup = backup(record(release: "v1.35.2+k3s1"))
        backup.upgradeOrders.plans = [.init(path: "upgrades/servers", version: version)]
        let plan = try HostPlan.restore(RestoreRequest(), from: backup, on: host.found)

        #expect(plan.summary.contains { $0.text.contains("upgrades/servers") } == isNamed)
        #expect(!plan.texts(on: HostLayout()).joined().contains("upgrades/servers"))
    }

    @Test func k3sNeverStartsOnPlansThatAreToBeDropped() throws {
        var backup = backup(record(release: "v1.35.2+k3s1"))
        backup.upgradeOrders.plans = [.init(path: "upgrades/servers", version: nil)]
        var request = RestoreRequest()
        request.dropsUpgradePlans = true
        let deletion = Step.delete(key: UpgradeOrders.planPrefix + "upgrades/servers")

        var restored = host
        try restored.run(try HostPlan.restore(request, from: backup, on: host.found).steps) { state in
            let hasPlans = state.done.contains(.mark(.restored)) && !state.done.contains(deletion)
            if hasPlans { #expect(!state.found.isK3sWanted) }
        }

        #expect(restored.done.contains(deletion))
        #expect(restored.found.enabled.contains(.k3s))
        #expect(request.command(choosing: backup.choice).hasSuffix("--without-upgrade-plans"))
    }

    @Test(arguments: [("1.35.2", true), ("1.36.1", false)])
    func theLastLineNamesTheDowngradeOfOtherServers(installed: String, isNamed: Bool) throws {
        let host = host.changed { $0.found.k3s.version = installed }
        var backup = backup(record(release: "v1.35.2+k3s1"))
        backup.members = [ModelHost.partner, ModelHost.third]
        let plan = try HostPlan.restore(RestoreRequest(), from: backup, on: host.found)

        let last = try #require(plan.steps.last)
        #expect("\(last)".contains("If pi2 or pi3 has a newer k3s than 1.35.2") == isNamed)
    }

    @Test(arguments: [("1.35.2", false), ("1.36.1", true)])
    func joinWarnsOfAnotherVersion(installed: String, warns: Bool) throws {
        var invitation = ModelHost.invitation
        invitation.server = record(release: "v1.35.2+k3s1")
        var host = ModelHost.onSQLite.found
        host.k3s.version = installed
        host.responding = Set(invitation.peerURLs)

        let warnings = try HostPlan.join(invitation, SetupRequest(), on: host).summary.filter { $0.topic == "warning" }
        #expect(warnings.contains { $0.text.contains("INSTALL_K3S_VERSION=v1.35.2+k3s1") } == warns)
    }

    @Test(arguments: ["1.35.2", "1.36.1"])
    func anotherVersionGetsAWarningAndNoRefusal(installed: String) throws {
        let host = host.changed { $0.found.k3s.version = installed }
        var backup = backup(record(release: "v1.35.2+k3s1"))
        backup.k3sReleases = ["pi1": "v1.35.2+k3s1"]
        let plan = try HostPlan.restore(RestoreRequest(), from: backup, on: host.found)

        let warns = plan.summary.contains { $0.topic == "warning" && $0.text.contains("_VERSION=v1.35.2+k3s1") }
        #expect(warns == (installed != "1.35.2"))
        #expect(plan.summary.contains(Line("version", "k3s v1.35.2+k3s1")))
        #expect(!plan.needsPerson)
    }
}
