import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// A fake `RequestPath` that can simulate a full inbox and a lagging store.
private final class TestPath: RequestPath {
    var storeHasRoom = true
    var isStopping = false
    var servesReadsLocally = false
    var isFull = false
    private(set) var proposed: [UInt64] = []
    private(set) var reads: [UInt64] = []

    func send(_ event: ReplicaEvent) -> Bool {
        guard !isFull else { return false }
        switch event {
        case .propose(let proposal): proposed.append(proposal.id)
        case .read(let context): reads.append(context)
        default: return false
        }
        return true
    }
}

/// Tests the life of a request at the member that received it.
@Suite struct PendingRequestsTests {
    private let path = TestPath()
    private var requests = PendingRequests<String>(
        identities: RequestIdentities(member: MemberID(7), loop: 1, firstNumber: 0),
        limits: RequestLimits(electionNanoseconds: 1_000_000_000, requestBytesMax: 50 << 20),
        backlog: ProposalBacklog(loopCount: 1, waitingBytes: ProposalBacklog.WaitingBytes()))

    private mutating func propose(_ name: String, bytes: Int = 10, now: UInt64 = 0) -> (UInt64, RequestError?) {
        let proposal = Proposal(id: requests.makeID(), payload: Bytes([UInt8](repeating: 1, count: bytes)))
        return (proposal.id, requests.propose(proposal, for: name, through: path, now: now))
    }

    @Test mutating func answersOnce() {
        let (id, error) = propose("a")
        #expect(error == nil)
        #expect(path.proposed == [id])

        #expect(requests.end(id) == "a")
        #expect(requests.end(id) == nil)
        #expect(requests.nextExpired(now: .max / 2) == nil)
    }

    @Test mutating func expiresInOrderAfterSevenSeconds() {
        _ = propose("a", now: 0)
        let (second, _) = propose("b", now: 1)
        _ = propose("c", now: 2)
        #expect(requests.end(second) == "b")
        #expect(requests.nextExpired(now: 6_999_999_999) == nil)

        let first = requests.nextExpired(now: 7_000_000_002)
        #expect(first?.waiter == "a")
        #expect(first?.error == .timeout)
        #expect(requests.nextExpired(now: 7_000_000_002)?.waiter == "c")
        #expect(requests.nextExpired(now: 7_000_000_002) == nil)
    }

    @Test mutating func refusesWhatNobodyTakes() {
        #expect(propose("large", bytes: 51 << 20).1 == .requestTooLarge)

        path.isFull = true
        #expect(propose("a").1 == .tooManyRequests)

        path.isStopping = true
        #expect(propose("b").1 == .stopped)

        path.storeHasRoom = false
        #expect(propose("c").1 == .stopped)
        #expect(requests.endAll().isEmpty)
    }

    /// Proposals wait while the store is behind. They keep their order, and expired ones are not proposed.
    @Test mutating func waitsForRoom() {
        path.storeHasRoom = false
        _ = propose("expired", now: 0)
        let (second, _) = propose("b", now: 5)
        #expect(requests.hasBacklog)
        #expect(path.proposed.isEmpty)

        path.storeHasRoom = true
        // The next proposal must not overtake the waiting ones.
        let (third, _) = propose("c", now: 5)
        #expect(path.proposed.isEmpty)

        #expect(requests.nextExpired(now: 7_000_000_000)?.waiter == "expired")
        #expect(requests.proposeWaiting(through: path).isEmpty)
        #expect(path.proposed == [second, third])
        #expect(!requests.hasBacklog)
    }

    /// The size of large proposals in flight is limited. Each response lets the next proposal through.
    @Test mutating func limitsLargePayloadsUnderWay() {
        let large = (0..<3).map { _ in propose("large", bytes: 15 << 20).0 }
        #expect(path.proposed == Array(large[..<2]))
        #expect(requests.proposeWaiting(through: path).isEmpty)
        #expect(path.proposed.count == 2)

        _ = requests.end(large[0])
        _ = requests.proposeWaiting(through: path)
        #expect(path.proposed == large)
    }

    @Test mutating func refusesBeyondTheWaitingBytes() {
        path.storeHasRoom = false
        let refusals = (0..<7).compactMap { _ in propose("large", bytes: 40 << 20).1 }
        #expect(refusals == [.tooManyRequests])
    }

    @Test mutating func readsWaitForTheirIndex() {
        let first = requests.read(for: "a", through: path, now: 0)
        guard case .waits = first else {
            Issue.record("the read does not wait: \(first)")
            return
        }

        #expect(requests.newSlowReads(patience: 500, now: 499) == 0)
        #expect(requests.newSlowReads(patience: 500, now: 500) == 1)
        #expect(requests.newSlowReads(patience: 500, now: 501) == 0)
        #expect(requests.end(path.reads[0]) == "a")

        path.servesReadsLocally = true
        let local = requests.read(for: "b", through: path, now: 0)
        guard case .now = local else {
            Issue.record("the read is not served at once: \(local)")
            return
        }
        #expect(path.reads.count == 1)
    }

    @Test mutating func endsAllInTheirOrder() {
        for name in ["a", "b", "c"] { _ = propose(name) }
        #expect(requests.endAll() == ["a", "b", "c"])
    }

    /// A request ID encodes the event loop that waits for the response. Only the member that created the ID can decode
    /// the loop.
    @Test func identitiesNameTheirLoop() {
        var identities = RequestIdentities(member: MemberID(0xabc_0007), loop: 3, firstNumber: 1 << 39)
        let id = identities.next()
        #expect(id != identities.next())
        #expect(RequestID.loop(of: id, member: MemberID(0xabc_0007)) == 3)
        #expect(RequestID.loop(of: id, member: MemberID(8)) == nil)

        let own = RequestID.make(member: MemberID(7), loop: RequestID.noLoop, number: 1)
        #expect(RequestID.loop(of: own, member: MemberID(7)) == nil)
    }
}
