import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// A delegate for a member that takes no part in Raft. To Raft, it is down.
protocol AbsentMember: PeerDelegate {}

extension AbsentMember {
    func received(_ messages: [Message], from member: MemberID) {}
    func unreachable(_ member: MemberID) {}
    func connected(_ member: MemberID) {}
    func disconnected(_ member: MemberID) {}
    func snapshotSent(to member: MemberID, succeeded: Bool) {}
    func probed(by member: MemberID, bytes: Bytes) {}
    func isRemoved(_ member: MemberID) -> Bool { false }
}

/// Handles the peer URLs of a member that has not decided how to start. It records its callers, reports the members
/// that it knows, and refuses all other calls. Any thread may use it.
final class StartListener: AbsentMember {
    private static let callersMax = 16

    private let member: Membership
    private let callers = Mutex<[PeerCaller]>([])
    private let lastRejection = Mutex<String?>(nil)

    init(_ member: Membership) { self.member = member }

    /// Why the last caller that trusts another CA was refused.
    var rejection: String? { lastRejection.withLock { $0 } }

    /// Returns the members that have called since the last time.
    func takeCallers() -> [PeerCaller] {
        callers.withLock { callers in
            defer { callers = [] }
            return callers
        }
    }

    // MARK: PeerDelegate

    var bootstrap: UInt64 { member.bootstrap }
    var isEmpty: Bool { true }
    var refusal: RPCStatus? { Self.starting }

    func called(by caller: PeerCaller) { callers.withLock { if $0.count < Self.callersMax { $0.append(caller) } } }

    func distrusted(_ address: SocketAddress?, reason: String) {
        lastRejection.withLock {
            $0 = "\(address?.ipAddress ?? "a machine") connects to it with another CA (\(reason))"
        }
    }

    func membersBytes() -> Bytes { MemberList.encode(member.members) }
    func hasMember(withKey digest: [UInt8]) -> Bool { member.members.contains { $0.key == digest } }

    // `refusal` rejects every call before it can reach the methods below.
    private static let starting = RPCStatus(.unavailable, "the member is starting")
    func wasRemoved() {}
    func probeBytes(for member: MemberID) -> Bytes { Bytes() }
    func needsSnapshot(_ message: Message, from member: MemberID) -> Bool { false }
    func openSnapshot(for request: Message) throws -> OutgoingSnapshot { throw Self.starting }
    func beginSnapshot(_ message: Message, from member: MemberID) throws -> any SnapshotSink { throw Self.starting }

    func respond(
        method: UInt32, body: Bytes, from member: MemberID,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void
    ) { reply(.failure(Self.starting)) }
}
