import Logging
import MartletDiagnosis
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Ensures that only one process acts as each voter. It applies the rules of `AddressSurvey` to this member, and those
/// of `OldMachine` to its peers. `IdentityMonitor` supplies the introductions. Any thread may use it.
final class DuplicateMonitor: Sendable {
    /// An old machine that keeps running introduces itself every 20 seconds, which renews the proof.
    private static let proofLifetime = TimeAmount.seconds(60)

    private enum Check: Hashable {
        case ownAddress
        case caller(MemberID)
        case borrower(MemberID)
    }

    private struct Proof {
        let machine: OldMachine
        let expiresAt: NIODeadline
    }

    private let context: MemberContext
    private let questions: PeerQuestions
    private let storedAddress: AddressRecord?
    private let canBeginRecovery: Bool
    private let checks: PacedChecks<Check>
    /// The peers that have been asked, and have not shown that this disk is from before a move.
    private let askedPeers = Mutex<Set<MemberID>>([])
    private let proofs = Mutex<[MemberID: Proof]>([:])

    init(_ context: MemberContext, _ opened: OpenedMember, questions: PeerQuestions) {
        self.context = context
        self.questions = questions
        checks = PacedChecks(context.inboxes)
        storedAddress = opened.storedAddress
        canBeginRecovery = opened.canBeginRecovery
    }

    // MARK: This member

    /// A process that has had a leader was the member until a moment ago. If the cluster records another address now,
    /// the operator has run `member update` in preparation for a move.
    private var mayPredateMove: Bool { canBeginRecovery && context.metrics.leaderChanges.current == 0 }

    /// Checks this member's address if another process disagrees about it.
    func compare(_ own: MemberIntroduction, with other: MemberIntroduction) {
        var survey = AddressSurvey(own, stored: storedAddress)
        survey.add(other)
        if survey.isDisputed {
            checkAddress(of: own)
        }
    }

    /// Restarts the member at once if a peer's response shows that this disk is from before a move.
    func checkResponse(_ response: MemberIntroduction, to own: MemberIntroduction) {
        var survey = AddressSurvey(own, stored: storedAddress)
        survey.add(response)
        restartIfNeeded(after: survey, mayPredateMove: mayPredateMove)
    }

    /// Restarts the member if it must stop or recover. The start repeats the survey, and only the start refuses to run.
    func checkAddress(of own: MemberIntroduction) {
        guard !own.cluster.others.isEmpty else { return }

        // `mayPredateMove` is captured now, because a leader that appears during the survey does not prove that the
        // disk is current.
        checks.run(.ownAddress) { [self, mayPredateMove] in
            let empty = AddressSurvey(own, stored: storedAddress)
            let survey: AddressSurvey = await questions.complete(empty, timeout: PeerQuestions.joinTimeout)
            restartIfNeeded(after: survey, mayPredateMove: mayPredateMove)
        }
    }

    /// Returns whether a connection may be lent to a peer. A peer that knows of a move dials the new address, so only a
    /// lent connection could bring its requests for votes to the old disk. The peer is therefore asked first.
    func mayLend(to peer: MemberID, over network: PeerNetwork, as own: MemberIntroduction) -> Bool {
        // A peer that repairs its store takes no part in Raft, and may need the connection for its repair.
        let isRepairing: Bool = context.status.raft.peerRepairs.withLock { $0[peer] != nil }
        let wasAsked: Bool = askedPeers.withLock { $0.contains(peer) }
        if !mayPredateMove || isRepairing || wasAsked { return true }

        checks.run(.borrower(peer)) { [self] in await ask(peer, over: network, as: own) }
        return false
    }

    private func ask(_ peer: MemberID, over network: PeerNetwork, as own: MemberIntroduction) async {
        var survey = AddressSurvey(own, stored: storedAddress)
        do throws(RPCStatus) {
            let response: Bytes = try await network.call(
                to: peer, method: PeerCallKind.meet.number, body: own.encoded, timeout: PeerQuestions.joinTimeout)
            guard let other = MemberIntroduction(decoding: response) else { return }
            survey.add(other)
        } catch {
            // Release 0.5 and earlier cannot be asked. After any other error, the link's next probe asks again.
            guard error.code == .unimplemented else { return }
        }

        if restartIfNeeded(after: survey, mayPredateMove: true) { return }
        askedPeers.withLock { _ = $0.insert(peer) }
    }

    /// Returns true if the member restarts.
    @discardableResult
    private func restartIfNeeded(after survey: AddressSurvey, mayPredateMove: Bool) -> Bool {
        let predatesMove: Bool = mayPredateMove && survey.predatesMove(isLocal: context.configuration.isLocalPeerURL)
        guard predatesMove || survey.isAddressTaken else { return false }

        context.logger.warning(
            "this member's recorded peer URL does not lead to this process: restarting to check it",
            metadata: ["recorded": .list(survey.recordedURLs)])
        context.requestRestart(.addressInDoubt(predatesMove: predatesMove))
        return true
    }

    // MARK: Its peers

    /// Shuts a caller out if it is the old machine of a peer that responds at its new address.
    func checkCaller(_ caller: MemberIntroduction, at own: MemberIntroduction) {
        guard let machine = OldMachine(suspecting: caller, at: own) else { return }

        checks.run(.caller(machine.member)) { [self] in
            for url in machine.recordedURLs {
                let holder = await questions.trustedIntroduction(at: url, as: own, timeout: PeerQuestions.joinTimeout)
                if let holder, machine.isProven(by: holder) {
                    return shutOut(machine, holderURL: url)
                }
            }
        }
    }

    /// Returns the error for a caller that is shut out, or nil. See `PeerDelegate.refusal(of:recordedAt:)`.
    func refusal(of member: MemberID, recordedAt url: String) -> RPCStatus? {
        guard let proof = proofs.withLock({ $0[member] }), .now() < proof.expiresAt else { return nil }

        let recorded: [String] = context.stateMachine.published.withLock { $0.table[member]?.peerURLs ?? [] }
        guard proof.machine.refuses(callerAt: url, nowRecordedAt: recorded) else { return nil }

        return RPCStatus(
            .failedPrecondition,
            "member \(member) has moved to \(recorded.joined(separator: ",")) and runs there: stop its old machine")
    }

    /// Drops the proof about a peer whose connection has broken. After a crash, the rightful process may name its
    /// former URL until it has applied its log again.
    func disconnected(_ member: MemberID) {
        proofs.withLock { $0[member] = nil }

        // The peer may know more when it comes back.
        askedPeers.withLock { _ = $0.remove(member) }
    }

    private func shutOut(_ machine: OldMachine, holderURL: String) {
        proofs.withLock { $0[machine.member] = Proof(machine: machine, expiresAt: .now() + Self.proofLifetime) }

        let duplicate = DuplicateMember(id: "\(machine.member)", formerURL: machine.formerURL, recordedURL: holderURL)
        guard context.metrics.start.noteDuplicate(duplicate) else { return }
        context.logger.warning(
            "a member that has moved was also started on its old machine, which is shut out",
            metadata: ["member-id": "\(duplicate.id)", "old": "\(duplicate.formerURL)", "recorded": "\(holderURL)"])
    }
}
