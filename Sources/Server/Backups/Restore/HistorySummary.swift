package import MartletBackupCore
import MartletMVCC
import MartletPrimitives

/// The facts by which a person can tell one history from another.
package struct HistorySummary: Sendable, CustomStringConvertible {
    package let history: BackupHistory
    /// The members in its newest state, or in the last one before a gap; empty if none can be read.
    package var memberNames: [String] = []
    /// The keys in that state.
    package var keyCount: Int?
    /// Why that state cannot be restored; nil if it can.
    package var problem: String?
    package var sizeBytes = 0

    package var description: String {
        var parts = [history.description]
        if !memberNames.isEmpty { parts.append("members " + memberNames.joined(separator: ", ")) }
        if let keyCount { parts.append(counted(keyCount, "key")) }
        if sizeBytes > 0 { parts.append(Wording.bytes(sizeBytes)) }
        return parts.joined(separator: "; ")
    }
}

/// Several histories could be meant, and the operator must choose.
struct HistoryAmbiguity: Error, CustomStringConvertible {
    let problem: String
    var summaries: [HistorySummary]

    init(_ problem: String, _ histories: [BackupHistory]) {
        self.problem = problem
        summaries = histories.map { HistorySummary(history: $0) }
    }

    var description: String {
        "\(problem). Choose one with --history, or one of its chains with --chain:"
            + summaries.map { "\n  \($0)" }.joined()
    }
}

extension BackupArchive {
    /// Restores the newest state of a history into a scratch file. What cannot be read is left out.
    package func summary(of history: BackupHistory) -> HistorySummary {
        var summary = HistorySummary(history: history)
        let files = history.chains.flatMap { $0.snapshots + $0.incrementalFiles }
        summary.sizeBytes = files.reduce(0) { $0 + (sizes[$1.text] ?? 0) }

        let base = BackupChain.newestState(among: files).first
        guard let base, let chain = history.chains.first(where: { $0.snapshots.contains(base) }) else {
            summary.problem = "it has no snapshot"
            return summary
        }

        do {
            let replay = try open(base)
            defer { summary.memberNames = replay.memberNames }
            try advance(replay, in: chain, to: .newest)
            guard replay.moment.index >= history.end.index else {
                throw BackupTarget.gap("no snapshot precedes its last changes", last: replay.moment)
            }
            summary.keyCount = replay.store.numbers().keys
        } catch { summary.problem = "\(error)" }
        return summary
    }

    /// Adds the members and the keys to the histories that a refusal of `body` lists.
    func describingHistories<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch var ambiguity as HistoryAmbiguity {
            ambiguity.summaries = ambiguity.summaries.map { summary(of: $0.history) }
            throw ambiguity
        }
    }
}
