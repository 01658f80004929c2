package import MartletPrimitives
package import MartletStateMachine

/// Why a member does not start, and what its operator can do.
package struct StartRefusal: Sendable, Equatable {
    /// Why a member does not repair itself.
    package enum Obstacle: Sendable, CaseIterable {
        case alone
        /// No repair note names the other members of the log's cluster.
        case unknownPeers
        /// Neither the log, nor a note, nor the name tells which of the store's members this one is.
        case unknownMember
        case forced
        case switchedOff
        case tooOften
    }

    package enum Cause: Sendable, Equatable {
        case unusable(String)
        /// The text says what is wrong with the store or the log.
        case loss(String, Obstacle)
        case logWithoutStore
        case wiped(MemberID)
        case nobodyResponds(String)
        case notAdded(peerURLs: [String])
        case added(MemberID)
        /// A named peer has the data of a cluster without this member.
        case notListed
        case calledByStranger(String)
        case clusterUnknown
        case displaced(isForceLeftOn: Bool)
        case superseded(isForceLeftOn: Bool)
        case outgrown(isForceLeftOn: Bool)
        case clone
        /// The member has moved, and runs at its new address.
        case oldMachine
        case joinOnDisk(of: String)
        case tokenOfOtherHistory
        case tokenOfOtherAuthority
        /// The text is the response of the token's cluster, with its advice.
        case tokenRefused(String)
        case joinOnData
        case lostKey
        /// The member has lost its key and the CA's, and is alone.
        case lostAuthority
        /// The text names a key or certificate that the member cannot make again.
        case lostFile(String)
        /// Only the administrator's certificates are left of a member.
        case lostMember
        case unreadablePeers
        case foreignCertificates
        case authorityOnEtcd
        case authorityNeedsSoleMember(count: Int)
        case nothingToForce
        case removedBeforeForce
        /// The start has taken `MemberStart.stepsMax` steps.
        case noProgress
    }

    package let cause: Cause
    /// This member, as its cluster knows it.
    let member: ClusterMember?

    package init(_ cause: Cause, member: ClusterMember?) {
        self.cause = cause
        self.member = member
    }

    /// Nil if the cause's own text says all that is known.
    package var remedy: Remedy? {
        switch cause {
        case .unusable, .noProgress, .tokenRefused, .foreignCertificates, .authorityOnEtcd: nil
        case .tokenOfOtherAuthority, .joinOnData: .keepOrJoin
        case .lostAuthority: .makeAuthority
        case .lostFile: .putFileBack(member)
        case .lostMember: .recoverOrBootstrap
        case .superseded(let isForceLeftOn): .followRestore(isForceLeftOn: isForceLeftOn)
        case .outgrown(let isForceLeftOn): .followDescendant(isForceLeftOn: isForceLeftOn)
        case .loss(_, .alone), .loss(_, .forced), .nothingToForce, .removedBeforeForce: .restore
        case .loss(_, .unknownPeers), .logWithoutStore, .unreadablePeers: .restoreOrRebuild
        case .loss(_, .unknownMember), .loss(_, .tooOften), .tokenOfOtherHistory: .rebuild(member)
        case .loss(_, .switchedOff), .wiped: .allowRepair(member)
        case .nobodyResponds: .startOthers
        case .notAdded, .notListed: .addMember
        case .added, .calledByStranger, .clusterUnknown: .nameCluster
        case .displaced(let isForceLeftOn): .chooseCluster(isForceLeftOn: isForceLeftOn)
        case .clone, .joinOnDisk: .startAsNewMember
        case .oldMachine: .retireOldMachine
        case .lostKey: .putKeyBack(member)
        case .authorityNeedsSoleMember: .shrinkFirst
        }
    }

    /// False if another attempt may succeed with the same files and flags.
    var isFinal: Bool {
        switch cause {
        case .unusable, .noProgress, .nobodyResponds: false
        default: true
        }
    }

    /// The cause and the remedy, in one line.
    package func text(_ remedies: Remedies) -> String {
        let cause: String = causeText(directory: remedies.dataDirectory)
        return remedy.map { "\(cause). \(remedies.text($0))" } ?? cause
    }

    private func causeText(directory: String) -> String {
        switch cause {
        case .unusable(let text): text
        case .loss(let text, let obstacle): "\(text). It is not repaired, because \(Self.text(obstacle))"
        case .logWithoutStore: "\(directory) contains a member's log, but its store is empty"
        case .wiped(let id): "member \(id) has already been bootstrapped, and its data is gone"
        case .nobodyResponds(let text): "--initial-cluster-state existing: no member of the cluster responds: \(text)"
        case .notAdded(let urls):
            "--initial-cluster-state existing: the cluster has no member with the peer URLs "
                + urls.joined(separator: ",")
        case .added(let id): "member \(id) was added to a cluster that is running"
        case .notListed: "a member in --initial-cluster has data, and its cluster does not list this member"
        case .calledByStranger(let text):
            "\(directory) is empty, but a running cluster has a member at this address: \(text)"
        case .clusterUnknown: "this member waits for the data of a cluster whose members are unknown or do not respond"
        case .displaced:
            "this member has founded a cluster in the empty directory \(directory), but a running cluster knows its "
                + "address as that of an earlier member. It serves no clients, and its files are unchanged"
        case .superseded:
            "this member's cluster has been restored from a backup, and another of its hosts runs the restored data. "
                + "This member serves no clients, and its files in \(directory) are unchanged"
        case .outgrown:
            "\(directory) is an old image of a member that was alone: its cluster has grown or was restored since, and "
                + "runs on other hosts. This member serves no clients, and its files are unchanged"
        case .clone: "\(holderText), so \(directory) is a copy of that member, or has its settings"
        case .oldMachine: "\(holderText). The member has moved there, and \(directory) is a copy from before the move"
        case .joinOnDisk(let name):
            "--join: \(directory) contains the data of member \(name), but --name gives another name"
        case .tokenOfOtherHistory:
            "--join: the token is for a cluster that was created or restored apart from the one in \(directory); "
                + "remove the flag if this directory is the right one"
        case .tokenOfOtherAuthority: "--join: the token is of another cluster than \(directory)"
        case .tokenRefused(let text): "--join: \(text)"
        case .joinOnData: "--join needs an empty data directory, and \(directory) contains a member's data"
        case .lostFile(let text): "\(text). This member cannot recreate the file"
        case .lostMember: "\(directory) has lost its member's data, and --cluster-init would create an empty cluster"
        case .unreadablePeers:
            "\(directory) has no store, and member/pki/peers, which names the members that have one, cannot be read"
        case .foreignCertificates:
            "\(directory)/pki contains other certificates, which would be replaced: move it aside"
        case .authorityOnEtcd: "\(directory) contains etcd's data: start once without --cluster-init, which converts it"
        case .lostKey, .lostAuthority:
            "\(directory)/member/pki does not hold the key by which the cluster knows this member"
        case .authorityNeedsSoleMember(let count):
            "--cluster-init needs a member that is alone, and this cluster has \(count)"
        case .nothingToForce: "--force-new-cluster: \(directory) contains no data to create a cluster from"
        case .removedBeforeForce: "--force-new-cluster: this member has been removed from the cluster"
        case .noProgress: "the start makes no progress in \(directory): the lines before this one say what it has tried"
        }
    }

    private var holderText: String {
        "another process runs as member \(member?.id ?? .none) at \(member?.peerURLs.joined(separator: ",") ?? "")"
    }

    private static func text(_ obstacle: Obstacle) -> String {
        switch obstacle {
        case .alone: "no other member has the data"
        case .unknownPeers: "this member knows of no other member"
        case .unknownMember: "its name does not tell which of the cluster's members this one is"
        case .forced: "of --force-new-cluster"
        case .switchedOff: "of --auto-repair=false"
        case .tooOften:
            "this member was repaired \(RepairRules.repairsMax) times within a day: its disk or memory is failing"
        }
    }
}
