/// The marker of a command that has begun and not finished. It is the content of `HostFile.unfinished`.
///
/// Plans write it, and only `HostState` reads it.
package enum Unfinished: Equatable, Sendable {
    /// SQLite still has the data, and the store may contain anything.
    case importing
    /// k3s' etcd has the data as long as its directory exists. Afterwards the store has it.
    case importingEtcd(isShared: Bool)
    /// This member of k3s' etcd is being removed from it.
    case leavingEtcd(member: UInt64)
    /// Like `leaving`, with the datastore that gets the data. Embedded etcd has the data as soon as its directory
    /// exists.
    case returning(K3sDatastore)
    /// The store is being replaced by an empty one.
    case emptying
    /// The store is new, and may not exist yet.
    case bootstrapping
    /// The services may run with other settings than their files have.
    case changing
    /// As `changing`, on a host whose backups have passed no trial restore. Earlier releases read it as `changing`.
    case changingUntried
    /// As `changing`, and the user has chosen the store's data over those of a reinstalled k3s.
    case adopting
    /// All services run, but no trial restore has passed.
    case trying
    case joining(invitation: String)
    /// The member votes, and `HostFile.inheritance` has the secrets.
    case joined(invitation: String)
    /// The store has its old data, or already the backup. The command restores the same moment again.
    case restoring(command: String)
    /// The store has the backup, and `HostFile.inheritance` has the secrets.
    case restored
    /// The store still has the data.
    case leaving
    /// The data is with k3s or with the other members, and only the settings are left.
    case left

    /// Parses the marker. An unknown marker is read as `changing`, which discards no data.
    package init(text: String) {
        let lines = text.split(whereSeparator: \.isNewline).map { String($0) }
        let detail = lines.count > 1 ? lines[1] : ""
        let all: [Unfinished] = [
            .importing, .emptying, .bootstrapping, .trying, .joining(invitation: detail), .joined(invitation: detail),
            .restoring(command: detail), .restored, .leaving, .left, .adopting,
            .importingEtcd(isShared: detail == "shared"), .leavingEtcd(member: UInt64(detail) ?? 0),
            .returning(K3sDatastore(rawValue: detail) ?? .etcd),
            detail == "untried" ? .changingUntried : .changing,
        ]
        self = all.first { $0.name == lines.first } ?? .changing
    }

    package var text: String {
        switch self {
        case .joining(let detail), .joined(let detail), .restoring(let detail): "\(name)\n\(detail)\n"
        case .importingEtcd(isShared: true): "\(name)\nshared\n"
        case .changingUntried: "\(name)\nuntried\n"
        case .leavingEtcd(let member): "\(name)\n\(member)\n"
        case .returning(let datastore): "\(name)\n\(datastore.rawValue)\n"
        default: name + "\n"
        }
    }

    private var name: String {
        switch self {
        case .importing: "importing"
        case .importingEtcd: "importing-etcd"
        case .leavingEtcd: "leaving-etcd"
        case .returning: "returning"
        case .emptying: "emptying"
        case .bootstrapping: "founding"
        case .changing, .changingUntried: "changing"
        case .adopting: "adopting"
        case .trying: "trying"
        case .joining: "joining"
        case .joined: "joined"
        case .restoring: "restoring"
        case .restored: "restored"
        case .leaving: "leaving"
        case .left: "left"
        }
    }
}
