@testable import HostPlans

/// A host on which steps act as they do on a real one. It knows which cluster's data are where.
struct ModelHost: Sendable {
    static let key = RecoveryFile.Key(secret: "AGE-SECRET-KEY-1FIRST", recipient: "age1first")
    static let partner = StoreFindings.Member(id: 2, name: "pi2", peerURL: "https://10.0.0.2:2380")
    static let third = StoreFindings.Member(id: 3, name: "pi3", peerURL: "https://10.0.0.3:2380")

    var found = HostFindings()
    /// The names of the data in the store, in SQLite, and in the folders that were set aside.
    var stored: String?
    var sqlite: String?
    var aside: [String] = []
    /// The steps that were carried out, those of nested plans too.
    var done: [Step] = []

    /// A machine with the package, and without k3s.
    static var bare: ModelHost {
        var host = ModelHost()
        host.found.hostName = "pi1"
        host.found.addresses = ["10.0.0.1"]
        host.found.installed = [.martlet, .volatileStore, .doctorTimer, .backupTimer]
        host.found.freshKey = key
        host.found.freshToken = "fresh"
        host.found.now = 1000
        return host
    }

    static var onSQLite: ModelHost { bare.changed { $0.installK3s(token: "own") } }

    /// After `setup` on a k3s with SQLite.
    static var single: ModelHost { onSQLite.after { try HostPlan.setup(SetupRequest(), on: $0) } }

    static func member(beside others: [StoreFindings.Member]) -> ModelHost {
        single.after { try HostPlan.invite(replacing: nil, address: nil, seconds: 60, on: $0) }.changed {
            $0.found.store?.others = others
            $0.found.answering = Set(others.map(\.peerURL))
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

    /// The data that k3s would serve if it started now.
    var served: String? { found.isK3sAttached ? stored : sqlite }

    func changed(_ change: (inout ModelHost) -> Void) -> ModelHost {
        var host = self
        change(&host)
        return host
    }

    /// The host after a plan that must not be refused.
    func after(_ plan: (HostFindings) throws -> HostPlan) -> ModelHost {
        var host = self
        do { try host.run(try plan(found).steps) } catch { preconditionFailure("\(error)") }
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
    }

    mutating func uninstallK3s() {
        for file in HostFile.allCases where file.rawValue.hasPrefix("/etc/rancher") { found.files[file] = nil }
        found.installed.remove(.k3s)
        found.enabled.remove(.k3s)
        found.running.remove(.k3s)
        found.k3s = K3sFindings()
        sqlite = nil
    }

    /// Carries out steps until `limit` are done.
    mutating func run(_ steps: [Step], limit: Int = .max) throws {
        for step in steps where done.count < limit {
            if case .setUp(let request) = step {
                try run(try HostPlan.setup(request, on: found).steps, limit: limit)
            } else {
                done.append(step)
                apply(step)
            }
        }
    }

    private mutating func apply(_ step: Step) {
        switch step {
        case .mark(let mark): found.files[.unfinished] = mark?.text
        case .write(let file, let text): write(file, text)
        case .remove(let file): found.files[file] = nil
        case .takeOver(let names, let file):
            for index in found.handMade.indices where found.handMade[index].file == file {
                for name in names { found.handMade[index].settings[name] = nil }
            }
        case .enable(let unit): found.enabled.insert(unit)
        case .disable(let unit):
            found.enabled.remove(unit)
            apply(.stop(unit))
        case .stop(let unit):
            found.running.remove(unit)
            if unit == .martlet { found.store?.contents = nil }
        case .start(let unit): start(unit)
        case .startMember(let flag): startMember(flag)
        case .startVolatileStore:
            found.running.insert(.volatileStore)
            found.store?.contents?.hasVolatileMark = true
        case .delete(HostKey.volatileMark): found.store?.contents?.hasVolatileMark = false
        case .setAsideStore: replaceStore(by: nil)
        case .setAsideK3s, .setAsideK3sKeys:
            aside += [sqlite.take()].compactMap { $0 }
            if step == .setAsideK3s { found.k3s.token = nil }
            found.k3s.hasSQLite = false
        case .importSQLite: replaceStore(by: sqlite)
        case .exportSQLite:
            aside += [sqlite].compactMap { $0 }
            sqlite = stored
            found.k3s.hasSQLite = true
        case .restore: replaceStore(by: "backup")
        case .fetchSecrets: write(.inheritance, Self.recoveryFile.text)
        case .removeMember: found.store?.own = nil
        default: break
        }
    }

    private mutating func write(_ file: HostFile, _ text: String) {
        found.files[file] = text
        found.keys[file] = text.split(separator: "\n").filter { $0.hasPrefix("AGE-") }.map {
            RecoveryFile.Key(
                secret: String($0), recipient: "age1" + $0.dropFirst("AGE-SECRET-KEY-1".count).lowercased())
        }
    }

    private mutating func start(_ unit: Unit) {
        found.running.insert(unit)
        guard unit == .k3s, let file = found.files[.k3sToken] else { return }
        found.k3s.token = String(file.split(separator: "'")[1])
    }

    private mutating func replaceStore(by data: String?) {
        aside += [stored].compactMap { $0 }
        stored = data
        found.store = data.map { _ in StoreFindings() }
    }

    private mutating func startMember(_ flag: Step.OneTimeFlag?) {
        var store = found.store ?? StoreFindings()
        if case .join = flag {
            stored = stored ?? "cluster theirs"
            store.others = [Self.partner]
        }
        if flag == .forceNewCluster { store.others = [] }
        stored = stored ?? "empty"
        var contents = store.contents ?? StoreFindings.Contents()
        contents.keyCount = stored == "empty" ? 0 : 612
        contents.hasK3sData = stored != "empty" && stored != "kubeadm"
        store.contents = contents
        store.own = StoreFindings.Member(id: 1, name: found.hostName, peerURL: found.settings[Settings.peerURL] ?? "")
        store.isEnrolled = store.isEnrolled || flag != nil
        store.hasQuorum = true
        found.store = store
        found.running.insert(.martlet)
    }
}
