import MartletPrimitives
import MartletRaftCore

/// A message on its way.
struct Envelope {
    let from: Int
    let to: Int
    /// The number of the sender's process. Messages of a dead process may still arrive.
    let incarnation: Int
    var message: Message
}

/// The delays, losses and duplicates that occur even without an injected fault. Odds are "one in N"; 0 means never.
struct NetworkOptions: Sendable {
    var delayNanosecondsMin: UInt64 = 100_000
    var delayNanosecondsMax: UInt64 = 2_000_000
    var lossOneIn = 0
    var duplicateOneIn = 0
    /// True if a message may overtake another.
    var reorders = false
    /// The odds that a message takes up to a second.
    var slowOneIn = 0
}

/// The links between members: cuts, delays and losses.
///
/// Like the transport, it never duplicates proposals, reads or transfers, because a stream sends them once.
struct Network {
    let options: NetworkOptions
    /// The number of faults that cut each link. Faults may overlap.
    private var cuts: [[Int]]
    private var cloggedUntil: [[UInt64]]
    private var lastArrival: [[UInt64]]
    /// The time before which a link loses everything, because its connection is not open yet.
    private var closedUntil: [[UInt64]]
    private var random: PRNG
    /// True after the safety phase. Random losses, duplicates and long delays stop, but ordinary delays remain.
    var isCalm = false
    /// For a planted bug: proposals may arrive twice.
    var doublesProposals = false
    /// For a planted bug: appends may arrive without their last entries.
    var splitsAppends = false

    init(options: NetworkOptions, capacity: Int, random: PRNG) {
        self.options = options
        self.random = random
        cuts = Array(repeating: Array(repeating: 0, count: capacity), count: capacity)
        cloggedUntil = Array(repeating: Array(repeating: 0, count: capacity), count: capacity)
        lastArrival = cloggedUntil
        closedUntil = cloggedUntil
    }

    var capacity: Int { cuts.count }

    mutating func addMachine() {
        func grow<Number: BinaryInteger>(_ table: inout [[Number]]) {
            table = table.map { $0 + [0] } + [Array(repeating: 0, count: table.count + 1)]
        }

        grow(&cuts)
        grow(&cloggedUntil)
        grow(&lastArrival)
        grow(&closedUntil)
    }

    func isCut(from: Int, to: Int) -> Bool { cuts[from][to] > 0 }

    /// The time since a link's connection was opened; nil while it is closed.
    func connectionAge(from: Int, to: Int, now: UInt64) -> UInt64? {
        isCut(from: from, to: to) || now < closedUntil[from][to] ? nil : now - closedUntil[from][to]
    }

    /// True if no message can reach `member`.
    func isUnreachable(_ member: Int) -> Bool { cuts.indices.allSatisfy { $0 == member || cuts[$0][member] > 0 } }

    mutating func cut(_ links: [(from: Int, to: Int)]) { for link in links { cuts[link.from][link.to] += 1 } }

    mutating func heal(_ links: [(from: Int, to: Int)]) { for link in links { cuts[link.from][link.to] -= 1 } }

    mutating func healAll() {
        for from in cuts.indices {
            for to in cuts.indices {
                cuts[from][to] = 0
                cloggedUntil[from][to] = 0
            }
        }
    }

    /// Loses everything on a link until `time`, when its connection is open.
    mutating func keepClosed(from: Int, to: Int, until time: UInt64) { closedUntil[from][to] = time }

    /// Delays everything on a link until `time`.
    mutating func clog(from: Int, to: Int, until time: UInt64) {
        cloggedUntil[from][to] = max(cloggedUntil[from][to], time)
    }

    /// The arrival times of a message that is sent now: none if it is lost, two if it is duplicated.
    mutating func arrivals(from: Int, to: Int, now: UInt64, type: MessageType) -> [UInt64] {
        if isCut(from: from, to: to) || now < closedUntil[from][to] { return [] }
        if !isCalm, options.lossOneIn > 0, random.chance(oneIn: options.lossOneIn) { return [] }

        var result = [arrival(from: from, to: to, now: now)]
        let maybeTwice: Bool =
            switch type {
            case .propose: doublesProposals
            case .readIndex, .transferLeader, .timeoutNow, .snapshot: false
            default: true
            }
        if maybeTwice, !isCalm, options.duplicateOneIn > 0, random.chance(oneIn: options.duplicateOneIn) {
            result.append(arrival(from: from, to: to, now: now))
        }
        return result
    }

    /// The part of a message that arrives.
    mutating func part(of message: Message) -> Message {
        guard splitsAppends, message.type == .append, message.entries.count > 1, random.chance(oneIn: 2) else {
            return message
        }

        var part = message
        part.entries.removeLast(random.next(in: 1..<message.entries.count))
        return part
    }

    /// The arrival time of bytes that a stream sends now.
    mutating func arrival(from: Int, to: Int, now: UInt64) -> UInt64 {
        let span = options.delayNanosecondsMax - options.delayNanosecondsMin
        var delay = options.delayNanosecondsMin + UInt64(random.next(in: 0..<Int(span) + 1))
        if !isCalm, options.slowOneIn > 0, random.chance(oneIn: options.slowOneIn) {
            delay += UInt64(random.next(in: 0..<1_000_000_000))
        }

        var time = max(now, cloggedUntil[from][to]) + delay
        if !options.reorders { time = max(time, lastArrival[from][to]) }
        lastArrival[from][to] = max(lastArrival[from][to], time)
        return time
    }
}
