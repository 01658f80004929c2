import MartletTransport
import NIOCore
import Testing

/// DNS SRV records, and the choice of a server among them.
@Suite struct ServiceRecordTests {
    /// A response for the name `ex`: an alias, then records for `a.ex` and `b.ex`, with compressed names.
    private static let parts: [[UInt8]] = [
        [0, 1, 0x81, 0x80, 0, 1, 0, 3, 0, 0, 0, 0], [2, 101, 120, 0, 0, 33, 0, 1],
        [0xc0, 12, 0, 5, 0, 1, 0, 0, 0, 9, 0, 2], [0xc0, 12],
        [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 9, 0, 10], [0, 20, 0, 5, 1, 1, 1, 97, 0xc0, 12],
        [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 9, 0, 10], [0, 10, 0, 7, 0, 80, 1, 98, 0xc0, 12],
    ]

    @Test("Records come by priority; a message that is cut off or refers to itself is an error")
    func messages() throws {
        let message = Array(Self.parts.joined())
        let expected = [
            ServiceRecord(url: try ServerURL("https://b.ex:80"), priority: 10, weight: 7),
            ServiceRecord(url: try ServerURL("https://a.ex:257"), priority: 20, weight: 5),
        ]
        #expect(try NameLookup.records(in: message, scheme: .https) == expected)

        var circle = message
        circle[message.count - 1] = UInt8(message.count - 2)
        for bad in message.indices.map({ Array(message[..<$0]) }) + [circle] {
            #expect(throws: NameLookup.Failure.self) { try NameLookup.records(in: bad, scheme: .http) }
        }
    }

    @Test("A proxy chooses by priority and weight, and avoids a failed server for a time")
    func choice() {
        let records = [(1, 3), (1, 1), (2, 9)].map { ServiceRecord(url: .localhost(port: 1), priority: $0, weight: $1) }
        var choice = ServerChoice(records, retryDelay: .nanoseconds(10))
        func four(at time: UInt64, except tried: [Int] = []) -> [Int] {
            (0..<4).compactMap { _ in choice.next(except: tried, now: .uptimeNanoseconds(time)) }.sorted()
        }
        #expect(four(at: 0) == [0, 0, 0, 1])

        let changes = [0, 0, 1].map { choice.note($0, isReachable: false, now: .uptimeNanoseconds(0)) }
        #expect(changes == [true, false, true])
        #expect(four(at: 9) == [2, 2, 2, 2])
        #expect(four(at: 9, except: [2]) == [0, 0, 0, 1])
        #expect(four(at: 9, except: [0, 1, 2]) == [])
        #expect(four(at: 10) == [0, 0, 0, 1])
    }
}
