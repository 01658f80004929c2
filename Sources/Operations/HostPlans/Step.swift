/// One change of a host, or one check. A step may be repeated.
package enum Step: Equatable, Sendable {
    /// A flag for one start of the member.
    package enum OneTimeFlag: Equatable, Sendable {
        case clusterInit
        case join(token: String)
        case forceNewCluster
    }

    /// Writes the marker, or removes it for nil.
    case mark(Unfinished?)
    case write(HostFile, String)
    case remove(HostFile)
    /// Turns the lines with these names into comments.
    case takeOver(names: [String], file: String)
    case enable(Unit)
    /// Disables the unit, and stops it.
    case disable(Unit)
    /// Disables the unit, and lets it run.
    case keepFromBoot(Unit)
    /// Stops and disables a k3s that must never start on its etcd again.
    case retireK3s
    case stop(Unit)
    /// Starts the unit without waiting for it.
    case start(Unit)
    /// Restarts the member, and returns when it serves.
    case startMember(OneTimeFlag?)
    /// Like `startMember`, but the other members record the new address as soon as this one announces it.
    case startMemberAtNewAddress
    /// Restarts the member, and fails with the advice if it finds no majority soon. It then keeps running.
    case findMembers(advice: String)
    /// Fails unless the cluster soon reaches this other member at its `peerURL`.
    case awaitMoved(StoreFacts.Member)
    case startVolatileStore
    case moveAsideStore
    /// Makes `HostPath.data` a symlink to this directory.
    case placeStore(String)
    /// Moves k3s' data, keys and tokens aside, except the listed files of the user.
    case moveAsideK3s(keeping: [String])
    /// Moves k3s' keys aside, so that it loads them from the store. k3s exits if its own keys are newer than the
    /// store's, as after a restore to a moment before a rotation.
    case moveAsideK3sKeys(keeping: [String])
    /// Moves these entries of k3s' directory `manifests` aside.
    case moveAsideManifests([String])
    /// Writes a file that only root can read, unless the file exists.
    case install(path: String, [UInt8])
    case makeDirectory(String)
    /// Saves this server's current k3s settings and files in the store.
    case recordServer
    case importSQLite
    /// Records in a new store that the earlier backup histories were abandoned on purpose, so that the doctor does not
    /// suspect a lost disk. With settings, that includes all histories at their backup location.
    case giveUpHistories(alsoAt: Settings?)
    /// Moves SQLite aside, and puts a file in its place on which k3s does not start.
    case blockSQLite
    case unblockSQLite
    case exportSQLite
    /// Reads the store and the log of k3s' etcd, and changes neither.
    case importEtcd
    case moveAsideEtcd
    /// Keeps k3s from creating an empty etcd.
    case blockEtcd
    case unblockEtcd
    /// Exports the store's data to k3s' etcd, which gets this one member.
    case exportEtcd(name: String, peerURL: String)
    case saveEtcd(through: [String])
    /// Removes a member from k3s' etcd. If it is the leader, it transfers the leadership first.
    case removeFromEtcd(UInt64, through: [String])
    /// Removes the finalizers of the controllers of k3s' etcd.
    case releaseFinalizers
    /// As `prepareDirectory`, but leaves no new directory.
    case tryDirectory(String)
    /// Fails if a member or another restore responds at one of these peer URLs, and lets other restores see this one.
    case claimRestore(against: [String])
    case restore(RestoreOrder)
    /// Creates the backup directory, and writes a test file there as the service's user.
    case prepareDirectory(String, mayFail: Bool = false)
    /// Writes a small file to the bucket that the settings name, and removes it.
    case checkBucket(Settings, mayFail: Bool)
    /// Writes a file that a setting names, for the service's user.
    case writeAttachment(path: String, text: String)
    case put(key: String, value: String)
    case delete(key: String)
    case sendTestMessage(notifyURL: String, heartbeatURL: String)
    case checkClosed
    /// Checks that k3s serves the cluster with this UID, or for nil the store's, and that it uses the right datastore.
    case checkK3s(uid: String?)
    case trialRestore(Settings)
    case invite(replacing: UInt64?, seconds: Int64)
    case inviteStoreOnly(replacing: UInt64?, seconds: Int64)
    /// Asks the members whether they would accept this host, and can connect to it.
    case tryJoin(token: String, name: String, peerURL: String)
    /// Waits until the member votes and has the CA's key.
    case awaitVote
    case fetchSecrets(Invitation)
    case removeMember(UInt64, through: [String])
    /// Removes the store-only member, which runs on another machine.
    case removeStoreOnly(UInt64, through: [String])
    /// Inspects the host again, and runs the plan of `setup`. `expected` has its steps, if they can be foreseen.
    case setUp(SetupRequest, expected: [Step])
    case report(Line)
}

