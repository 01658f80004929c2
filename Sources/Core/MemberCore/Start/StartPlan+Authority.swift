import MartletStateMachine

/// The first steps in a cluster with join tokens. They precede all others, because no peer can be asked without a key
/// and certificates.
extension StartPlan {
    package static func next(_ facts: AuthorityFacts) -> AuthorityStep {
        func refuse(_ cause: StartRefusal.Cause) -> AuthorityStep {
            .refuse(StartRefusal(cause, member: facts.stored?.own))
        }

        if !facts.isEnrolled, let cause = obstacleToEnrolment(facts) { return refuse(cause) }
        if let fault = facts.keyFault {
            // Other members would admit no new key, and without the CA's key nobody would sign it.
            let isKeyBound: Bool = facts.hasCertificate && (facts.peers != .none || !facts.hasAuthorityKey)
            return isKeyBound ? refuse(.lostFile(fault)) : .makeKey
        }

        switch (facts.token, facts.answer) {
        case (.absent, _): if !facts.isEnrolled { return .makeAuthority }
        case (.ofOtherAuthority, _): return refuse(.tokenOfOtherAuthority)
        case (.given, .notAsked):
            // A member with the CA's key was a voter, and the quorum for its join may need its own vote. So it does not
            // wait for a decision. If the others still know its key, it recovers instead.
            if facts.content == .nothing { return .showToken(isPatient: !facts.hasAuthorityKey) }
            // A learner cannot make its own certificates, so at a new address it asks for them again.
            if !facts.hasAuthorityKey, !facts.isAddressCertified { return .showToken(isPatient: false) }
        case (.given, .refused(let text)): if facts.content == .nothing { return refuse(.tokenRefused(text)) }
        case (.given, .admitted), (.given, .unanswered): break
        }

        if facts.content == .nothing, facts.peers == .unreadable { return refuse(.unreadablePeers) }
        switch facts.certificates {
        case .unchecked: return .renewCertificates
        case .usable: return .proceed
        case .unmade(let file, let fault): return refuse(.unusable("cannot create \(file): \(fault)"))
        case .lost(let file): return refuse(.lostFile("\(file) is damaged or missing, and so is the CA's key"))
        }
    }

    /// Keeps a new CA or a join from hiding data, or from replacing files that are in use.
    private static func obstacleToEnrolment(_ facts: AuthorityFacts) -> StartRefusal.Cause? {
        let joins: Bool = facts.token != .absent
        if let stored = facts.stored, let own = stored.own, !own.key.isEmpty {
            let isOwn: Bool = !own.isStarted || own.name == facts.name
            if joins, isOwn { return stored.others.isEmpty ? .lostAuthority : .lostKey }
            if !joins, !stored.others.isEmpty, !facts.forces { return .lostKey }
        }

        if joins, facts.content != .nothing { return .joinOnData }
        if facts.content == .etcd { return .authorityOnEtcd }
        if facts.administratorDirectory == .foreign { return .foreignCertificates }

        let hasOnlyCertificates: Bool = facts.content == .nothing && facts.administratorDirectory == .own
        return !joins && hasOnlyCertificates ? .lostMember : nil
    }
}
