import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Synchronization

/// Proposes the alarms that the server raises and clears by itself. Without a leader a proposal is dropped, and the
/// caller repeats it. Any thread.
final class AlarmProposals: Sendable {
    private let member: MemberID
    private let replica: Mailbox<ReplicaEvent>
    private let numbers: Atomic<UInt64>

    init(member: MemberID, replica: Mailbox<ReplicaEvent>) {
        self.member = member
        self.replica = replica
        numbers = Atomic(RequestID.firstNumber(wallClockMilliseconds: WallClock.nanoseconds() / 1_000_000))
    }

    func propose(_ alarm: AlarmProposal) {
        let number = numbers.wrappingAdd(1, ordering: .relaxed).oldValue
        let id = RequestID.make(member: member, loop: RequestID.noLoop, number: number)
        replica.push(
            .propose(.request(id: id, fieldNumber: InternalRaftRequest.FieldNumber.alarm, body: alarm.body)))
    }
}
