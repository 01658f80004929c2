import Testing

@testable import MartletHostPlans

/// A host on which steps act as they do on a real one. It knows which cluster's data is where.
struct ModelHost: Sendable {
    static let key = RecoveryFile.Key(secret: "AGE-SECRET-KEY-1FIRST", recipient: "age1first")
    static let partner = StoreFacts.Member(id: 2, name: "pi2", peerURL: "https://10.0.0.2:2380")
    static let third = StoreFacts.Member(id: 3, name: "pi3", peerURL: "https://10.0.0.3:2380")

    var found = HostFacts()
    /// The names of the data in the store, in SQLite, and in the directories that were moved aside.
    var stored: String?
    var sqlite: String?
    /// The name of the data in k3s' embedded etcd.
    var etcd: String?
    var aside: [String] = []
    /// The steps that were run, those of nested plans too.
    var done: [Step] = []
    /// What `join` fetches.
    var secrets = ModelHost.recoveryFile
    /// The files that `Step.install` has written.
    var installed: [String: [UInt8]] = [:]

    /// A machine with the package, and without k3s.
    static var bare: ModelHost {
        var host = ModelHost()
        host.found.hostName = "pi1"
        host.found.fullHostName = "pi1"
        host.found.addresses = ["10.0.0.1"]
        host.found.installed = [.martlet, .volatileStore, .doctorTimer, .backupTimer]
        host.found.freshKey = key
        host.found.freshToken = "fresh"
        host.found.now = 1000
        return host
    }

    static var onSQLite: ModelHost { bare.changed { $0.installK3s(token: "own") } }

    static var onEtcd: ModelHost { bare.changed { $0.installK3sOnEtcd(token: "own") } }

    /// After `setup` on a k3s with SQLite.
    static var single: ModelHost { onSQLite.after { try HostPlan.setup(SetupRequest(), on: $0) } }

    static func member(beside others: [StoreFacts.Member]) -> ModelHost {
        single.after { try HostPlan.invite(replacing: nil, address: nil, seconds: 60, on: $0) }.changed {
            $0.found.store?.others = others
            $0.found.responding = Set(others.map(\.peerURL))
        }
    }

    static var invitation: Invitation {
        var invitation = Invitation()
        invitation.token = "martlet1.token"
        invitation.id = "abc"
        invitation.secret = Array(repeating: 7, count: 32)
        invitation.expiry = 2000
        invitation.names = [partner.name]
        invitation.peerURLs = [partner.peerURL]
        invitation.hasBackupsElsewhere = true
        invitation.cluster = cluster("cluster theirs")
        invitation.settings = recoveryFile.settings
        return invitation
    }

    /// That of another cluster.
    static var recoveryFile: RecoveryFile {
        var file = RecoveryFile()
        file.keys = [RecoveryFile.Key(secret: "AGE-SECRET-KEY-1THEIRS", recipient: "age1theirs")]
        file.k3sToken = "theirs"
        file.notifyURL = "https://ntfy.example/lab"
        file.settings = Settings([Settings.location: "/mnt/nas/martlet", Settings.recipients: "age1theirs"])
        return file
    }

    /// The name of some data stands for their cluster's UID.
    static func cluster(_ data: String?) -> ClusterFacts? {
        data.map { $0 == "empty" ? ClusterFacts() : ClusterFacts(uid: $0, createdSeconds: 0, keyCount: 612) }
    }

    /// The data that k3s would serve if it started now.
    var served: String? {
        if let etcd { return etcd }
        if found.isK3sAttached { return stored }

        let bootstraps = found.k3s.bootstrapsEtcd && !found.k3s.joinsEtcd && found.files[.k3sSQLite] == nil
        guard bootstraps else { return sqlite }
        return found.k3s.isEtcdBlocked ? nil : "a new etcd"
    }

    func changed(_ change: (inout ModelHost) -> Void) -> ModelHost {
        var host = self
        change(&host)
        return host
    }

    /// The host after a plan that must not be refused.
    func after(_ plan: (HostFacts) throws -> HostPlan) -> ModelHost {
        var host = self
        do {
            try host.run(try plan(found).steps)
        } catch {
            preconditionFailure("\(error)")
        }

        host.done = []
        host.found.freshKey = RecoveryFile.Key(secret: "AGE-SECRET-KEY-1SECOND", recipient: "age1second")
        host.found.freshToken = "fresher"
        return host
    }

