import MartletPrimitives

/// The Readys that are being made durable. When the log is truncated meanwhile, the truncated entries no longer count
/// as part of the append. So another entry that later gets the same index is not taken for durable when the append
/// ends.
struct AppendFlights {
    struct Flight {
        var number: UInt64
        /// The last entry of the current log that becomes durable with this append; zero for none.
        var last: LogIndex
        var hardState: HardState?
        /// The approximate memory that the append takes until it ends, even if its entries are truncated.
        var bytes = 0
    }

    /// The approximate memory that an entry in flight takes beside its payload.
    static let entryBytes = 256

    /// The flights in ascending order of their numbers. Those before `head` are complete.
    private var flights: [Flight] = []
    private var head = 0
    /// The sum of `Flight.bytes` over the incomplete flights.
    private(set) var bytes = 0

    var isEmpty: Bool { head == flights.count }

    mutating func add(_ flight: Flight) {
        flights.append(flight)
        bytes += flight.bytes
    }

    mutating func truncate(from index: LogIndex) {
        for position in head..<flights.count where flights[position].last >= index {
            flights[position].last = index.advanced(by: -1)
        }
    }

    /// Removes and returns the oldest flight if its number is at most `number`.
    mutating func landFirst(through number: UInt64) -> Flight? {
        guard head < flights.count, flights[head].number <= number else { return nil }
        let flight = flights[head]
        head += 1
        bytes -= flight.bytes

        if head == flights.count {
            flights.removeAll(keepingCapacity: true)
            head = 0
        } else if head > 64, head > flights.count - head {
            flights.removeFirst(head)
            head = 0
        }
        return flight
    }

    /// The last entry any flight carries, for invariants.
    var last: LogIndex { flights[head...].reduce(.zero) { max($0, $1.last) } }
}
