package import MartletPrimitives

/// Decides which backup files expire. The *owner* is the writer that applies the retention. Only files that provably
/// precede the owner's state can expire.
package struct BackupRetention {
    /// A restore raises the revision by this much unless it is told otherwise.
    package static let revisionBump: Int64 = 1_000_000_000

    /// The writer whose snapshots are counted.
    package enum Maker: Equatable, Sendable {
        /// The leader, with continuous backups.
        case leader
        case member(MemberID)
        case timer
    }

    /// The numbers of snapshots to keep.
    package struct Counts: Equatable, Sendable {
        package var newest = 24
        /// The number of days whose first snapshot is kept. `weekly` is the same for weeks.
        package var daily = 0
        package var weekly = 0

        package init(newest: Int = 24, daily: Int = 0, weekly: Int = 0) {
            self.newest = newest
            self.daily = daily
            self.weekly = weekly
        }
    }

    private let maker: Maker
    private let history: UInt64
    private let branch: Branch
    private let counts: Counts
    /// The histories that the operator has ended in favour of the owner's history, the nearest first.
    package var ended: [EndedHistory] = []
    /// The names of files that are cut short or were never read back. Such a snapshot supersedes no other.
    package var doubted: Set<String> = []
    /// The members that no longer write snapshots. Their snapshots expire once they precede the newest that are kept.
    package var abandoned: [MemberID] = []
    /// The chain that the owner adds to, once it has a snapshot. The files that restore its newest state are kept,
    /// whatever the counts. If this is nil, that applies to the chain that reaches furthest.
    package var live: ChainID?
    /// Snapshots that follow each other faster than this count as one. Each crash can add a snapshot, and a series of
    /// crashes must not displace those from before it.
    package var intervalSeconds = 0

    /// - Parameter branch: Leads to the owner's state.
    package init(_ maker: Maker, history: UInt64, branch: Branch, counts: Counts) {
        self.maker = maker
        self.history = history
        self.branch = branch
        self.counts = counts
    }

    /// Returns the files to remove. Snapshots come first: their incremental files must stay as long as they do.
    ///
    /// The snapshots form one line: those of the ended histories, and then the owner's. The counts apply to that line.
    ///
    /// - Parameters:
    ///   - names: The files at the location.
    ///   - newest: The snapshot that was just verified. It is kept even if others end at the same entry.
    package func expired(among names: [BackupName], newest: BackupName? = nil) -> [BackupName] {
        let names = names.filter { $0.isOfTimer == (maker == .timer) }
        let inherited = ended.filter { $0.history != history }.reversed().map {
            $0.inheritedFiles(among: names, doubted)
        }
        let preceding = precedingState(names)

        // A snapshot that could be read back only late may have successors by now, and then counts like any other.
        let isOvertaken = preceding.contains { $0.kind == .snapshot && $0.end.index > (newest?.end.index ?? .zero) }
        let newest = isOvertaken ? nil : newest
        let past = preceding.filter { $0 != newest }

        let snapshots = (inherited.map(\.files) + [past]).flatMap { files in
            files.filter { $0.kind == .snapshot }.sorted(by: BackupName.precedes)
        }
        var line = snapshots.filter { !doubted.contains($0.text) && ($0.history != history || isOwn($0)) }
        if let newest { line.append(newest) }

        guard let start = startOfNewest(line) else { return [] }
        let oldest = line[start]

        let histories = inherited.map(\.history) + [history]
        func rank(_ name: BackupName) -> Int { histories.firstIndex { $0 == name.history } ?? histories.count }
        func isSuperseded(_ name: BackupName) -> Bool {
            (rank(name), name.end.index) <= (rank(oldest), oldest.end.index)
        }

        // Of the superseded snapshots, the daily and weekly counts keep the first of each period.
        let youngest = Set(line[start...].map(\.text))
        let older = snapshots.filter { !youngest.contains($0.text) && isSuperseded($0) && mayRemove($0) }
        let thinned = older.filter { !doubted.contains($0.text) } + line[start...]
        let firsts =
            Self.firstOfEach(thinned, periodDays: 1, count: counts.daily)
            + Self.firstOfEach(thinned, periodDays: 7, count: counts.weekly)

        // The files that restore the newest state never expire.
        let chained = preceding.filter { live == nil ? $0.chain != nil : $0.chain == live }
        let needed = BackupChain.newestState(among: chained.filter { !doubted.contains($0.text) })
        let kept = Set((firsts + needed + inherited.flatMap(\.leftOut)).map(\.text))

        let incrementalFiles = (inherited.flatMap(\.files) + past).filter {
            $0.kind == .changes && isSuperseded($0) && mayRemove($0)
        }
        return (older + incrementalFiles).filter { !kept.contains($0.text) }
    }

    /// False for the files of the owner's history that another writer looks after.
    private func mayRemove(_ name: BackupName) -> Bool {
        if name.history != history || maker == .leader || isOwn(name) { return true }
        return name.chain == nil && abandoned.contains { $0 == name.member }
    }

    private func isOwn(_ name: BackupName) -> Bool {
        switch maker {
        case .leader: name.chain != nil
        case .member(let id): name.member == id
        case .timer: name.isOfTimer
        }
    }

    /// The files of the owner's history, except those that are ahead of the owner or belong to another branch. If such
    /// a file is incremental, the earlier files of its chain are left out too, because its restore needs them.
    func precedingState(_ names: [BackupName]) -> [BackupName] {
        let own = names.filter { $0.history == history }
        var forkIndexes: [ChainID: LogIndex] = [:]
        for name in own where name.kind == .changes && !branch.contains(name) {
            if let chain = name.chain { forkIndexes[chain] = min(forkIndexes[chain] ?? name.end.index, name.end.index) }
        }

        return own.filter { name in
            branch.contains(name) && name.end.index >= name.chain.flatMap { forkIndexes[$0] } ?? .zero
        }
    }

    /// The position of the oldest snapshot that `Counts.newest` keeps; nil if there are not that many.
    private func startOfNewest(_ snapshots: [BackupName]) -> Int? {
        var count = 0
        var countedSeconds: Int?
        for (position, name) in snapshots.enumerated().reversed() {
            if let countedSeconds, abs(countedSeconds - name.end.seconds) < intervalSeconds * 9 / 10 { continue }
            countedSeconds = name.end.seconds
            count += 1
            if count >= counts.newest { return position }
        }

        return nil
    }

    /// The first snapshot of each of the last periods that have one. Days are those of UTC, and weeks begin on Monday.
    private static func firstOfEach(_ line: [BackupName], periodDays: Int, count: Int) -> [BackupName] {
        var first: [Int: BackupName] = [:]
        var periods: [Int] = []
        for name in line.reversed() where name.end.seconds >= UTCTime.setClockMin {
            // 1970 began on a Thursday.
            let period = (name.end.seconds / 86_400 + 3) / periodDays
            if first.updateValue(name, forKey: period) == nil { periods.append(period) }
        }

        return periods.prefix(count).compactMap { first[$0] }
    }
}
