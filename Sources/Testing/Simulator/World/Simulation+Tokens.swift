import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog
import Synchronization

/// The files of a member whose cluster has join tokens.
struct MachineKeys {
    /// Empty if the member has no key.
    var key: [UInt8] = []
    var hasCertificate = false
    var hasAuthorityKey = false

    /// The files of an initial member. They are complete, because a run begins with a cluster that all initial members
    /// have joined.
    static func initialMember(_ index: Int) -> MachineKeys {
        MachineKeys(key: [UInt8(index + 1)], hasCertificate: true, hasAuthorityKey: true)
    }
}

/// Clusters with join tokens: the first steps of `StartPlan`, as `ManagedStart` takes them in production, and the loss
/// of a key.
extension Simulation {
    /// Runs the steps for the key, the CA and the token. Returns nil if the start can continue.
    func prepareKeys(of machine: Machine) -> StartOutcome? {
        var facts = AuthorityFacts()
        while let keys = machine.keys {
            inspect(at: machine, keys, into: &facts)
            switch StartPlan.next(facts) {
            case .makeKey: machine.keys?.key = MetaKeys.bigEndian(machine.random.next())
            case .makeAuthority: machine.keys?.hasAuthorityKey = true
            case .showToken(let isPatient):
                facts.answer = showToken(of: machine, key: keys.key)
                if facts.answer == .admitted { machine.keys?.hasCertificate = true }
                if isPatient, case .unanswered = facts.answer { return .waits }
            case .renewCertificates:
                facts.certificates = keys.hasCertificate || keys.hasAuthorityKey ? .usable : .lost(file: "peer.crt")
            case .proceed: return nil
            case .refuse(let refusal): return .refuses(refusal)
            }
        }
        return nil
    }

    private func inspect(at machine: Machine, _ keys: MachineKeys, into facts: inout AuthorityFacts) {
        facts.name = machine.flags.facts.name
        facts.forces = machine.flags.forceNewCluster
        facts.token = machine.flags.token == nil ? .absent : .given
        facts.keyFault = keys.key.isEmpty ? "member.key is missing" : nil
        facts.hasCertificate = keys.hasCertificate
        facts.isAddressCertified = keys.hasCertificate
        facts.hasAuthorityKey = keys.hasAuthorityKey
        facts.peers = keys.hasCertificate ? .known : .none

        // Reading the disk could use up an injected fault that is meant for the member. So the disk is read only when
        // its content matters, which is with a token or before the enrolment.
        guard machine.flags.token != nil || !facts.isEnrolled else { return }
        let hasLog: Bool = (try? WriteAheadLog.exists(in: Machine.logDirectory, machine.fileSystem)) == true
        facts.content = hasLog ? .martlet : .nothing
        facts.stored = hasLog ? machine.note : nil
    }

    /// Presents the machine's token to the leader. The leader adds the member that the token names, unless that ID has
    /// existed before.
    private func showToken(of machine: Machine, key: [UInt8]) -> AuthorityFacts.Response {
        guard let id = machine.flags.token,
            let leader = reachable(from: machine).first(where: { $0.driver?.core.replica.isReadyLeader == true }),
            let table = leader.driver?.core.stateMachine.published.withLock({ $0.table })
        else { return .unanswered("no leader") }

        if table[id]?.key == key { return .admitted }
        if table[id] != nil || table.removed.contains(id) { return .refused("the token was used") }

        var member = ClusterMember(id: id, name: "", peerURLs: machine.peerURLs, isLearner: true)
        member.key = key
        propose(.add(member, learnersMax: 1), at: leader)
        return .unanswered("the member is being added")
    }

    func propose(_ change: MemberTable.Change, at leader: Machine) {
        nextRequestID += 1
        let request = MemberChange(requestID: nextRequestID, change)
        hand(
            leader,
            .proposeChange(
                id: nextRequestID, change: request.configurationChange, kind: .configurationChangeV2,
                payload: request.encoded()))
    }

    // MARK: A lost key

    /// Checks that a member without its key refuses to start for the right reason. Then checks one of the two remedies:
    /// restoring the key, or replacing the member.
    func loseKey(_ voters: [Machine]) throws(Violation) {
        let victim: Machine = voters[0]
        let revision: Int64 = newestRevision
        let keys: MachineKeys? = victim.keys

        // Two members have no quorum for a replacement.
        let isReplaced: Bool = voters.count > 2 && random.chance(oneIn: 2)
        let isWiped: Bool = isReplaced && random.chance(oneIn: 2)

        leaveOut([victim])
        victim.keys = MachineKeys()
        if isWiped { emptyDisk(of: victim) }
        // The member may still have the flag with which it has joined or bootstrapped the cluster.
        victim.flags.token = isWiped || random.chance(oneIn: 2) ? victim.id : nil
        if isWiped { _ = try write(count: 1) }

        let expected: StartRefusal.Cause = isWiped ? .tokenRefused("the token was used") : .lostKey
        guard case .refuses(let refusal)? = try? open(victim), refusal.cause == expected else {
            throw Violation("mishap", "member \(victim.id.rawValue) does not say that it has lost its key")
        }
        counters.keysLost += 1

        guard isReplaced, let spare = machines.first(where: { $0.status == .absent }) else {
            victim.keys = keys
            try bringBack(victim)
            return try expect(voters, keep: revision)
        }

        try remove(victim)
        spare.status = .down
        spare.flags.token = spare.id
        try bringBack(spare)
        try expect(voters[1...] + [spare], keep: revision)
        counters.tokensUsed += 1
    }

    private func remove(_ victim: Machine) throws(Violation) {
        for _ in 0..<60 {
            if let (leader, driver) = running.first(where: { $0.1.core.replica.isReadyLeader }) {
                if driver.core.stateMachine.published.withLock({ $0.table[victim.id] }) == nil { return }
                propose(.remove(victim.id), at: leader)
            }
            try pass(seconds: 1)
        }
        throw Violation("liveness", "member \(victim.id.rawValue) is not removed within a minute; \(status)")
    }
}
