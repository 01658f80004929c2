import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// A running member's part in repairs. Any thread may use it. The monitor:
/// - keeps the `RepairNote` up to date,
/// - sends this member's store to a member that asks for it,
/// - requests this member's repair when a majority has different data, and clears the alarm afterwards,
/// - has the voters confirm a store that came from another member (`CopyCheck`).
///
/// An alarm alone causes no repair, because an operator may have raised it, or there may be no majority that agrees.
final class RepairMonitor: Sendable {
    /// An alarm makes the member compare its records with those of its peers, at most this often and at this interval.
    private static let comparisonsMax = 3
    private static let comparisonInterval = TimeAmount.seconds(10)
    /// An alarm that comes within this time after a repair is about the old store.
    private static let lateAlarmTime = TimeAmount.seconds(10)

    private struct State {
        var note: RepairNote
        var peers: PeerNetwork?
        var records: StoredHashCheck?
        var comparisons = 0
        var nextComparison = NIODeadline.distantPast
        /// After a repair, alarms are cleared until this time. It is nil until the repaired member serves.
        var clearsUntil: NIODeadline?
    }

    /// True if the store has just been repaired.
    let isRepaired: Bool
    private let mayRepair: Bool
    private let configuration: ServerConfiguration
    private let stateMachine: StateMachine
    private let inboxes: Inboxes
    private let alarms: AlarmProposals
    private let copy: CopyCheck
    private let requestRestart: @Sendable (RestartReason) -> Void
    private let state: Mutex<State>

    /// - Parameter attempt: the result of the repair before this start; nil if there was none.
    init(_ context: MemberContext, attempt: Bool?) {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        let identity = stateMachine.identity
        let stored = RepairNote(reading: configuration).flatMap {
            $0.clusterID == identity.clusterID && $0.memberID == identity.memberID ? $0 : nil
        }
        let note = stored ?? RepairNote(clusterID: identity.clusterID, memberID: identity.memberID)

        isRepaired = attempt == true
        mayRepair = configuration.repairsStore && attempt != false
        state = Mutex(State(note: note))
        self.configuration = configuration
        self.stateMachine = stateMachine
        inboxes = context.inboxes
        alarms = context.alarms
        copy = CopyCheck(context)
        requestRestart = context.requestRestart
    }

    func adopt(peers: PeerNetwork, records: StoredHashCheck) {
        state.withLock { state in
            state.peers = peers
            state.records = records
        }
    }

    /// Call this when the member has caught up and serves clients.
    func noteServing() {
        if isRepaired { state.withLock { $0.clearsUntil = .now() + Self.lateAlarmTime } }
        inspect()
    }

    /// Call this when a majority is known to have other data. Returns whether the member restarts for a repair.
    @discardableResult
    func noteDifference() -> Bool {
        updateNote()
        guard mayRepair, state.withLock({ $0.note.allowsRepair }) else { return false }
        requestRestart(.storeDiffers)
        return true
    }

    /// Call this when the hashes of all voters' states agree with this member's. A store that came from another member
    /// is then compared record by record.
    func checkCopy() {
        guard copy.isCopy, case (let peers?, let records?) = state.withLock({ ($0.peers, $0.records) }) else { return }

        let voters = stateMachine.published.withLock { $0.table.voters }
        // A joining member knows no voters yet.
        guard !voters.isEmpty, peers.statuses().allSatisfy({ $0.isConnected || !voters.contains($0.member) }) else {
            return
        }

        copy.compare(through: records) { [self] in noteDifference() }
    }

    /// Acts on a CORRUPT alarm for this member: clears it after a repair, or else compares the records with the peers'.
    /// Each probe of another member calls it.
    func inspect() {
        updateNote()

        let alarm = Alarm(member: stateMachine.identity.memberID, kind: .corrupt)
        let hasAlarm = stateMachine.published.withLock { $0.alarms.contains(alarm) }
        let now = NIODeadline.now()
        let (clearsAlarm, records): (Bool, StoredHashCheck?) = state.withLock { state in
            guard hasAlarm else {
                state.comparisons = 0
                return (false, nil)
            }

            // The alarm concerns the store from before the repair. It is cleared once the member serves.
            if isRepaired, now < (state.clearsUntil ?? .distantFuture) { return (state.clearsUntil != nil, nil) }

            guard mayRepair, state.comparisons < Self.comparisonsMax, now >= state.nextComparison else {
                return (false, nil)
            }
            state.comparisons += 1
            state.nextComparison = now + Self.comparisonInterval
            return (false, state.records)
        }

        if clearsAlarm, !copy.isContested { alarms.propose(AlarmProposal(.clear, alarm)) }
        records?.compare { [self] in if case .differs = $0 { noteDifference() } }
    }

    /// Saves the current members in the note. Call it at the start and whenever the members have changed, because a
    /// member that is left alone gets no more probes.
    func updateNote() {
        let members = stateMachine.published.withLock { $0.members }
        let bootstrap = stateMachine.bootstrap.load(ordering: .acquiring)
        state.withLock { state in
            // A member without peers needs no note, and one that waits for its first snapshot knows no members.
            guard members.count > 1 || !state.note.others.isEmpty, !members.isEmpty else { return }

            var note = state.note
            // While the log is being replayed, the bootstrap ID may not be known yet.
            if bootstrap != 0 { note.bootstrap = bootstrap }
            note.members = members
            note.ageRepairs()
            guard note != state.note else { return }

            // If this write fails, the next start repeats it.
            let job = MaintenanceJob { [note, configuration] _ in try? note.write(configuration) }
            if inboxes.maintenance.push(job) { state.note = note }
        }
    }

    /// Responds to `PeerCallKind.repair`, and starts to send the snapshot.
    func offerStore(to member: MemberID, _ body: Bytes) -> Result<Bytes, RPCStatus> {
        let own = stateMachine.identity.memberID
        guard let indexMin = LeaderRequest.unpack(body)?.first, let peers = state.withLock({ $0.peers }) else {
            return .failure(RPCStatus(.unavailable, "the member cannot answer"))
        }
        if stateMachine.published.withLock({ $0.isCorrupt(own) }) { return .failure(RPCStatus(.corrupt)) }

        // A snapshot contains only what the store has committed. The commit that is requested here lets a retry succeed
        // if the store is behind now.
        inboxes.wantsCommit.store(true, ordering: .releasing)
        inboxes.backendSignal.raise()
        guard stateMachine.store.numbers().persistedIndex.rawValue >= UInt64(clamping: indexMin) else {
            return .failure(RPCStatus(.unavailable, "the member's store is behind"))
        }

        let image = SnapshotMetadata(configurationState: ConfigurationState(), index: .zero, term: .zero)
        peers.send([Message(type: .snapshot, to: member, from: own, snapshot: image)])
        return .success(Bytes())
    }
}
