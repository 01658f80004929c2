package import MartletPrimitives

/// The ID of a request in the log. It names the member and the event loop that wait for the response, and has a number
/// that is never used again.
///
/// Layout: 16 bits of the member ID, 8 bits of loop index and a 40-bit counter. The counter starts at the wall clock's
/// milliseconds times 256, so an entry replayed after a restart never has the ID of a new request.
package enum RequestID {
    /// The loop index of requests without a waiting client.
    package static let noLoop = 255

    package static func make(member: MemberID, loop: Int, number: UInt64) -> UInt64 {
        (member.rawValue & 0xffff) << 48 | UInt64(loop) << 40 | (number & 0xff_ffff_ffff)
    }

    package static func firstNumber(wallClockMilliseconds: UInt64) -> UInt64 { wallClockMilliseconds << 8 }

    /// The loop that waits for the request; nil when another member or no client made it.
    package static func loop(of id: UInt64, member: MemberID) -> Int? {
        guard id != 0, id >> 48 == member.rawValue & 0xffff else { return nil }
        let loop = Int(id >> 40 & 0xff)
        return loop == noLoop ? nil : loop
    }
}

/// Gives the requests of one event loop their identities.
package struct RequestIdentities: Sendable {
    private let member: MemberID
    private let loop: Int
    private var lastNumber: UInt64

    /// - Parameter firstNumber: greater than all numbers that the loop used before a restart (`RequestID.firstNumber`).
    package init(member: MemberID, loop: Int, firstNumber: UInt64) {
        self.member = member
        self.loop = loop
        lastNumber = firstNumber
    }

    package mutating func next() -> UInt64 {
        lastNumber &+= 1
        return RequestID.make(member: member, loop: loop, number: lastNumber)
    }
}
