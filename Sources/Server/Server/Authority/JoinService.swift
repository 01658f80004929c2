import Logging
import MemberCore
import Primitives
import StateMachine
import Synchronization
import Transport
import TransportSecurity
import Wire

/// A voter's side of a join: checks the token, adds the caller as a learner, and signs its key.
///
/// The request has the `TextFields` token, name, public key, peer URLs and hosts for clients. The answer has the root for
/// clients, the server certificate and the peer certificate. Owner: the event loop.
struct JoinService {
    typealias Reply = (Result<Bytes, RPCStatus>) -> Void

    /// The code of a refusal for good. After any other, the caller asks again.
    static let refusal = RPCCode.permissionDenied

    private struct Candidate {
        let token: JoinToken
        let member: ClusterMember
        let answer: Bytes
    }

    let pki: MemberPKI
    let requests: LoopRequests
    let leader: LeaderRequests
    let stateMachine: StateMachine
    let logger: Logger

    func answer(_ body: Bytes, then reply: @escaping Reply) {
        do throws(RPCStatus) { goOn(try candidate(body), then: reply) } catch { reply(.failure(error)) }
    }

    /// Checks the token's seal, and makes the certificates. They are handed out only to a member.
    private func candidate(_ body: Bytes) throws(RPCStatus) -> Candidate {
        guard let fields = TextFields.decode(body), fields.count >= 5, let token = JoinToken(fields[0]),
            let key = Base64.standard.decode(fields[2].utf8), let urls = try? ServerURL.list(fields[3]), !urls.isEmpty
        else { throw RPCStatus(Self.refusal, "the request cannot be read") }
        guard let authority = try? pki.authority(of: .peer), let root = try? SecretFile.read(pki.root) else {
            throw RPCStatus(.unavailable, "this member does not have the CA's key")
        }
        guard token.isMade(by: authority) else { throw RPCStatus(Self.refusal, "this cluster has not made the token") }
        do throws(TLSError) {
            let (name, hosts) = (CertificateRenewal.memberName, fields[4].split(separator: ",").map(String.init))
            let server = try pki.sign(.server, name: name, hosts: hosts, publicKey: key)
            let peer = try pki.sign(.peer, name: name, hosts: MemberPKI.hosts(of: urls), publicKey: key)
            var member = ClusterMember(
                id: token.member, name: fields[1], peerURLs: urls.map(\.description).sorted(), isLearner: true)
            member.key = peer.certificate.keyDigest
            let files = [root, server.certificatePEM, peer.certificatePEM].map { String(decoding: $0, as: UTF8.self) }
            return Candidate(token: token, member: member, answer: TextFields.encode(files))
        } catch { throw RPCStatus(Self.refusal, error.message) }
    }

    /// Makes one change of the membership after the other, each after a fresh look at the members.
    private func goOn(_ candidate: Candidate, then reply: @escaping Reply) {
        requests.linearize { error in
            if let error { return reply(.failure(RPCStatus(error))) }
            do throws(RPCStatus) {
                guard let (request, body) = try nextChange(candidate) else {
                    logger.info(
                        "admitted a member by its token",
                        metadata: ["member-id": "\(candidate.member.id)", "name": "\(candidate.member.name)"])
                    return reply(.success(candidate.answer))
                }
                leader.send(request, body) { result in
                    if case .failure = result { reply(result) } else { goOn(candidate, then: reply) }
                }
            } catch { reply(.failure(error)) }
        }
    }

    /// Returns nil if the candidate is a member.
    private func nextChange(_ candidate: Candidate) throws(RPCStatus) -> (LeaderRequest, Bytes)? {
        let (token, new) = (candidate.token, candidate.member)
        let table = stateMachine.published.withLock { $0.table }
        func refusal(_ reason: String) -> RPCStatus { RPCStatus(Self.refusal, reason) }
        if let own = table[new.id], own.key == new.key {
            guard own.peerURLs != new.peerURLs else { return nil }
            throw refusal("this member has joined with the peer URLs \(own.peerURLs.joined(separator: ","))")
        }
        let advice = ": make a new one with `martletctl token create` or `martletctl member replace`"
        if table[new.id] != nil || table.removed.contains(new.id) { throw refusal("the token was used" + advice) }
        if token.isExpired { throw refusal("the token has expired" + advice) }
        for other in table.members where other.id != token.replaced {
            let sharesURL = other.peerURLs.contains(where: new.peerURLs.contains)
            guard sharesURL || other.key == new.key || other.isStarted && other.name == new.name else { continue }
            throw refusal(
                "member \(other.id) has the same \(sharesURL ? "peer URL" : other.key == new.key ? "key" : "name"): to "
                    + "take its place, use the token of `martletctl member replace \(other.id)`")
        }
        guard table[token.replaced] != nil else { return (.memberJoin, MemberCodec.encode(new)) }
        return (.memberRemove, token.replaced.request)
    }
}

extension MemberID {
    /// The API's request to remove or to promote this member.
    var request: Bytes {
        Bytes(count: ProtoSize.uint64(1, rawValue)) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(1, rawValue)
            writer.finish()
        }
    }
}
