import Synchronization

/// Keeps the counters and histograms of the metrics page from falling when the member restarts within its process.
///
/// Many parts count for themselves, and a restart makes new parts. Whatever a sample has lost in the first page after
/// the restart is added to it from then on. Any thread.
final class CounterCarry: Sendable {
    private struct State {
        var lastPage = ""
        var isAfterRestart = false
        /// By the sample's name with its labels.
        var offsets: [Substring: Double] = [:]
    }

    private let state = Mutex(State())

    /// The bytes that the repair of the store has received; -1 without a repair.
    let repairBytes = Atomic<Int>(-1)

    /// The page for scrapes while the member restarts: the last one, with the progress of a repair.
    var pageBetweenMembers: String {
        var repair = MetricsPage()
        let bytes = repairBytes.load(ordering: .relaxed)
        repair.addRepair(receivedBytes: bytes < 0 ? nil : bytes)
        let others = Self.lines(of: state.withLock { $0.lastPage }).filter { line in
            !line.split(separator: " ", maxSplits: 3).contains { $0.hasPrefix("martlet_store_repair") }
        }
        return others.map { $0 + "\n" }.joined() + repair.text
    }

    /// Says that the next page comes from new parts. Returns whether there are counts to continue.
    func beginAnew() -> Bool {
        state.withLock { state in
            state.isAfterRestart = !state.lastPage.isEmpty
            return state.isAfterRestart
        }
    }

    /// Returns the page with the counts from before the restarts.
    func continuing(_ page: String) -> String {
        state.withLock { state in
            if state.isAfterRestart {
                let new = Self.counts(in: page)
                state.offsets = Self.counts(in: state.lastPage).reduce(into: [:]) { offsets, old in
                    if case let lost = old.value - (new[old.key] ?? 0), lost > 0 { offsets[old.key] = lost }
                }
                state.isAfterRestart = false
            }
            state.lastPage = state.offsets.isEmpty ? page : Self.adding(state.offsets, to: page)
            return state.lastPage
        }
    }

    private static func adding(_ offsets: [Substring: Double], to page: String) -> String {
        var text = ""
        text.reserveCapacity(page.utf8.count + 1024)
        for line in lines(of: page) {
            if let (name, value) = sample(line), let offset = offsets[name] {
                text += "\(name) \(MetricsPage.number(value + offset))\n"
            } else {
                text += line + "\n"
            }
        }
        return text
    }

    private static func counts(in page: String) -> [Substring: Double] {
        var (counts, onlyGrows) = ([Substring: Double](), false)
        for line in lines(of: page) {
            if line.hasPrefix("# TYPE ") { onlyGrows = line.hasSuffix(" counter") || line.hasSuffix(" histogram") }
            if onlyGrows, let (name, value) = sample(line) { counts[name] = value }
        }
        return counts
    }

    private static func lines(of page: String) -> [Substring] {
        page.utf8.split(separator: UInt8(ascii: "\n")).map { Substring($0) }
    }

    private static func sample(_ line: Substring) -> (name: Substring, value: Double)? {
        guard !line.hasPrefix("#"), let space = line.utf8.lastIndex(of: UInt8(ascii: " ")),
            let value = Double(line[space...].dropFirst())
        else { return nil }
        return (line[..<space], value)
    }
}

extension MetricsPage {
    /// - Parameter receivedBytes: nil without a repair.
    mutating func addRepair(receivedBytes: Int?) {
        gauge("martlet_store_repairing", "Whether this member is replacing its store.", receivedBytes == nil ? 0 : 1)
        gauge("martlet_store_repair_received_bytes", "Bytes that the running repair has received.", receivedBytes ?? 0)
    }
}