    mutating func installK3s(token: String) {
        found.installed.insert(.k3s)
        found.enabled.insert(.k3s)
        found.running.insert(.k3s)

        found.k3s.version = "1.36.1"
        found.k3s.token = token
        found.k3s.hasSQLite = true
        sqlite = "cluster " + token
        found.k3s.cluster = Self.cluster(sqlite)
        found.k3s.hasRun = true
    }

    mutating func installK3sOnEtcd(token: String) {
        installK3s(token: token)
        set("cluster-init", "true")
        found.k3s.hasSQLite = false
        giveEtcd(sqlite.take())
    }

    private mutating func giveEtcd(_ data: String?) {
        aside += [etcd].compactMap { $0 }
        etcd = data
        found.k3s.etcd = data.map { _ in EtcdFacts() }
        found.k3s.etcd?.ownID = 1
        found.k3s.etcd?.hasQuorum = true
        found.k3s.cluster = Self.cluster(data)
        found.k3s.isEtcdBlocked = false
    }

    /// Gives k3s a hand-made setting.
    mutating func set(_ name: String, _ value: String, in origin: String = HostPath.k3sSettings) {
        var setting = K3sFacts.Setting(origin: origin, name: name, value: value)
        if origin == K3sFacts.unitOrigin { setting.source = .flag }
        setting.appends = setting.source == .flag
        found.k3s.settings.append(setting)
    }

    mutating func uninstallK3s() {
        for file in HostFile.allCases where file.rawValue.hasPrefix("/etc/rancher") { found.files[file] = nil }
        found.installed.remove(.k3s)
        found.enabled.remove(.k3s)
        found.running.remove(.k3s)

        found.k3s = K3sFacts()
        sqlite = nil
        etcd = nil
    }

    /// Runs steps until `limit` are done.
    ///
    /// - Parameter observer: Gets the host after each step.
    mutating func run(_ steps: [Step], limit: Int = .max, observer: (ModelHost) -> Void = { _ in }) throws {
        for step in steps where done.count < limit {
            if case .setUp(let request, _) = step {
                try run(try HostPlan.setup(request, on: found).steps, limit: limit, observer: observer)
            } else {
                done.append(step)
                apply(step)
                observer(self)
            }
        }
    }

