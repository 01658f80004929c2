/// Who holds this host's cluster, and how far a command has come. All commands and `doctor` decide by it.
///
/// It is the only reader of the marker (`Unfinished`). A marker is written before the step that it announces, so the
/// state compares it with the files to tell whether the command stopped before or after that step.
package struct HostState: Equatable, Sendable {
    /// Where the data is, according to the files.
    package enum Holder: Equatable, Sendable {
        case nobody
        /// k3s has the cluster in its own datastore, and no store exists.
        case k3s(K3sDatastore)
        /// This server has left k3s' etcd, and waits to join the store.
        case formerEtcdPeers
        /// The host was set up, but its data directory is empty.
        case lostStore
        /// k3s uses the store, or has only lost the settings for it.
        case store
        /// k3s neither uses the store nor has data of its own. It may not be installed.
        case detachedStore
        /// The store and k3s' own datastore each have data.
        case both(K3sDatastore)
    }

    /// How this host's member relates to its cluster.
    package enum Membership: Equatable, Sendable {
        case noMember
        case alone
        case amongOthers
        /// The disk is a copy of a member that runs elsewhere.
        case copy
    }

    /// What the host does for its cluster.
    package enum Role: Equatable, Sendable {
        /// The host may run k3s and write backups. A host that is not set up has this role too.
        case server
        /// The host only votes and keeps the data, and no command is making a server of it.
        case storeOnly
    }

    /// The command that is under way.
    package enum Progress: Equatable, Sendable {
        case idle
        /// Everything runs, but no trial restore has passed.
        case untried
        /// The services may run with other settings than their files contain.
        case changing
        /// As `changing`, and the user has chosen the store's data over that of a reinstalled k3s.
        case adopting
        /// The store is being replaced by an empty one.
        case emptying
        /// The store is new, and may not exist yet.
        case bootstrapping
        /// k3s' datastore still has the cluster, and the store may contain anything.
        case importing(K3sDatastore)
        /// SQLite has disappeared during its import, for example because k3s was uninstalled.
        case importAbandoned
        /// etcd is moved aside, and the store has not yet noted where its data came from.
        case importedEtcd
        case joining(invitation: String)
        /// The member votes, and `HostFile.inheritance` has the secrets.
        case joined(invitation: String)
        /// The store has its old data, or already the backup. The command restores the same moment again.
        case restoring(command: String)
        /// The store has the backup, and `HostFile.inheritance` has the secrets.
        case restored
        /// This member of k3s' etcd is being removed from it.
        case leavingEtcd(member: UInt64)
        /// The store still has the data. The datastore is nil unless it was chosen.
        case leaving(to: K3sDatastore?)
        /// k3s' etcd has the data again, although the marker does not say so yet.
        case returnedToEtcd
        /// k3s or the other members have the data, and only settings are left.
        case left
    }

    package let role: Role
    package let holder: Holder
    package let membership: Membership
    package let progress: Progress
    /// True if `setup`, `join` or `restore` has written the host's record.
    package let isSetUp: Bool
    /// True during the import of an etcd whose other servers are about to join.
    let awaitsServers: Bool
    /// True if an earlier `setup` has not passed its trial restore.
    let hasUntriedBackups: Bool

    init(_ host: HostFacts) {
        let mark = host.files[.unfinished].map { Unfinished(text: $0) }
        holder = Self.holder(of: host)
        membership = Self.membership(of: host.store)
        progress = Self.progress(mark, k3s: host.k3s)
        role = Self.role(of: host, progress: progress)
        isSetUp = host.files[.record] != nil
        awaitsServers = mark == .importingEtcd(isShared: true)
        hasUntriedBackups = mark == .trying || mark == .changingUntried
    }

    /// The marker for a change of the settings. It keeps the note of untried backups.
    var markOfChange: Unfinished { hasUntriedBackups ? .changingUntried : .changing }

    private static func role(of host: HostFacts, progress: Progress) -> Role {
        // Only a server's join reaches this point. The record may still have the host's earlier role.
        if case .joined = progress { return .server }
        return host.record?.isStoreOnly == true ? .storeOnly : .server
    }

    private static func membership(of store: StoreFacts?) -> Membership {
        guard let store else { return .noMember }
        if store.isCopy { return .copy }
        return store.others.isEmpty ? .alone : .amongOthers
    }

    private static func holder(of host: HostFacts) -> Holder {
        let k3s = host.k3s
        if host.store != nil {
            // k3s runs an existing etcd, whatever its settings say.
            if k3s.etcd != nil { return .both(.etcd) }
            if host.isK3sAttached || k3s.isSQLiteBlocked { return .store }
            return k3s.hasSQLite ? .both(.sqlite) : .detachedStore
        }

        let isSetUp = host.files[.record] != nil
        if !isSetUp, !host.isK3sAttached, k3s.etcd != nil { return .k3s(.etcd) }

        // A server that the others removed, or that was a copy, has saved no snapshot. Only its settings show that it
        // was in an etcd.
        let wasInEtcd = k3s.hadEtcd || (k3s.asksForEtcd && !host.isK3sAttached)
        if !isSetUp, k3s.isSQLiteBlocked, wasInEtcd { return .formerEtcdPeers }

        // Each of these signs shows that the host once had a store.
        if isSetUp || k3s.isSQLiteBlocked { return .lostStore }
        if host.isK3sAttached, k3s.token != nil { return .lostStore }

        return host.k3sOwnDatastore.map { .k3s($0) } ?? .nobody
    }

    private static func progress(_ mark: Unfinished?, k3s: K3sFacts) -> Progress {
        switch mark {
        case nil: .idle
        case .trying: .untried
        case .changing, .changingUntried: .changing
        case .adopting: .adopting
        case .emptying: .emptying
        case .bootstrapping: .bootstrapping
        case .importing: k3s.hasSQLite ? .importing(.sqlite) : .importAbandoned
        case .importingEtcd: k3s.etcd != nil ? .importing(.etcd) : .importedEtcd
        case .joining(let invitation): .joining(invitation: invitation)
        case .joined(let invitation): .joined(invitation: invitation)
        case .restoring(let command): .restoring(command: command)
        case .restored: .restored
        case .leavingEtcd(let member): .leavingEtcd(member: member)
        case .leaving: .leaving(to: nil)
        case .returning(.etcd) where k3s.etcd != nil: .returnedToEtcd
        case .returning(let datastore): .leaving(to: datastore)
        case .left: .left
        }
    }
}

extension HostState.Progress {
    /// What has not finished, in words, and the one command that finishes it. Nil if no command is under way.
    package var unfinishedWork: (title: String, command: String)? {
        switch self {
        case .idle: nil
        case .untried: ("The trial restore of this host's backups", "martletctl setup")
        case .changing: ("A change of this host's settings", "martletctl setup")
        case .adopting, .emptying, .bootstrapping, .importing, .importAbandoned, .importedEtcd:
            ("The setup of this host", "martletctl setup")
        case .joining, .joined: ("The join of this host", "martletctl setup")
        case .restoring(let command): ("A restore on this host", command)
        case .restored: ("A restore on this host", "martletctl setup")
        case .leavingEtcd, .leaving, .returnedToEtcd, .left:
            ("The removal of this host from its cluster", "martletctl leave")
        }
    }

    /// True if the services run with the settings of their files.
    package var isSettled: Bool { self == .idle || self == .untried }

    /// True unless a command is replacing the store's data or changing its members.
    var leavesDataAlone: Bool { isSettled || self == .changing }

    var isJoining: Bool { if case .joining = self { true } else { false } }
}

extension HostFacts {
    package var state: HostState { HostState(self) }
}
