import Logging
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import Synchronization

/// Decides with `SpaceAdmission` whether a write that grows the store may be proposed. Owner: the event loop.
final class WriteAdmission {
    private let requests: LoopRequests
    private let member: MemberID
    private let quota: SpaceQuota
    /// Nil unless this is a volatile store.
    private let renewals: RenewalRoom?
    private let status: MemberStatus
    private let refusals: Counter
    private let logger: Logger
    private var admission = SpaceAdmission<RPCCall>()

    /// - Parameter refusals: counts refused writes.
    init(
        requests: LoopRequests, member: MemberID, quota: SpaceQuota, renewals: RenewalRoom?, status: MemberStatus,
        refusals: Counter, logger: Logger
    ) {
        self.requests = requests
        self.member = member
        self.quota = quota
        self.renewals = renewals
        self.status = status
        self.refusals = refusals
        self.logger = logger
    }

    /// Returns whether a request that grows the store by `growth` bytes may go into the log. If not, its call is
    /// refused, either at once or after the alarm NOSPACE has been raised.
    ///
    /// - Parameter need: Classifies the request. It is called only for a full volatile store.
    func admits(_ call: RPCCall, growth: Int, need: (RenewalRoom) -> RenewalRoom.Need) -> Bool {
        let liveBytes = status.applied.countedBytes.load(ordering: .relaxed)
        let isFull = status.applied.noSpaceAlarm.load(ordering: .relaxed) || status.disks.isFull

        if let renewals, isFull || quota.isExceeded(liveBytes: liveBytes, growth: growth) {
            let hasLogRoom = !status.disks.isLogFull.load(ordering: .relaxed)
            if hasLogRoom, renewals.admits(need(renewals), growth: growth, isDiskFull: status.disks.isFull) {
                return true
            }
        }

        switch admission.judge(call, growth: growth, liveBytes: liveBytes, quota: quota, isFull: isFull) {
        case .admitted: return true
        case .refused: refuse(call)
        case .waits(let proposesAlarm):
            status.writes.refusedGrowth.store(growth, ordering: .relaxed)
            if proposesAlarm { raiseNoSpace(liveBytes: liveBytes, growth: growth) }
        }
        return false
    }

    private func raiseNoSpace(liveBytes: Int, growth: Int) {
        // A store-only member raises no alarm. The alarm would stop the servers' writes, even after this member is
        // switched off.
        guard !status.applied.isStoreOnly.load(ordering: .relaxed) else {
            for call in admission.takeWaiting() { refuse(call) }
            return
        }

        logger.warning(
            "raising alarm NOSPACE: a write does not fit into the quota",
            metadata: ["live-bytes": "\(liveBytes)", "write-bytes": "\(growth)", "quota-bytes": "\(quota.bytes)"])

        let alarm = AlarmProposal(.raise, Alarm(member: member, kind: .noSpace))
        requests.propose(fieldNumber: InternalRaftRequest.FieldNumber.alarm, body: alarm.body) { [self] _ in
            for call in admission.takeWaiting() { refuse(call) }
        }
    }

    private func refuse(_ call: RPCCall) {
        refusals.add()
        call.fail(RPCStatus(.noSpace))
    }
}
