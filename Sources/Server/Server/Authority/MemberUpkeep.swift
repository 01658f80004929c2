import Logging
import MemberCore
import NIOCore
import Peers
import Primitives
import StateMachine
import Synchronization
import Transport
import TransportSecurity

/// The chores of a running member whose cluster has a CA of its own. A learner asks for its promotion, a voter fetches the
/// CA's key, and every member keeps track of its peers. Owner: a task of its own.
struct MemberUpkeep: Sendable {
    private static let timeout = TimeAmount.seconds(5)

    let pki: MemberPKI
    let stateMachine: StateMachine
    let raft: RaftStatus
    let side: PeerSide
    let peers: PeerNetwork
    let logger: Logger

    /// Runs until the task is cancelled.
    func start() -> Task<Void, Never> {
        Task {
            var hasKey = (try? pki.authority(of: .peer)) != nil
            var noted = pki.peers
            while !Task.isCancelled {
                let table = stateMachine.published.withLock { $0.table }
                let leader = MemberID(raft.leader.load(ordering: .relaxed))
                if table[leader] == nil { await learnOfLaterMembers() }
                if let own = table[stateMachine.identity.memberID] {
                    let others = table.members.filter { $0.id != own.id }
                    let urls = others.flatMap(\.peerURLs).joined(separator: ",")
                    if urls != noted, (try? pki.write(peers: urls)) != nil { noted = urls }
                    if own.isLearner, own.isStarted, await ask(leader, .leader(.memberPromote), own.id.request) != nil {
                        logger.info("this member has caught up, and votes from now on")
                    }
                    if !own.isLearner, !hasKey { hasKey = await fetchKey(from: others) }
                }
                try? await Task.pause(for: .milliseconds(hasKey ? 2000 : 250))
            }
        }
    }

    private func ask(_ member: MemberID, _ kind: PeerCallKind, _ body: Bytes = Bytes()) async -> Bytes? {
        if Task.isCancelled { return nil }
        return try? await peers.call(to: member, method: kind.number, body: body, timeout: Self.timeout)
    }

    /// A member that has missed the addition of its leader would refuse that leader, and never catch up. So it takes the
    /// word of the members that it knows.
    private func learnOfLaterMembers() async {
        for peer in peers.statuses() where peer.isConnected {
            guard let listed = await ask(peer.member, .members).flatMap(MemberList.decode) else { continue }
            side.publishMembers(to: peers, listed: listed)
        }
    }

    private func fetchKey(from others: [ClusterMember]) async -> Bool {
        for member in others where !member.isLearner {
            guard let key = await ask(member.id, .authorityKey) else { continue }
            do { try pki.write(key.array, to: pki.authorityKey) } catch {
                logger.error("cannot store the CA's key", metadata: ["error": "\(error)"])
                try? await Task.pause(for: .seconds(60))
                return false
            }
            logger.info("received the CA's key", metadata: ["from": "\(member.id)"])
            return true
        }
        return false
    }
}
