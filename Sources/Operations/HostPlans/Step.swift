/// One change of a host, or one check. A step may be repeated.
package enum Step: Equatable, Sendable {
    /// A flag for one start of the member.
    package enum OneTimeFlag: Equatable, Sendable {
        case clusterInit
        case join(token: String)
        case forceNewCluster
    }

    case mark(Unfinished?)
    case write(HostFile, String)
    case remove(HostFile)
    /// Turns the lines with these names into comments.
    case takeOver(names: [String], file: String)
    case enable(Unit)
    /// Also stops the unit.
    case disable(Unit)
    case stop(Unit)
    /// Returns at once.
    case start(Unit)
    /// Restarts the member, and returns when it serves.
    case startMember(OneTimeFlag?)
    case startVolatileStore
    case setAsideStore
    case setAsideK3s
    /// k3s then takes them from the store. It ends if its own are newer, as after a restore to before a rotation.
    case setAsideK3sKeys
    case importSQLite
    case exportSQLite
    case restore(RestoreOrder)
    /// Makes the folder, and writes a file there as the service's user.
    case prepareFolder(String, mayFail: Bool = false)
    /// Writes a small file to the bucket that the settings name, and removes it.
    case checkBucket(Settings, mayFail: Bool)
    /// Writes a file that a setting names, for the service's user.
    case writeAttachment(path: String, text: String)
    case put(key: String, value: String)
    case delete(key: String)
    case sendTestMessage(notifyURL: String, heartbeatURL: String)
    case checkClosed
    case checkK3s
    case trialRestore(Settings)
    case invite(replacing: UInt64?, seconds: Int64)
    /// Asks the members whether they would take this host, and can dial it.
    case tryJoin(token: String, name: String, peerURL: String)
    /// Waits until the member votes and has the CA's key.
    case awaitVote
    case fetchSecrets(Invitation)
    case removeMember(UInt64, through: [String])
    /// Looks at the host again, and carries out the plan of `setup`.
    case setUp(SetupRequest)
    case report(Line)
}

extension Step {
    /// The step in words, without secrets; nil for one that changes nothing that a user sees.
    package var text: String? {
        switch self {
        case .mark, .report: nil
        case .write(let file, _): "write \(file.rawValue)"
        case .remove(let file): "remove \(file.rawValue)"
        case .takeOver(let names, let file): "turn \(names.joined(separator: ", ")) in \(file) into comments"
        case .enable(let unit): "enable \(unit.rawValue)"
        case .disable(let unit): "stop and disable \(unit.rawValue)"
        case .stop(let unit): "stop \(unit.rawValue)"
        case .start(let unit): "start \(unit.rawValue)"
        case .startMember(nil): "start the member"
        case .startMember(.clusterInit): "start the member, which makes the cluster's CA"
        case .startMember(.join): "start the member, which joins the cluster"
        case .startMember(.forceNewCluster): "start the member, which removes the other"
        case .startVolatileStore: "start the store for the Leases"
        case .setAsideStore: "set \(HostPath.data) aside"
        case .setAsideK3s: "set \(HostPath.k3sServer) aside"
        case .setAsideK3sKeys: "set db, cred and tls in \(HostPath.k3sServer) aside"
        case .importSQLite: "import \(HostPath.sqlite)"
        case .exportSQLite: "export the store to \(HostPath.sqlite)"
        case .restore: "restore the backup into \(HostPath.data)"
        case .prepareFolder(let path, _): "let the service write to \(path)"
        case .checkBucket: "check that the bucket takes a file"
        case .writeAttachment(let path, _): "write \(path)"
        case .put(let key, _): "write the key \(key)"
        case .delete(let key): "delete the key \(key)"
        case .sendTestMessage: "send a test message"
        case .checkClosed: "check that the store refuses other users"
        case .checkK3s: "check that a write of k3s arrives"
        case .trialRestore: "check that a write can be restored from the backups"
        case .invite: "make a code"
        case .tryJoin: "check that the members would take this host"
        case .awaitVote: "wait until the member votes"
        case .fetchSecrets: "fetch the backups' key and k3s' token"
        case .removeMember: "remove this member from the cluster"
        case .setUp: "go on as `martletctl setup` does"
        }
    }
}

/// A command that has begun and not ended. It is the content of `HostFile.unfinished`.
package enum Unfinished: Equatable, Sendable {
    /// SQLite has the data, and the store may be anything.
    case importing
    /// The store is to be given up for an empty one.
    case emptying
    /// The store is new, and may not exist yet.
    case founding
    /// The services may run with other settings than their files have.
    case changing
    case joining(invitation: String)
    /// The member votes, and `HostFile.inheritance` has the secrets.
    case joined(invitation: String)
    /// The store has the backup, and `HostFile.inheritance` has the secrets.
    case restored(request: String)
    /// The data are with k3s or with the other members, and only the settings are left.
    case left

    /// An unknown text counts as `changing`, which gives nothing up.
    package init(text: String) {
        let words = text.split(whereSeparator: \.isNewline).map { String($0) }
        let detail = words.count > 1 ? words[1] : ""
        let all: [Unfinished] = [
            .importing, .emptying, .founding, .joining(invitation: detail), .joined(invitation: detail),
            .restored(request: detail), .left,
        ]
        self = all.first { $0.text == text } ?? .changing
    }

    package var text: String {
        switch self {
        case .importing: "importing\n"
        case .emptying: "emptying\n"
        case .founding: "founding\n"
        case .changing: "changing\n"
        case .joining(let invitation): "joining\n\(invitation)\n"
        case .joined(let invitation): "joined\n\(invitation)\n"
        case .restored(let request): "restored\n\(request)\n"
        case .left: "left\n"
        }
    }

    var hasInheritance: Bool {
        switch self {
        case .joined, .restored: true
        default: false
        }
    }
}
