import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine

/// Methods for tests that run all turns of a member until no work is left.
extension MemberDriver {
    convenience init(core: MemberParts, now: UInt64, begins: Bool = false) {
        // The member's internal request IDs start high, so that they cannot collide with the tests' IDs.
        self.init(core: core, now: now, firstInternalID: 1 << 62, random: PRNG(seed: 1), begins: begins)
    }

    func campaign() throws(MemberStop) {
        core.replica.campaign()
        try take(.replica, itemsMax: 0)
    }

    func deliver(_ message: Message) { deliver(.message(message)) }

    func change(id: UInt64, _ change: MemberTable.Change) {
        let change = MemberChange(requestID: id, change)
        deliver(
            .proposeChange(
                id: id, change: change.configurationChange, kind: .configurationChangeV2, payload: change.encoded()))
    }

    /// Runs turns until the replica, the log and the apply owner have no work, or the disk is full.
    func drain() throws(MemberStop) {
        while true {
            let turns: [MemberTurn] = isLogWaiting ? [.replica, .tick, .apply] : [.replica, .tick, .log, .apply]
            guard let turn = turns.first(where: { hasWork($0) }) else { return }
            try take(turn, itemsMax: .max)
            core.replica.checkInvariants()
        }
    }

    /// The member's output since the last call.
    func takeOutput() -> Output {
        defer { output = Output() }
        return output
    }
}
