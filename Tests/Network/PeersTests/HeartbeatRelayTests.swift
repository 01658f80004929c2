import MartletPrimitives
import MartletRaftCore
import NIOCore
import Testing

@testable import MartletPeers

/// A receiver repeats the leader's heartbeat while a large message occupies the link.
@Suite struct HeartbeatRelayTests {
    @Test func theLastHeartbeatIsRepeatedOnlyWhileOneMessageTakesLong() {
        func message(_ type: MessageType, commit: UInt64) -> Message {
            Message(type: type, to: MemberID(2), from: MemberID(1), term: Term(3), commit: LogIndex(commit))
        }
        var relay = HeartbeatRelay()
        func repeats(atMilliseconds times: Int64...) -> [UInt64] {
            times.map { relay.receivedPart(now: .uptimeNanoseconds(0) + .milliseconds($0))?.commit.rawValue ?? 0 }
        }

        #expect(repeats(atMilliseconds: 0, 200) == [0, 0])

        relay.received([message(.heartbeat, commit: 4), message(.heartbeat, commit: 5), message(.append, commit: 6)])
        #expect(repeats(atMilliseconds: 1000, 1050, 1100, 1150, 1300) == [0, 0, 5, 0, 5])

        relay.received([message(.append, commit: 7)])
        #expect(repeats(atMilliseconds: 2000, 2100) == [0, 5])
    }
}
