import Logging
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

extension Logger {
    /// Logs a decision of `ReplicaTurn`.
    func log(_ note: ReplicaNote) {
        switch note {
        case .lateHeartbeats(_, let nanoseconds):
            warning(
                "leader failed to send out heartbeat on time", metadata: ["exceeded-duration": .duration(nanoseconds)])
        case .handsOverToStop(let member):
            info("handing leadership over before stopping", metadata: ["to": "\(member)"])
        case .handsOverToServer(let member):
            info("this member is store-only: handing leadership over to a server", metadata: ["to": "\(member)"])
        case .handsOverCorrupt(let member):
            error(
                "this leader's state differs from the others': handing leadership over",
                metadata: ["to": "\(member)"])
        case .abdicatesStalled(let nanoseconds):
            error(
                "the log's disk does not respond: handing leadership over",
                metadata: ["stalled-ms": "\(nanoseconds / 1_000_000)"])
        case .abdicatesUnapplied(let member, let nanoseconds):
            error(
                "applying an entry hangs, probably on a read from the store's disk: handing leadership over",
                metadata: ["to": "\(member)", "stalled-ms": "\(nanoseconds / 1_000_000)"])
        case .commitStalled(let index):
            error(
                "\(Stall.commits.text): the network may drop large packets (a wrong MTU) or be very slow",
                metadata: ["commit-index": .stringConvertible(index.rawValue)])
        case .refusedMessage(let reason):
            error("refused a message of another member", metadata: ["reason": "\(reason)"])
        case .compactsEarly(let compaction, let space): log(compaction, space)
        // The replica thread logs these, because their texts need its state.
        case .roleChanged, .contradicted: break
        }
    }

    private func log(_ compaction: AutoCompactor.Compaction, _ space: HistorySpace) {
        let metadata: Logger.Metadata = [
            "revision": "\(compaction.revision)", "current-revision": "\(space.currentRevision)",
            "history-bytes": "\(space.historyBytes)",
        ]
        if compaction.reason == .lastResort {
            warning(
                "compacting more than --auto-compaction-retention says: there is no space left", metadata: metadata)
        } else {
            info("compacting early: history takes much of the free space", metadata: metadata)
        }
    }
}
