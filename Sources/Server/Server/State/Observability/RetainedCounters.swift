import Synchronization

/// Keeps the counters and histograms of the metrics page from falling when the member restarts within its process.
///
/// Many components keep their own counters, and a restart creates new components. The amount by which a sample has
/// dropped in the first page after the restart is added to that sample from then on. Any thread.
final class RetainedCounters: Sendable {
    private struct State {
        var lastPage = MetricsPage()
        var isAfterRestart = false
        /// The amount to add to each series.
        var offsets: [String: Double] = [:]
    }

    private let state = Mutex(State())

    /// The progress of the store's repair; nil while no repair runs.
    let repair = Mutex<RepairProgress?>(nil)
    /// The sentence that says whom an empty member waits for; nil unless it waits.
    let bootstrapWait = Mutex<String?>(nil)

    /// The page for scrapes while the member restarts: the last one, with the progress of a repair.
    var pageBetweenMembers: String {
        var progress = MetricsPage()
        progress.addRepair(receivedBytes: repair.withLock { $0?.receivedBytes })

        var page = state.withLock { $0.lastPage }
        page.families.removeAll { old in progress.families.contains { $0.name == old.name } }
        page.families += progress.families
        return page.text
    }

    /// Notes that the next page comes from a restarted member. Returns whether there are earlier counts to continue.
    func beginAnew() -> Bool {
        state.withLock { state in
            state.isAfterRestart = !state.lastPage.families.isEmpty
            return state.isAfterRestart
        }
    }

    /// Returns `page` with the counts from before the restarts added, and remembers the result.
    func continuing(_ page: MetricsPage) -> MetricsPage {
        state.withLock { state in
            if state.isAfterRestart {
                let new = Self.counts(in: page)
                state.offsets = Self.counts(in: state.lastPage).reduce(into: [:]) { offsets, old in
                    let lost = old.value - (new[old.key] ?? 0)
                    if lost > 0 { offsets[old.key] = lost }
                }
                state.isAfterRestart = false
            }

            state.lastPage = state.offsets.isEmpty ? page : Self.adding(state.offsets, to: page)
            return state.lastPage
        }
    }

    private static func adding(_ offsets: [String: Double], to page: MetricsPage) -> MetricsPage {
        var page = page
        for index in page.families.indices where page.families[index].onlyGrows {
            page.families[index].samples = page.families[index].samples.map { ($0, $1 + (offsets[$0] ?? 0)) }
        }
        return page
    }

    private static func counts(in page: MetricsPage) -> [String: Double] {
        let samples = page.families.filter(\.onlyGrows).flatMap(\.samples)
        return Dictionary(samples.map { ($0.series, $0.value) }) { first, _ in first }
    }
}

extension MetricsPage {
    /// - Parameter receivedBytes: nil without a repair.
    mutating func addRepair(receivedBytes: Int?) {
        gauge("martlet_store_repairing", "Whether this member is replacing its store.", receivedBytes == nil ? 0 : 1)
        gauge("martlet_store_repair_received_bytes", "Bytes that the running repair has received.", receivedBytes ?? 0)
    }
}
