package import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives

/// The files from which a moment is restored, and the doubts about them. The choice uses file names alone.
package struct BackupChoice {
    package let history: BackupHistory
    package let chain: BackupChain
    /// The snapshots from which the moment can be reached, the nearest one first.
    package let snapshots: [BackupName]
    /// The entries up to this one are known to be before the target's time.
    let certain: LogIndex
    private let target: BackupTarget
    private var others: [BackupHistory] = []
    /// The subset of `others` that the operator could also mean.
    private var rivals: [BackupHistory] = []
    /// The chains that the newest state leaves out, because they have no snapshot.
    private var baseless: [BackupChain] = []

    /// Throws if no chain has the moment, or if it is unclear which one is meant. Call `warnings` before a restore.
    ///
    /// - Parameter chains: At least one, in the order of `BackupChain.group`.
    package init(_ target: BackupTarget, among chains: [BackupChain]) throws {
        // A full location may accept a new chain's incremental files but not its snapshot. Such a chain is useless.
        let skipsBaseless = target == .newest && chains.contains { !$0.snapshots.isEmpty }
        let histories = BackupHistory.group(chains.filter { !skipsBaseless || !$0.snapshots.isEmpty })

        var rivals: [BackupHistory] = []
        switch target {
        case .newest:
            rivals = histories
            try self.init(target, in: Self.lastWritten(histories))

        case .time(let seconds):
            rivals = histories.filter { BackupTimeline($0.chains).startSeconds <= seconds }
            let open = rivals.filter { BackupTimeline($0.chains).endSeconds > seconds }
            guard open.count <= 1 else { throw Self.refusal("several histories contain that moment", histories) }
            let oldest = histories.min { $0.start.seconds < $1.start.seconds } ?? histories[0]
            try self.init(target, in: rivals.isEmpty ? oldest : open.first ?? Self.lastWritten(rivals))

        case .revision(let revision):
            let having = histories.filter { (try? BackupChoice(target, in: $0)) != nil }
            guard having.count <= 1 else { throw Self.refusal("several histories contain that moment", histories) }
            let nearest = histories.filter { $0.start.revision <= revision }.max { $0.end.revision < $1.end.revision }
            try self.init(target, in: having.first ?? nearest ?? histories[0])
        }

        let id = history.id
        others = histories.filter { $0.id != id }
        self.rivals = rivals.filter { $0.id != id }

        let end = chain.end
        baseless = chains.filter { other in
            guard skipsBaseless, other.snapshots.isEmpty else { return false }
            let hasLaterEntries = other.history == id && other.end.index > end.index
            return hasLaterEntries || other.end.seconds > end.seconds
        }
    }

    private init(_ target: BackupTarget, in history: BackupHistory) throws {
        var certain = LogIndex.zero
        if case .time(let seconds) = target {
            guard history.chains.contains(where: \.end.hasTime) else {
                throw TransferError("the time of these snapshots is unknown, so use --to-revision")
            }
            certain = try BackupTimeline(history.chains).lastEntry(at: seconds)
        }

        let isDated = history.chains.contains { $0.end.seconds >= UTCTime.setClockMin }
        func order(_ moment: BackupMoment) -> Int {
            guard case .time = target, moment.index > .zero else { return target.compare(moment) }
            if isDated, moment.seconds < UTCTime.setClockMin { return moment.index <= certain ? -1 : 1 }
            // A later snapshot of the same entry may have a wrong time.
            return moment.index <= certain ? target.compare(moment) : 1
        }

        let chain = try target == .newest ? history.newestChain() : history.chain(at: target, order: order)
        // No snapshot of an earlier span leads to the moment.
        let begun = chain.spans.last { order($0.start) <= 0 }?.snapshots.filter { order($0.end) <= 0 } ?? []
        if case .revision = target {
            // A snapshot of exactly that revision may contain later changes of leases and users, so it is tried last.
            snapshots = begun.filter { order($0.end) < 0 }.reversed() + begun.filter { order($0.end) == 0 }
        } else {
            snapshots = begun.reversed()
        }

        self.history = history
        self.chain = chain
        self.certain = certain
        self.target = target
    }

    /// Returns the warnings about this choice. Throws if an unrelated history has a higher revision, because a member
    /// that lost its disk starts empty, and then writes the latest backups.
    ///
    /// - Parameter ancestors: The ancestors that the chosen snapshot records.
    package func warnings(ancestors: [Ancestor]) throws -> [String] {
        let timeline = BackupTimeline(history.chains)
        func isUnrelated(_ other: BackupHistory) -> Bool {
            // An ancestor that went on after the restore is a cluster of its own.
            !ancestors.contains { $0.history == other.id } || other.end.seconds > history.start.seconds
        }

        let unrelated = others.filter(isUnrelated)
        if rivals.contains(where: { isUnrelated($0) && $0.end.revision > history.end.revision }) {
            throw Self.refusal(
                "the latest backups are of \(history.title), but another history has a higher revision, as after a "
                    + "member lost its data and started empty", [history] + unrelated)
        }

        var warnings: [String] = []
        // With a slow clock, an ancestor that kept running looks like one whose last changes were left out on purpose.
        let doubtful = others.filter { other in
            isUnrelated(other) || ancestors.contains { $0.history == other.id && $0.index < other.end.index }
        }
        if !doubtful.isEmpty {
            warnings.append(
                "the backup location has several histories; this restore takes the first, and --history chooses "
                    + "another:"
                    + Self.lines([history] + doubtful))
        }

        for other in baseless {
            warnings.append(
                "\(other.title) has no snapshot, so its changes up to \(other.end) cannot be restored. The newest "
                    + "state that can be restored is \(chain.end)")
        }

        if case .time(let seconds) = target, seconds > timeline.endSeconds {
            warnings.append("that time is after the newest backup, so this is the newest state: \(history.end)")
        }

        let isDatedTooEarly = timeline.endSeconds > history.end.seconds + BackupTimeline.slackSeconds
        if target == .newest, history.end.hasTime, isDatedTooEarly {
            warnings.append(
                "the newest state, \(history.end), has an earlier time than an older backup: a member's clock was "
                    + "wrong, or it started from older data")
        }
        return warnings
    }

    /// Throws if the chosen history is not that of the data that it would replace. The latest backups at a location may
    /// be those of another cluster, or of a test restore.
    ///
    /// - Parameter replaced: The history of the replaced data and its ancestors, the nearest first.
    package func checkReplacing(_ replaced: [UInt64]) throws {
        let all = [history] + others
        guard let own = replaced.lazy.compactMap({ id in all.first { $0.id == id } }).first, own.id != history.id else {
            return
        }
        throw Self.refusal(
            "the data to replace belongs to \(own.title), but the latest backups are of \(history.title)",
            [own] + all.filter { $0.id != own.id })
    }

    /// The history with the latest backup. Only times order histories, so `warnings` checks this choice.
    private static func lastWritten(_ histories: [BackupHistory]) -> BackupHistory {
        func rank(_ history: BackupHistory) -> (Int, Int) {
            (history.end.seconds, history.chains.last?.id?.number ?? 0)
        }
        return histories.reversed().max { rank($0) < rank($1) } ?? histories[0]
    }

    private static func refusal(_ problem: String, _ histories: [BackupHistory]) -> HistoryAmbiguity {
        HistoryAmbiguity(problem, histories)
    }

    private static func lines(_ histories: [BackupHistory]) -> String { histories.map { "\n  \($0)" }.joined() }
}
