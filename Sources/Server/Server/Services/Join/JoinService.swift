import Logging
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import MartletWire
import NIOCore

/// A voter's side of a join: checks the token, adds the caller as a learner, and signs its key. `JoinPlan` makes the
/// decisions.
///
/// The request consists of these `TextFields`: the token, the name, the public key, the peer URLs and the hosts for
/// clients. Releases after 0.3.0 add `removesPredecessor`, and optionally `inContainer`.
///
/// The response contains the root certificate for clients, the server certificate, the peer certificate and, for a
/// store-only member, the `FollowedSettings`. The response to a `JoinTrial` is empty. Owner: the event loop.
struct JoinService {
    typealias Reply = (Result<Bytes, RPCStatus>) -> Void

    /// The status code of a permanent refusal. After any other error, the caller retries.
    static let refusal = JoinTrial.refusal
    /// The field by which a caller promises to remove the member that it replaces, once it votes.
    static let removesPredecessor = "removes-predecessor"
    /// The field by which a store-only caller says that no host command manages it.
    static let inContainer: String = "container"
    private static let withoutKey = RPCStatus(.unavailable, "this member does not have the CA's key")

    private struct Candidate {
        let token: JoinToken
        let member: ClusterMember
        let response: Bytes
        let removesPredecessor: Bool
        /// See `JoinPlan.expiry`. It is computed once, so that the token cannot expire between a removal and the
        /// addition.
        let expiry: String?
    }

    let eventLoop: any EventLoop
    let pki: MemberPKI
    let settings: FollowedSettings
    let requests: LoopRequests
    let leader: LeaderRequests
    let membership: MembershipChanges
    let peers: PeerNetwork
    let logger: Logger

    func respond(_ body: Bytes, then reply: @escaping Reply) {
        let trial = JoinTrial(decoding: body)
        FileThread.submit(from: eventLoop) { [pki, settings] () throws(RPCStatus) -> Candidate in
            if let trial { return try Self.candidate(trial, pki) }
            return try Self.candidate(body, pki, settings)
        } then: { result in
            switch result {
            case .failure(let status): reply(.failure(status))
            case .success(let candidate):
                if let trial { return respond(trial, candidate, then: reply) }
                advance(candidate, then: reply)
            }
        }
    }

    /// Checks the token's seal, which needs the CA's files.
    private static func candidate(_ trial: JoinTrial, _ pki: MemberPKI) throws(RPCStatus) -> Candidate {
        let token = trial.token
        let url = trial.peerURL
        try checkSeal(of: token, pki, advice: "run `martletctl invite`")

        var member = ClusterMember(id: token.member, name: trial.name, peerURLs: [url.description], isLearner: true)
        // A trial carries no key. The token stands in for it, because it equals no member's key.
        member.key = Array(token.text.utf8)
        if token.isStoreOnly { member.role = .storeOnlyHost }
        return Candidate(
            token: token, member: member, response: Bytes(), removesPredecessor: true, expiry: Self.expiry(of: token))
    }

    /// Refuses what a join would refuse, and a server that this member cannot dial.
    private func respond(_ trial: JoinTrial, _ candidate: Candidate, then reply: @escaping Reply) {
        let token = trial.token
        let url = trial.peerURL
        requests.linearize { [eventLoop] error in
            if let error { return reply(.failure(RPCStatus(error))) }

            var plan = plan(for: candidate)
            plan.advice = ": make a new one with `martletctl invite`"
            if case .refuse(let reason) = plan.next() { return reply(.failure(RPCStatus(Self.refusal, reason))) }

            let dial: EventLoopFuture<Void> = eventLoop.makeFutureWithTask {
                try await OutgoingChannel.connect(to: url.address, on: eventLoop, timeout: JoinTrial.dialTime) { _ in }
                    .close(promise: nil)
            }
            let ports: String = token.isStoreOnly ? "that port and the one below" : "the ports 2379 and 2380"
            let flag: String = token.isStoreOnly ? "address" : "--address"
            let text = "a member cannot dial \(url). Open \(ports) of this host, or give another \(flag)"
            dial.assumeIsolated().whenComplete { result in
                reply(result.map { Bytes() }.mapError { _ in RPCStatus(Self.refusal, text) })
            }
        }
    }

