import MartletPrimitives
package import MartletStateMachine

/// What an operator can do about a member that stops. An associated `ClusterMember` is that member, if it is known.
package enum Remedy: Sendable, Equatable {
    /// The next start repairs the member, or gives more specific advice.
    case restart
    /// Replaces the member's files by a copy of the cluster's data.
    case rebuild(ClusterMember?)
    case restore
    case restoreOrRebuild
    case allowRepair(ClusterMember?)
    /// The member has writes that the leading members lack.
    case keepOrRebuild(ClusterMember?)
    case chooseCluster(isForceLeftOn: Bool)
    case followRestore(isForceLeftOn: Bool)
    case followDescendant(isForceLeftOn: Bool)
    /// No member has data.
    case findDataOrBootstrap
    case recoverOrBootstrap
    case keepOrJoin
    case makeAuthority
    case putFileBack(ClusterMember?)
    case startOthers
    case addMember
    case nameCluster
    case startAsNewMember
    case retireOldMachine
    case putKeyBack(ClusterMember?)
    case shrinkFirst
}

/// Words the remedies for one kind of cluster. Every message that tells an operator how to bring a member back gets its
/// commands from here, because a cluster with join tokens refuses `member add`.
package struct Remedies: Sendable {
    package var name = "NAME"
    package var dataDirectory: String
    /// `--wal-dir`; empty if the log is in the directory `member`.
    package var logDirectory = ""
    package var hasOwnAuthority = false
    /// True on a host that was configured by `martletctl setup`. The host commands also manage k3s and the settings.
    package var isSetUp = false
    /// True for a store-only member. It has nothing that the servers lack, so a new member can replace it.
    package var isStoreOnly = false
    /// `--statefulset-namespace`; empty unless the member is a pod of the Helm chart or the plain manifests.
    package var namespace = ""
    /// `--auto-repair`.
    package var repairs = true
    /// `--backup-to`; empty without backups.
    package var backupLocation = ""
    package var encryptsBackups = false
    /// The scheme of the member's peer URLs.
    package var peerScheme = "http"

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    /// How a store-only member gets back into its cluster.
    package var replacementOfStoreOnly: String {
        "Run `martletctl invite --store-only` on a server. Then "
            + (isSetUp ? "run its join command on this host" : "recreate this container with the new join code")
            + ", which moves the old data aside. If all servers are lost, keep that data, and see \"Two servers\" in "
            + "the manual"
    }

    package func text(_ remedy: Remedy) -> String {
        let keepsMember: Bool = [.restart, .startOthers, .retireOldMachine].contains(remedy)
        if isStoreOnly, !keepsMember { return replacementOfStoreOnly }
        if !namespace.isEmpty, let text = textForPod(remedy) { return text }

        return switch remedy {
        case .restart: "Start the member again: it then repairs itself from the other members, or says what else to do"
        case .rebuild(let member): "To give it the cluster's data, \(rebuilding(member))"
        case .restore: "To continue, \(restoring)"
        case .restoreOrRebuild:
            "If it is the only member, \(restoring). If other members have the data, \(rebuilding(nil))"
        case .allowRepair(let member): "Start it without --auto-repair=false, or \(replacing(member))"
        case .keepOrRebuild(let member):
            "Its data in \(dataDirectory) is unchanged. To save that data, copy the directory, start the copy with "
                + "--force-new-cluster --listen-peer-urls \(peerScheme)://127.0.0.1:23800, where the others do not "
                + "reach it, and take a snapshot. To rejoin the others, \(rebuilding(member))"
        case .chooseCluster(let isForceLeftOn):
            "If its disk is not mounted, mount it. To serve these files, \(forcing(isForceLeftOn)). To return to that "
                + "cluster instead, which gives up all writes to the new cluster, \(rebuilding(nil))"
        case .followRestore(let isForceLeftOn):
            "If the restore was a mistake, stop the restored member, and here \(forcing(isForceLeftOn)). To join the "
                + "restored cluster, which gives up the writes that its backup lacks, \(clearing), and \(adding)"
        case .followDescendant(let isForceLeftOn):
            "To serve these files, stop the other members, and here \(forcing(isForceLeftOn)). To return to the "
                + "cluster instead, which gives up the writes that only this image has, \(rebuilding(nil))"
        case .findDataOrBootstrap:
            "If a disk is not mounted, mount it. If you have a backup, restore it. To create a new cluster without the "
                + "old data, stop all members, on each host \(clearing), and start them again"
        case .recoverOrBootstrap: "\(text(.restoreOrRebuild)). For a new cluster, move \(dataDirectory)/pki away"
        case .keepOrJoin: "To keep the data in that directory, remove --join. To join, choose an empty data directory"
        case .makeAuthority:
            "Put the directory back, or start with --cluster-init in place of --join. That creates a new CA, so all "
                + "clients need new certificates"
        case .putFileBack(let member): "Put a copy back, or \(replacing(member))"
        case .startOthers: "Start the other members, and then this one again"
        case .addMember: "First \(adding)"
        case .nameCluster:
            hasOwnAuthority
                ? "If its disk is not mounted, mount it. Otherwise \(replacing(nil)). To create a new cluster, first "
                    + "stop the members of the old one"
                : "To join that cluster, start it with --initial-cluster-state existing and all members in "
                    + "--initial-cluster"
        case .startAsNewMember: "To make this machine an additional member, \(clearing), and \(adding)"
        case .retireOldMachine:
            "Disable the service or remove the container on this machine. To move the member back instead, stop it on "
                + "the new machine, and start it here while a majority of the members is running"
        case .putKeyBack(let member): "Put the directory back, or \(replacing(member))"
        case .shrinkFirst: "Start without --cluster-init, and remove the other members first"
        }
    }

    /// The same advice as `.rebuild`, for a message about any member of the cluster.
    package func text(rebuilding member: ClusterMember?) -> String {
        var elsewhere = self
        elsewhere.dataDirectory = "DATA-DIR"
        if !namespace.isEmpty { elsewhere.name = "POD" }
        elsewhere.isStoreOnly = member?.isStoreOnly == true
        if elsewhere.isStoreOnly { elsewhere.isSetUp = member?.role == .storeOnlyHost }
        elsewhere.logDirectory = logDirectory.isEmpty ? "" : "WAL-DIR"

        return elsewhere.text(.rebuild(member))
    }

    private func forcing(_ isForceLeftOn: Bool) -> String {
        "start once \(isForceLeftOn ? "without and then once " : "")with --force-new-cluster"
    }

    private var clearing: String {
        "move \(dataDirectory)/member away" + (logDirectory.isEmpty ? "" : ", move the files in \(logDirectory) away")
    }

    /// An empty member recovers by itself, unless its key is gone with its files.
    private func rebuilding(_ member: ClusterMember?) -> String {
        hasOwnAuthority || !repairs ? replacing(member) : "stop it, \(clearing), and start it again"
    }

    private func replacing(_ member: ClusterMember?) -> String {
        let name: String = member.flatMap { $0.name.isEmpty ? nil : $0.name } ?? name
        if isSetUp {
            return
                "stop it, run `martletctl invite --replace \(shellWord(name))` at another member, and run its "
                + "command on \(name)'s host"
        }
        if hasOwnAuthority {
            return
                "stop it, \(clearing), and start it with --join and the token that `martletctl member replace "
                + "\(name)` prints at another member. If that fails, `martletctl doctor` there says what the "
                + "cluster needs first"
        }
        return
            "stop it, \(clearing), run `martletctl member remove \(member.map { "\($0.id)" } ?? "ID")` and `martletctl "
            + "member add \(name) --peer-urls \(member?.peerURLs.joined(separator: ",") ?? "URL")`, and start it with "
            + "the settings that this prints"
    }

    private var adding: String {
        if isSetUp { return "run the command that `martletctl invite` prints at a member" }
        return hasOwnAuthority
            ? "start it with --join and a token of `martletctl token create`"
            : "run `martletctl member add NAME --peer-urls URL`, and start it with the settings that this prints"
    }

    private var restoring: String {
        let log: String = logDirectory.isEmpty ? "" : " --wal-dir \(logDirectory)"
        let target: String = "--data-dir \(dataDirectory)\(log) --replace"
        let source: String =
            (backupLocation.isEmpty ? "BACKUP" : backupLocation) + (encryptsBackups ? " --identity FILE" : "")
        let command: String = isSetUp ? "restore" : "snapshot restore \(source) \(target)"
        return "restore a backup with `martletctl \(command)`, or rescue what is intact with `martletctl snapshot "
            + "restore --salvage \(dataDirectory) \(target)`"
    }
}