extension Step {
    /// The step in words, without secrets; nil for one that changes nothing that a user sees.
    package func text(on layout: HostLayout) -> String? {
        switch self {
        case .mark, .report, .giveUpHistories: nil
        case .write(let file, _): "write \(layout.path(file))"
        case .remove(let file): "remove \(layout.path(file))"
        case .takeOver(let names, let file): "comment out \(names.joined(separator: ", ")) in \(file)"
        case .enable(let unit): "enable \(unit.rawValue)"
        case .disable(let unit): "stop and disable \(unit.rawValue)"
        case .retireK3s: "stop and disable \(Unit.k3s.rawValue)"
        case .stop(let unit): "stop \(unit.rawValue)"
        case .start(let unit): "start \(unit.rawValue)"
        case .startMember(nil), .startMemberAtNewAddress: "start the member"
        case .startMember(.clusterInit): "start the member, which creates the cluster's CA"
        case .startMember(.join): "start the member, which joins the cluster"
        case .startMember(.forceNewCluster): "start the member, which removes the other members"
        case .findMembers: "reach the other members"
        case .awaitMoved(let member): "reach \(member.title) at \(member.peerURL)"
        case .startVolatileStore: "start the volatile store for the Leases"
        case .moveAsideStore: "move \(HostPath.data) aside"
        case .placeStore(let directory): "make \(HostPath.data) a symlink to \(directory)"
        case .moveAsideK3s(let kept):
            "move db, cred, tls and the tokens in \(layout.k3sServer) aside" + Self.except(kept)
        case .blockSQLite: "prevent k3s from starting on \(layout.sqlite)"
        case .unblockSQLite: "let k3s start on \(layout.sqlite) again"
        case .moveAsideK3sKeys(let kept): "move db, cred and tls in \(layout.k3sServer) aside" + Self.except(kept)
        case .moveAsideManifests(let names): "move \(names.joined(separator: ", ")) in \(layout.manifests) aside"
        case .install(let path, _): "write \(path)"
        case .makeDirectory(let path): "create the directory \(path)"
        case .recordServer: "check that the store has k3s' settings and files, for the backups"
        case .importSQLite: "import \(layout.sqlite)"
        case .exportSQLite: "export the store to \(layout.sqlite)"
        case .keepFromBoot(let unit): "disable \(unit.rawValue)"
        case .importEtcd: "import \(layout.etcd)"
        case .moveAsideEtcd: "move \(layout.etcd) aside"
        case .blockEtcd: "prevent k3s from creating an empty etcd"
        case .unblockEtcd: "let k3s create an etcd again"
        case .exportEtcd: "export the store to \(layout.etcd)"
        case .saveEtcd: "save a snapshot of etcd as \(layout.etcdSnapshot)"
        case .removeFromEtcd: "remove this server from etcd"
        case .releaseFinalizers: "remove etcd's finalizers from the Nodes and the snapshot objects"
        case .tryDirectory(let path): "check that the service can write to \(path)"
        case .claimRestore: "make sure that only this host is restored"
        case .restore: "restore the backup into \(HostPath.data)"
        case .prepareDirectory(let path, _): "let the service write to \(path)"
        case .checkBucket: "check that the bucket accepts a file"
        case .writeAttachment(let path, _): "write \(path)"
        case .put(let key, _): "write the key \(key)"
        case .delete(let key): "delete the key \(key)"
        case .sendTestMessage: "send a test notification"
        case .checkClosed: "check that the store refuses other users"
        case .checkK3s: "check that k3s serves the right cluster"
        case .trialRestore: "check that a write can be restored from the backups"
        case .invite, .inviteStoreOnly: "create a join code"
        case .tryJoin: "check that the members would accept this host"
        case .awaitVote: "wait until the member votes"
        case .fetchSecrets: "fetch the backup key and k3s' token"
        case .removeMember: "remove this member from the cluster"
        case .removeStoreOnly: "remove the store-only member from the cluster"
        case .setUp: "continue with the steps of `martletctl setup`"
        }
    }

    private static func except(_ paths: [String]) -> String {
        paths.isEmpty ? "" : ", except " + paths.joined(separator: ", ")
    }
}
