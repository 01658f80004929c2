import MartletDiagnosis
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import Synchronization

/// The decisions about a volatile store.
enum VolatileRules {
    /// Each life of a volatile store, from one reboot to the next, has this many revisions to itself. At 1,000 writes
    /// a second they last for three years. The first 90,000 lives stay below 2^53, which JavaScript and jq can count.
    static let revisionsPerRun: Int64 = 100_000_000_000

    /// The revision at which an empty volatile store starts; nil if none is left.
    ///
    /// - Parameter known: the durable store's revision, and every record of an earlier life's first revision.
    static func firstRevision(above known: [Int64]) -> Int64? {
        let life = max(0, known.max() ?? 0) / revisionsPerRun + 1
        return life < Int64.max / revisionsPerRun ? life * revisionsPerRun : nil
    }

    /// Why a member must not get a peer; nil if it may.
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
