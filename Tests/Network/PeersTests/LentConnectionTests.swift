import MartletPrimitives
import MartletRaftCore
import MartletTestSupport
import MartletTransport
import NIOCore
import Testing

@testable import MartletPeers

/// Tests pairs in which one member cannot connect to the other: because of a firewall, a wrong URL, or a missing
/// certificate.
@Suite(.timeLimit(.minutes(5))) struct LentConnectionTests {
    /// A pair in which `a` can connect to `b`, but `b` has a wrong URL for `a`.
    private func withPair(tls: Bool = false, _ body: (_ a: TestMember, _ b: TestMember) async throws -> Void)
        async throws
    {
        let files = try PeerFiles()
        if tls {
            try files.issue("m1")
            try files.issue("m2")
        }

        let nobody = try ReservedPort()
        let a = try await TestMember(1, tls: tls ? files.tls("m1") : nil)
        let b = try await TestMember(2, tls: tls ? files.tls("m2") : nil)
        b.knows((a, "\(tls ? "https" : "http")://127.0.0.1:\(nobody.number)"))
        a.knows((b, b.url))
        #expect(
            try await eventually { a.isConnected(to: b) && b.isConnected(to: a) }, "\(a.log.lines()) \(b.log.lines())")

        try await body(a, b)

        await a.network.stop()
        await b.network.stop()
    }

    @Test(arguments: [false, true]) func messagesAndCallsGoBothWays(tls: Bool) async throws {
        try await withPair(tls: tls) { a, b in
            let messages = (1...500).map { b.append(to: a, $0, bytes: 5000) }
            b.network.send(messages)
            #expect(try await eventually { a.received(from: b).count == messages.count })
            #expect(a.received(from: b) == messages)

            a.network.send([a.heartbeat(to: b, 1)])
            #expect(try await eventually { b.received(from: a).count == 1 })

            let answer = try await b.network.call(to: a.id, method: 1, body: Bytes(utf8: "abc"), timeout: .seconds(60))
            #expect(answer == Bytes(utf8: "cba"))
            #expect(a.recorder[\.probes][b.id]?.last == Bytes(utf8: "m2 to 1"))
        }
    }

    @Test func aSnapshotGoesToAMemberThatCannotBeDialled() async throws {
        try await withPair { a, b in
            let sinks = try TestSinks()
            let image = try Image.kubernetes(objects: 3000, seed: 1)
            a.receives(into: sinks)
            b.sends(image)

            b.network.send([b.snapshotRequest(to: a)])

            #expect(try await eventually { b.results == [true] })
            #expect(try sinks.totals() == Image.totals(image.backend))
        }
    }

    @Test func aBrokenConnectionIsLentAgain() async throws {
        try await withPair { (a, b) async throws in
            for round in 1...3 {
                // When `a` drops its links, the connections that it has lent to `b` close too.
                a.network.setMembers([])
                #expect(try await eventually { !b.isConnected(to: a) })

                a.knows((b, b.url))
                #expect(try await eventually { a.isConnected(to: b) && b.isConnected(to: a) })

                b.network.send([b.heartbeat(to: a, round)])
                #expect(try await eventually { a.received(from: b).count == round })
            }
        }
    }

    @Test func aLoanEndsWhenDiallingWorks() async throws {
        try await withPair { (a, b) async throws in
            b.knows((a, a.url))
            #expect(try await eventually { b.log.lines("peer became active").contains { $0.contains(a.url) } })

            b.network.send([b.heartbeat(to: a, 1)])
            #expect(try await eventually { a.received(from: b).count == 1 })
        }
    }

    @Test func nothingIsLentToAMemberThatDials() async throws {
        let a = try await TestMember(1)
        let b = try await TestMember(2)
        TestMember.introduce(a, b)
        #expect(try await eventually { a.isConnected(to: b) && b.isConnected(to: a) })

        let probes = a.recorder[\.probes][b.id]?.count ?? 0
        #expect(try await eventually { a.recorder[\.probes][b.id]?.count ?? 0 > probes + 12 })
        #expect(b.log.lines("lent").isEmpty)
        #expect(a.log.lines("lent").isEmpty)

        await a.network.stop()
        await b.network.stop()
    }
}
