package import BackupCore
import MVCC
import Primitives
import StateMachine

/// What tells one history from another for a person.
package struct HistorySummary: Sendable, CustomStringConvertible {
    package let history: BackupHistory
    /// The members in its newest state; empty if that cannot be read.
    package var memberNames: [String] = []
    /// The keys in that state.
    package var keyCount: Int?
    package var sizeBytes = 0

    package var description: String {
        var parts = [history.description]
        if !memberNames.isEmpty { parts.append("members " + memberNames.joined(separator: ", ")) }
        if let keyCount { parts.append("\(keyCount) key\(keyCount == 1 ? "" : "s")") }
        if sizeBytes > 0 { parts.append(Self.text(bytes: sizeBytes)) }
        return parts.joined(separator: "; ")
    }

    /// A size, rounded up.
    package static func text(bytes: Int) -> String {
        bytes < 10_000_000 ? "\((bytes + 999) / 1000) kB" : "\((bytes + 999_999) / 1_000_000) MB"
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
        summary.sizeBytes = history.chains.flatMap { $0.snapshots + $0.pieces }.reduce(0) { $0 + (sizes[$1.text] ?? 0) }
        guard let newest = history.chains.flatMap(\.snapshots).max(by: BackupName.precedes),
            let replay = try? open(newest)
        else { return summary }
        if let chain = history.chains.first(where: { $0.snapshots.contains(newest) }) {
            // At a gap, the state before it is the one that a restore can give.
            try? advance(replay, in: chain, to: .newest)
        }
        summary.keyCount = replay.store.numbers().keys
        let members = replay.store.metaEntries(prefix: MetaKeys.memberPrefix).compactMap {
            try? MemberCodec.decode($0.value)
        }
        summary.memberNames = members.map { $0.name.isEmpty ? "\($0.id)" : $0.name }.sorted()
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