    mutating func apply(_ step: Step) {
        switch step {
        case .mark(let mark): found.files[.unfinished] = mark?.text
        case .write(let file, let text): write(file, text)
        case .remove(let file):
            found.files[file] = nil
            found.k3s.settings.removeAll { $0.origin == file.rawValue }
        case .install(let path, let content):
            installed[path] = installed[path] ?? content
            found.note(file: path, installed[path])
        case .placeStore(let directory):
            found.disks = DiskFacts()
            found.disks.storeTarget = directory
        case .blockSQLite:
            aside += [sqlite.take()].compactMap { $0 }
            found.k3s.hasSQLite = false
            found.k3s.isSQLiteBlocked = true
        case .unblockSQLite: found.k3s.isSQLiteBlocked = false
        case .checkK3s(let uid):
            #expect(found.running.contains(.k3s))
            #expect(served != nil)
            if let uid { #expect(uid == served) }
        case .takeOver(let names, let file):
            for index in found.handMade.indices where found.handMade[index].file == file {
                for name in names { found.handMade[index].settings[name] = nil }
            }
        case .importEtcd: replaceStore(by: etcd)
        case .moveAsideEtcd: giveEtcd(nil)
        case .exportEtcd: giveEtcd(stored)
        case .blockEtcd: found.k3s.isEtcdBlocked = etcd == nil
        case .unblockEtcd: found.k3s.isEtcdBlocked = false
        case .saveEtcd: found.k3s.hadEtcd = true
        case .removeFromEtcd: found.k3s.etcd?.isRemoved = true
        case .put(HostKey.etcdOrigin, let value): found.store?.cluster?.etcdOrigin = EtcdOrigin(rawValue: value)
        case .keepFromBoot(let unit): found.enabled.remove(unit)
        case .enable(let unit): found.enabled.insert(unit)
        case .disable(let unit):
            found.enabled.remove(unit)
            apply(.stop(unit))
        case .retireK3s: apply(.disable(.k3s))
        case .startMemberAtNewAddress: startMember(nil)
        case .stop(let unit):
            found.running.remove(unit)
            if unit == .martlet { found.store?.contents = nil }
        case .start(let unit): start(unit)
        case .startMember(let flag): startMember(flag)
        case .startVolatileStore:
            found.running.insert(.volatileStore)
            found.store?.contents?.hasVolatileMark = true
        case .delete(HostKey.volatileMark): found.store?.contents?.hasVolatileMark = false
        case .moveAsideStore: replaceStore(by: nil)
        case .moveAsideK3s, .moveAsideK3sKeys:
            aside += [sqlite.take()].compactMap { $0 }
            giveEtcd(nil)
            if case .moveAsideK3s = step { found.k3s.token = nil }
            found.k3s.hasSQLite = false
            found.k3s.isSQLiteBlocked = false
        case .importSQLite: replaceStore(by: sqlite)
        case .exportSQLite:
            aside += [sqlite].compactMap { $0 }
            sqlite = stored
            found.k3s.hasSQLite = true
            found.k3s.isSQLiteBlocked = false
            found.k3s.cluster = Self.cluster(sqlite)
        case .restore: replaceStore(by: "backup")
        case .fetchSecrets: write(.inheritance, secrets.text)
        case .removeMember: found.store?.own = nil
        case .removeStoreOnly(let id, _): found.store?.others.removeAll { $0.id == id }
        case .writeAttachment(let path, let text): found.attachments[path] = text
        case .moveAsideManifests(let names): found.k3s.manifests.removeAll(where: names.contains)
        case .findMembers: startMember(nil)
        case .setUp: Issue.record("`run` replaces this step by the plan of setup")

        // The model has no other keys, no directories and no Kubernetes objects.
        case .put, .delete, .giveUpHistories, .recordServer, .invite, .inviteStoreOnly, .makeDirectory,
            .prepareDirectory, .releaseFinalizers:
            break

        // These steps only check, wait or print.
        case .tryDirectory, .claimRestore, .checkBucket, .sendTestMessage, .checkClosed, .trialRestore, .tryJoin,
            .awaitVote, .awaitMoved, .report:
            break
        }
    }

    private mutating func write(_ file: HostFile, _ text: String) {
        found.files[file] = text
        if file == .k3sShared || file == .k3sElections { readSettings(text, of: file) }

        found.keys[file] = text.split(separator: "\n").filter { $0.hasPrefix("AGE-") }.map {
            RecoveryFile.Key(
                secret: String($0), recipient: "age1" + $0.dropFirst("AGE-SECRET-KEY-1".count).lowercased())
        }
    }

    private mutating func readSettings(_ text: String, of file: HostFile) {
        let origin = file.rawValue
        found.k3s.settings.removeAll { $0.origin == origin }

        for line in text.split(separator: "\n") where !line.hasPrefix("#") {
            let values = line.split(separator: "'").dropFirst().map { String($0) }
            guard !line.hasPrefix(" ") else {
                found.k3s.settings[found.k3s.settings.count - 1].values +=
                    values.isEmpty ? [String(line.dropFirst(4))] : values
                continue
            }

            var setting = K3sFacts.Setting(
                origin: origin, name: String(line.prefix { $0 != ":" && $0 != "+" }), values: values)
            setting.isOwn = true
            // The inspector reads the token's file.
            if setting.name == "agent-token-file" { setting.values = [found.files[.k3sAgentToken] ?? ""] }
            setting.appends = values.isEmpty
            found.k3s.settings.append(setting)
        }
    }

    private mutating func start(_ unit: Unit) {
        found.running.insert(unit)
        guard unit == .k3s, let file = found.files[.k3sToken] else { return }
        found.k3s.token = found.k3s.handMadeSecret ?? Settings(text: file)["K3S_TOKEN"]
    }

    private mutating func replaceStore(by data: String?) {
        aside += [stored].compactMap { $0 }
        stored = data
        found.store = data.map { _ in StoreFacts() }
        found.store?.cluster = Self.cluster(data)
    }

    private mutating func startMember(_ flag: Step.OneTimeFlag?) {
        var store = found.store ?? StoreFacts()
        if case .join = flag {
            stored = stored ?? "cluster theirs"
            store.others = [Self.partner]
        }
        if flag == .forceNewCluster { store.others = [] }
        stored = stored ?? "empty"

        var contents = store.contents ?? StoreFacts.Contents()
        contents.keyCount = stored == "empty" ? 0 : 612
        contents.hasK3sData = stored != "empty" && stored != "kubeadm"
        store.contents = contents

        let origin = store.cluster?.etcdOrigin
        store.cluster = Self.cluster(stored)
        store.cluster?.etcdOrigin = origin
        store.own = StoreFacts.Member(id: 1, name: found.hostName, peerURL: found.settings[Settings.peerURL] ?? "")
        store.isEnrolled = store.isEnrolled || flag != nil
        store.hasQuorum = true

        found.store = store
        found.running.insert(.martlet)
    }
}
