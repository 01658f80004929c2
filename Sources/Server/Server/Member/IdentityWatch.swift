import MemberCore
import NIOCore
import Peers
import Primitives
import StateMachine
import Synchronization

/// Goes on asking two questions of the start while the member runs, because the peers that could answer may come later:
/// whether another cluster knows this member, and whether another process is this member. Any thread.
final class IdentityWatch: Sendable {
    private static let interval = TimeAmount.seconds(1)

    private let context: MemberContext
    private let recovery: MemberParts.Recovery
    private let questions: PeerQuestions
    /// The earliest time for the next question of each kind; the distant future while one is open.
    private let nextAsked = Mutex<[StartQuestion: NIODeadline]>([:])

    init(_ context: MemberContext, recovery: MemberParts.Recovery, group: any EventLoopGroup) {
        self.context = context
        self.recovery = recovery
        questions = PeerQuestions(
            configuration: context.configuration, tls: context.flags.peerTLS, group: group, logger: context.logger)
    }

    /// Notes a caller of another cluster. A founder that may have been empty by mistake asks what the caller knows.
    func called(by caller: PeerCaller) {
        let known: Membership = context.stateMachine.membership
        let theirs = Membership(
            clusterID: caller.clusterID, memberID: caller.member, founding: caller.founding, members: [])
        if !known.sharesHistory(with: theirs) { context.metrics.start.noteStranger(caller) }
        guard claimableOrigin(for: caller) != nil else { return }
        ask(.callers) { [self] in
            guard let cluster = try? await questions.ask(caller),
                claimableOrigin(for: caller)?.isClaimed(by: cluster) == true
            else { return }
            context.endLife(.met(cluster))
        }
    }

    /// Two processes with one member ID take each other's connections. The one that is not at the recorded address ends.
    func connectionBroke() {
        let known: Membership = context.stateMachine.membership
        guard let own = known.own else { return }
        ask(.ownAddress) { [self] in
            guard await questions.isAddressTaken(in: known, isPatient: true) else { return }
            context.failStop(StartRefusal(.clone, member: own).text(context.configuration.remedies))
        }
    }

    private func claimableOrigin(for caller: PeerCaller) -> Origin? {
        let raft: RaftStatus = context.status.raft
        let state: PublishedState = context.stateMachine.published.withLock { $0 }
        return recovery.claimableOrigin(
            isAlone: raft.servesReadsLocally.load(ordering: .acquiring) && state.members.count == 1
                && state.removed.isEmpty,
            lastIndex: LogIndex(raft.lastIndex.load(ordering: .relaxed)),
            isPeer: caller.clusterID == context.stateMachine.identity.clusterID
                && state.members.contains { $0.id == caller.member })
    }

    private func ask(_ question: StartQuestion, _ body: @escaping @Sendable () async -> Void) {
        let isDue: Bool = nextAsked.withLock { next in
            guard .now() >= next[question] ?? .distantPast else { return false }
            next[question] = .distantFuture
            return true
        }
        guard isDue, !context.inboxes.isStopping.load(ordering: .acquiring) else { return }
        Task {
            await body()
            nextAsked.withLock { $0[question] = .now() + Self.interval }
        }
    }
}

extension StateMachine {
    /// This member's cluster, as far as it has applied the log.
    fileprivate var membership: Membership {
        Membership(
            clusterID: identity.clusterID, memberID: identity.memberID, founding: founding.load(ordering: .acquiring),
            members: published.withLock { $0.members })
    }
}