    private static func checkSeal(of token: JoinToken, _ pki: MemberPKI, advice: String) throws(RPCStatus) {
        guard let authority = try? pki.authority(of: .peer) else { throw Self.withoutKey }
        guard token.isMade(by: authority) else {
            throw RPCStatus(Self.refusal, "this cluster has not made the token: \(advice) at one of its members")
        }
    }

    private static func expiry(of token: JoinToken) -> String? {
        token.isExpired ? token.expiryText(clock: "the clock of the member that answers") : nil
    }

    /// Checks the token's seal, and issues the certificates. The caller receives them only after it has become a
    /// member.
    private static func candidate(
        _ body: Bytes, _ pki: MemberPKI, _ settings: FollowedSettings
    ) throws(RPCStatus) -> Candidate {
        guard let fields = TextFields.decode(body), fields.count >= 5, let token = JoinToken(fields[0]),
            let key = Base64.standard.decode(fields[2].utf8), let urls = try? ServerURL.list(fields[3]), !urls.isEmpty
        else { throw RPCStatus(Self.refusal, JoinTrial.unreadable) }
        guard let root = try? SecretFile.read(pki.root) else { throw Self.withoutKey }
        try checkSeal(of: token, pki, advice: "run `martletctl token create`")

        do throws(TLSError) {
            let name = CertificateRenewal.memberName
            let hosts = fields[4].split(separator: ",").map(String.init)
            let end = pki.memberCertificateEnd
            let server = try pki.sign(.server, name: name, hosts: hosts, publicKey: key, until: end)
            let peer = try pki.sign(.peer, name: name, hosts: MemberPKI.hosts(of: urls), publicKey: key, until: end)

            var member = ClusterMember(
                id: token.member, name: fields[1], peerURLs: urls.map(\.description).sorted(), isLearner: true)
            member.key = peer.certificate.keyDigest

            var files = [root, server.certificatePEM, peer.certificatePEM].map { String(decoding: $0, as: UTF8.self) }
            if token.isStoreOnly {
                member.role = fields.dropFirst(5).contains(Self.inContainer) ? .storeOnlyContainer : .storeOnlyHost
                files.append(settings.text)
            }
            return Candidate(
                token: token, member: member, response: TextFields.encode(files),
                removesPredecessor: fields.dropFirst(5).contains(Self.removesPredecessor),
                expiry: Self.expiry(of: token))
        } catch { throw RPCStatus(Self.refusal, error.message) }
    }

    /// Makes one membership change after the other, and reads the current members before each.
    @inline(never)  // The optimiser would unroll the recursion.
    private func advance(_ candidate: Candidate, then reply: @escaping Reply) {
        let new = candidate.member
        func change(_ request: LeaderRequest, _ body: Bytes) {
            leader.send(request, body) { result in
                if case .failure = result { reply(result) } else { advance(candidate, then: reply) }
            }
        }

        requests.linearize { error in
            if let error { return reply(.failure(RPCStatus(error))) }
            switch plan(for: candidate).next() {
            case .admit:
                logger.info(
                    "admitted a member by its token", metadata: ["member-id": "\(new.id)", "name": "\(new.name)"])
                reply(.success(candidate.response))
            case .add: change(.memberJoin, MemberCodec.encode(new))
            case .updateURLs: change(.memberUpdate, new.id.request(peerURLs: new.peerURLs))
            case .remove(let other):
                logger.info("removing a member for one that joins", metadata: ["member-id": "\(other)"])
                change(.memberRemove, other.request())
            case .wait(let reason): reply(.failure(RPCStatus(.unavailable, reason)))
            case .refuse(let reason): reply(.failure(RPCStatus(Self.refusal, reason)))
            }
        }
    }

    private func plan(for candidate: Candidate) -> JoinPlan {
        let limit = NIODeadline.now() - .seconds(JoinPlan.abandonedSeconds)
        let silent = peers.statuses().filter { $0.activeSince == nil && $0.lastError != nil && $0.changedAt < limit }
        return JoinPlan(
            new: candidate.member, replaced: candidate.token.replaced, expiry: candidate.expiry,
            removesPredecessor: candidate.removesPredecessor, situation: membership.situation(),
            longSilent: Set(silent.map(\.member)))
    }
}

extension MemberID {
    /// The API's request to remove or to promote this member, or to give it peer URLs.
    func request(peerURLs: [String] = []) -> Bytes { MemberUpdateRequest(id: rawValue, peerURLs: peerURLs).encoded() }
}
