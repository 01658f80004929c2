package import MartletIOInterfaces
package import MartletMVCC
package import MartletMemberCore
package import MartletPrimitives
package import MartletStateMachine

/// The flags of a simulated member that `StartPlan` reads.
package struct MemberFlags: Sendable {
    /// `--initial-cluster` and its state.
    package enum Cluster: Sendable {
        case new(clusterID: UInt64, members: [ClusterMember])
        case joining(clusterID: UInt64, members: [ClusterMember])
    }

    package var memberID: MemberID
    package var cluster: Cluster
    package var forceNewCluster = false
    var repairs = false
    /// The member's name if it was started with `--join`; nil without that flag.
    var joiningName: String?
    /// The member that the token of `--join` names; nil without that flag.
    var token: MemberID?

    package init(memberID: MemberID, cluster: Cluster) {
        self.memberID = memberID
        self.cluster = cluster
    }

    package var proposed: Membership {
        switch cluster {
        case .new(let clusterID, let members), .joining(let clusterID, let members):
            Membership(clusterID: clusterID, memberID: memberID, members: members)
        }
    }

    var facts: StartFacts.Flags {
        var flags = StartFacts.Flags()
        flags.name = joiningName ?? proposed.own?.name ?? ""
        if case .joining = cluster { flags.joins = true }
        flags.force = forceNewCluster ? .given : .absent
        flags.repairs = repairs
        flags.expectsCallers = true
        flags.tokenBootstrap = joiningName.map { _ in 0 }
        return flags
    }
}

extension MemberParts {
    /// Starts a member in a scripted test. No peer responds, except for the cluster that the member joins.
    package static func open(
        _ options: MemberOptions, _ flags: MemberFlags, fileSystem: any FileSystem, backend: any Backend,
        random: inout PRNG
    ) throws(StartError) -> MemberParts {
        let start = MemberStart(options, flags: flags.facts, after: .none, fileSystem: fileSystem)
        start.facts.layout = .ours
        start.facts.peers.proposed = flags.proposed
        start.facts.peers.named = StartFacts.Responses(flags.facts.joins ? [flags.proposed] : [])
        start.facts.peers.callers = StartFacts.Responses()
        start.facts.peers.ownAddress = .silent

        while true {
            switch start.next() {
            case .serve: return try start.serve(random: &random)
            case .refuse(let refusal): throw StartError(refusal.text(Remedies(dataDirectory: options.dataDirectory)))
            case .look: try start.inspect(at: .success(backend), verifiesAll: false, noted: nil, allowsRepair: true)
            case let step: try start.execute(step, random: &random)
            }
        }
    }
}
