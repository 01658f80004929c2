package import MartletPrimitives
import MartletStateMachine

/// Ensures that only one process acts as each voter. It applies the rules of `AddressSurvey` to this member, and those
/// of `OldMachine` to its peers.
extension IdentityTurn {
    /// An old machine that keeps running introduces itself every 20 seconds, which renews the proof.
    private static let proofLifetime: UInt64 = 60 * second

    // MARK: This member

    /// A process that has had a leader was the member until a moment ago. If the cluster records another address now,
    /// the operator has run `member update` in preparation for a move.
    var mayPredateMove: Bool { run.options.canBeginRecovery && !hasHadLeader }

    func survey(_ own: MemberIntroduction, with other: MemberIntroduction) -> AddressSurvey {
        var survey = AddressSurvey(own, stored: run.options.storedAddress)
        survey.add(other)
        return survey
    }

    mutating func checkAddress(of own: MemberIntroduction) {
        guard !own.cluster.others.isEmpty else { return }

        let survey = AddressSurvey(own, stored: run.options.storedAddress)
        if start(.survey, with: .survey(survey)) { run.surveyMayFindMove = mayPredateMove }
    }

    /// Returns true if the member restarts.
    @discardableResult
    mutating func restartIfNeeded(after survey: AddressSurvey, mayPredateMove: Bool) -> Bool {
        let predatesMove: Bool = mayPredateMove && survey.predatesMove(isLocal: run.options.isLocal)
        guard predatesMove || survey.isAddressTaken else { return false }

        actions.append(.restart(predatesMove: predatesMove, recordedURLs: survey.recordedURLs))
        return true
    }

    mutating func disconnected(_ peer: MemberID, as own: MemberIntroduction) {
        // After a crash, the rightful process may name its former URL until it has applied its log again.
        run.oldMachines[peer] = nil
        // The peer may know more when it comes back.
        run.askedPeers.remove(peer)

        // Two processes with one member ID break each other's connections.
        start(.ownURLs, dialling: own.cluster.own?.peerURLs ?? [])
    }

    // MARK: Lent connections

    /// A peer that knows of a move dials the new address, so only a lent connection could bring its requests for votes
    /// to the old disk. The peer is therefore asked first.
    mutating func considerLoan(to peer: MemberID, isRepairing: Bool) {
        // A peer that repairs its store takes no part in Raft, and may need the connection for its repair.
        if !mayPredateMove || isRepairing || run.askedPeers.contains(peer) {
            actions.append(.lend)
        } else {
            start(.borrower(peer), with: .call(IdentityCall(peer: peer, isForLoan: true)))
        }
    }

    mutating func decideLoan(to peer: MemberID, _ response: IdentityCall.Response, as own: MemberIntroduction) {
        end(.borrower(peer))

        switch response {
        // The link's next probe asks again.
        case .failed: return
        case .unsupported: break
        case .introduction(let other):
            if restartIfNeeded(after: survey(own, with: other), mayPredateMove: true) { return }
        }
        run.askedPeers.insert(peer)
    }

    // MARK: Its peers

    /// Returns whether a peer's call comes from its old machine.
    ///
    /// - Parameters:
    ///   - url: the first peer URL that the caller records for itself.
    ///   - recorded: the peer's URLs according to `introduction`.
    package func refuses(
        _ peer: MemberID, callingFrom url: String, recordedAt recorded: @autoclosure () -> [String], now: UInt64
    ) -> Bool {
        guard let proof = run.oldMachines[peer], now < proof.expiresAt else { return false }
        return proof.machine.refuses(callerAt: url, nowRecordedAt: recorded())
    }

    mutating func checkCaller(_ caller: MemberIntroduction, as own: MemberIntroduction) {
        guard let machine = OldMachine(suspecting: caller, at: own) else { return }
        start(.oldMachine(machine.member), dialling: machine.recordedURLs, suspect: machine)
    }

    mutating func shutOut(_ machine: OldMachine, holderURL: String) {
        run.oldMachines[machine.member] = (machine, now + Self.proofLifetime)
        actions.append(.reportOldMachine(machine, holderURL: holderURL))
    }
}
