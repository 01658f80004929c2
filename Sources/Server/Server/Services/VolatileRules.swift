import MartletDiagnosis
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import Synchronization

/// The rules for a volatile store: at which revision it starts, and when it keeps a cluster from growing.
enum VolatileRules {
    /// Each run of a volatile store, from one reboot to the next, has this many revisions to itself. At 1,000 writes
    /// a second they last for three years. The first 90,000 runs stay below 2^53, up to which JavaScript and jq
    /// represent integers exactly.
    static let revisionsPerRun: Int64 = 100_000_000_000

    /// The revision at which an empty volatile store starts; nil if none is left.
    ///
    /// - Parameter known: the durable store's revision, and every saved first revision of an earlier run.
    static func firstRevision(above known: [Int64]) -> Int64? {
        let run = max(0, known.max() ?? 0) / revisionsPerRun + 1
        return run < Int64.max / revisionsPerRun ? run * revisionsPerRun : nil
    }

    /// Returns the reason why no member may be added to this cluster; nil if one may be added.
    ///
    /// A cluster that has several members already, as after a restore, must be able to replace them.
    static func refusalOfGrowth(isVolatile: Bool, hasVolatileStore: Bool, memberCount: Int) -> String? {
        if isVolatile { return "a volatile store serves one machine, and takes no other member" }
        guard hasVolatileStore, memberCount == 1 else { return nil }

        return "this member has a volatile store, whose Leases no other machine sees. \(VolatileUse.turningOff)"
    }
}

/// Applies `VolatileRules.refusalOfGrowth` to the requests that add a member. Any thread.
struct GrowthGuard {
    private let isVolatile: Bool
    private let stateMachine: StateMachine

    init(_ configuration: ServerConfiguration, _ stateMachine: StateMachine) {
        isVolatile = configuration.volatile.durableURL != nil
        self.stateMachine = stateMachine
    }

    func refusal(of request: LeaderRequest) -> RPCStatus? {
        guard request == .memberAdd || request == .memberJoin else { return nil }

        let keyCount = Bytes(utf8: VolatileUse.key).withUnsafeBytes {
            stateMachine.store.usage(key: $0, end: UnsafeRawBufferPointer(start: nil, count: 0)).keys
        }

        let reason = VolatileRules.refusalOfGrowth(
            isVolatile: isVolatile, hasVolatileStore: keyCount > 0,
            memberCount: stateMachine.published.withLock { $0.members.count })
        return reason.map { RPCStatus(.failedPrecondition, $0) }
    }
}
