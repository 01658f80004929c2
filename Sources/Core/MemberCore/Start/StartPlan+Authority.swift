import MartletStateMachine

/// The first steps in a cluster with join tokens. They precede all others, because no peer can be asked without a key and
/// certificates.
extension StartPlan {
    package static func next(_ findings: AuthorityFacts) -> AuthorityStep {
        func refuse(_ cause: StartRefusal.Cause) -> AuthorityStep {
            .refuse(StartRefusal(cause, member: findings.stored?.own))
        }
        if !findings.isEnrolled, let cause = obstacleToEnrolment(findings) { return refuse(cause) }
        if let fault = findings.keyFault {
            // Other members would admit no new key, and without the CA's key nobody would sign it.
            let isKeyBound: Bool = findings.hasCertificate && (findings.peers != .none || !findings.hasAuthorityKey)
            return isKeyBound ? refuse(.lostFile(fault)) : .makeKey
        }
        switch (findings.token, findings.answer) {
        case (.absent, _): if !findings.isEnrolled { return .makeAuthority }
        case (.ofOtherAuthority, _): return refuse(.tokenOfOtherAuthority)
        case (.given, .notAsked):
            // A join needs a quorum, which may need a former voter. If the others still know its key, it recovers instead.
            if findings.content == .nothing { return .showToken(isPatient: !findings.hasAuthorityKey) }
            // A learner cannot make its own certificates, so at a new address it asks for them again.
            if !findings.hasAuthorityKey, !findings.isAddressCertified { return .showToken(isPatient: false) }
        case (.given, .refused(let text)): if findings.content == .nothing { return refuse(.tokenRefused(text)) }
        case (.given, .admitted), (.given, .unanswered): break
        }
        if findings.content == .nothing, findings.peers == .unreadable { return refuse(.unreadablePeers) }
        switch findings.certificates {
        case .unchecked: return .renewCertificates
        case .usable: return .proceed
        case .unmade(let file, let fault): return refuse(.unusable("cannot make \(file): \(fault)"))
        case .lost(let file): return refuse(.lostFile("\(file) is damaged or missing, and so is the CA's key"))
        }
    }

    /// Keeps a new CA or a join from hiding data, or from replacing files that are in use.
    private static func obstacleToEnrolment(_ findings: AuthorityFacts) -> StartRefusal.Cause? {
        let joins: Bool = findings.token != .absent
        if let stored = findings.stored, let own = stored.own, !own.key.isEmpty {
            let isOwn: Bool = !own.isStarted || own.name == findings.name
            if joins, isOwn { return stored.others.isEmpty ? .lostAuthority : .lostKey }
            if !joins, !stored.others.isEmpty, !findings.forces { return .lostKey }
        }
        if joins, findings.content != .nothing { return .joinOnData }
        if findings.content == .etcd { return .authorityOnEtcd }
        if findings.administratorDirectory == .foreign { return .foreignCertificates }
        return !joins && findings.content == .nothing && findings.administratorDirectory == .own ? .lostMember : nil
    }
}
