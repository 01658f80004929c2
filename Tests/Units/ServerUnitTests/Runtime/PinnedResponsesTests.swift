import MartletTransport
import NIOCore
import Testing

@testable import MartletServer

/// Tests how long an unread response may keep compacted data alive.
@Suite struct PinnedResponsesTests {
    private final class Response: PinnedResponse {
        var connection: ConnectionInfo? { nil }
        var isLive = true
        func endCompacted() { isLive = false }
    }

    @Test("an unread answer ends some time after a compaction, and only then")
    func ends() {
        let pinned = PinnedResponses()
        let old = Response()
        let large = Response()
        let new = Response()
        pinned.add(old, revision: 5, length: 1 << 20)
        pinned.add(large, revision: 5, length: 1 << 30)
        pinned.add(new, revision: 6, length: 1 << 20)

        let start = NIODeadline.uptimeNanoseconds(0)
        pinned.tick(compactRevision: 5, now: start)
        pinned.tick(compactRevision: 5, now: start + .hours(9))
        #expect(old.isLive)
        #expect(large.isLive)
        #expect(new.isLive)

        let compacted = start + .hours(10)
        pinned.tick(compactRevision: 6, now: compacted)
        pinned.tick(compactRevision: 6, now: compacted + PinnedResponses.time)
        #expect(old.isLive)

        pinned.tick(compactRevision: 6, now: compacted + PinnedResponses.time + .seconds(1))
        #expect(!old.isLive)
        #expect(large.isLive)

        // A larger response gets more time.
        pinned.tick(compactRevision: 6, now: compacted + PinnedResponses.time + .seconds(1024))
        #expect(!large.isLive)
        #expect(new.isLive)
    }
}
