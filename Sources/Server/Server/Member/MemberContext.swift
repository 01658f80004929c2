import Logging
import MartletMemberCore
import MartletStateMachine
import NIOCore
import NIOPosix
import Synchronization

/// The state that all owners and services of a running member share. Any thread may use it. It is a class, because a
/// struct of this size would add its copying code to every type that holds it.
final class MemberContext: Sendable {
    let configuration: ServerConfiguration
    let flags: CheckedFlags
    let stateMachine: StateMachine
    /// The members that an empty member has found at its start. Its store lists none until the first snapshot.
    let firstMembers: [ClusterMember]
    let inboxes: Inboxes
    let status: MemberStatus
    let metrics: ServerMetrics
    let identity: ProcessIdentity
    let alarms: AlarmProposals
    let logger: Logger
    let logQueue: LogQueue
    let failStop: FailStop
    let readers: ReaderPools
    /// True once the member serves clients. It has then applied all entries from before its start.
    let isServing = Atomic<Bool>(false)
    /// Asks the process to stop or restart the member.
    let requestRestart: @Sendable (RestartReason) -> Void

    init(
        _ configuration: ServerConfiguration, _ core: MemberParts, _ restartState: RestartState, _ logger: Logger,
        _ logQueue: LogQueue, requestRestart: @escaping @Sendable (RestartReason) -> Void
    ) {
        let inboxes = Inboxes(loops: restartState.ports.group.makeIterator().map { LoopInbox(eventLoop: $0) })
        self.configuration = configuration
        self.inboxes = inboxes
        self.logger = logger
        self.logQueue = logQueue
        self.requestRestart = requestRestart

        flags = restartState.flags
        stateMachine = core.stateMachine
        firstMembers = core.recovery.firstMembers
        status = MemberStatus(applied: AppliedStatus(AppliedView(core.stateMachine)))
        metrics = restartState.ports.metrics
        identity = restartState.identity
        alarms = AlarmProposals(member: core.identity.memberID, replica: inboxes.replica)
        failStop = FailStop(configuration, log: logQueue)
        readers = ReaderPools(store: core.stateMachine.store, failStop: failStop)
    }

    /// Sets `ProcessIdentity.hasHeldAddress` if the member table has the flags' peer URLs. Before the member serves,
    /// its table proves nothing, because the rest of the log may move the member elsewhere.
    func noteRecordedAddress() {
        guard isServing.load(ordering: .acquiring) else { return }

        let own: ClusterMember? = stateMachine.published.withLock { $0.table[stateMachine.identity.memberID] }
        guard own?.peerURLs.sorted() == configuration.givenPeerURLs else { return }
        identity.hasHeldAddress.store(true, ordering: .relaxed)
    }
}
