import Logging
import MartletAuth
import MartletMemberCore
import MartletPeers
import MartletStateMachine
import NIOCore
import Synchronization

/// A running member without its listeners: the owners' threads, the network to the peers, and the work that needs both.
///
/// Any thread.
final class MemberOwners: Sendable {
    let context: MemberContext
    let peers: PeerNetwork
    let backups: BackupThread?

    private let group: any EventLoopGroup
    private let side: PeerSide
    private let repair: RepairMonitor
    private let threads: OwnerThreads
    /// True if the member compares its records with the others' before it serves.
    private let comparesAtStart: Bool

    /// Starts the threads. The network does not listen yet.
    init(
        _ context: MemberContext, _ opened: OpenedMember, backups: BackupThread?, group: any EventLoopGroup,
        seed: UInt64
    ) throws {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        stateMachine.auth.tokens.timeToLive.store(
            UInt64(configuration.authTokenSeconds) * 1_000_000_000, ordering: .relaxed)
        backups?.prepare(stateMachine, context.inboxes)
        // A recovering member may take the place of a machine that it was moved to, so it records its address again.
        if opened.core.replica.isRecovering { context.identity.hasHeldAddress.store(false, ordering: .relaxed) }

        let repair = RepairMonitor(context, attempt: opened.repairAttempt)
        let side = PeerSide(context, opened, repair: repair, timers: group.next())
        let peers = try side.makeNetwork(tls: context.flags.peerTLS, group: group, seed: seed)
        threads = OwnerThreads(context, core: opened.core, peers: peers) {
            side.publishMembers(to: peers)
            context.noteRecordedAddress()
            repair.updateNote()
        }
        repair.updateNote()

        comparesAtStart =
            repair.isRepaired
            || configuration.featureGates[.initialCorruptCheck] && StartComparison.isDue(after: opened.core.recovery)
        self.context = context
        self.peers = peers
        self.backups = backups
        self.group = group
        self.side = side
        self.repair = repair

        repair.adopt(peers: peers, records: hashCheck(of: .records))
    }

    private func hashCheck(of subject: HashSubject) -> StoredHashCheck {
        StoredHashCheck(
            of: subject, stateMachine: context.stateMachine, inboxes: context.inboxes, peers: peers, loop: group.next(),
            logger: context.logger)
    }

    /// Publishes the member in its cluster, and then serves clients. A member without a store waits for its snapshot.
    func join(through listeners: ClientListeners, then onServing: @escaping @Sendable () -> Void) {
        side.adopt(monitor: listeners.monitor)
        guard !context.status.applied.isJoining else {
            return context.logger.info(
                "waiting for a snapshot from the cluster: clients are served once it has arrived")
        }

        side.adopt(loop: listeners.loops[0])
        let join: @Sendable () -> Void = { [context, backups, repair, peers] in
            listeners.join(context.configuration, context.stateMachine, context.logger) {
                context.isServing.store(true, ordering: .releasing)
                context.noteRecordedAddress()
                backups?.start(context, peers: peers)
                repair.noteServing()
                onServing()
            }
        }
        if comparesAtStart { hashCheck(of: .records).checkStart(context.failStop, repair, then: join) } else { join() }
    }

    func startHashChecks() -> [StoredHashCheck] {
        context.configuration.hashChecks.map { subject, seconds in
            let check = hashCheck(of: subject)
            check.start(intervalSeconds: seconds, raft: context.status.raft, alarms: context.alarms)
            return check
        }
    }

    func startUpkeep() -> Task<Void, Never>? { MemberUpkeep(context, side: side, peers: peers).start() }

    /// Stops the peer network and the owners' threads. They use the event loops, so they must stop before the loops do.
    /// See `OwnerThreads.stop` for the parameter and the result.
    @discardableResult
    func stopThreads(storeMilliseconds: Int? = nil) async -> Bool {
        context.inboxes.isStopping.store(true, ordering: .releasing)
        await peers.stop()
        await side.identityMonitor.stop()
        return threads.stop(storeMilliseconds: storeMilliseconds)
    }
}
