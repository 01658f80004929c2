import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives

/// The recorded times of one history, in the order of its entries. It tells where they can be believed.
struct BackupTimeline {
    /// A snapshot gets its time a moment after its last entry, so times may run backwards by this much.
    static let slackSeconds = 2
    /// A longer step backwards shows that a clock was wrong, and not just a little off.
    private static let stepSecondsMax = 60

    /// One moment for each entry with which a file ends.
    private let marks: [BackupMoment]
    /// The positions in `marks` without those of a clock that was never set.
    private let dated: [Int]
    private var isDoubtful: [Bool]

    init(_ chains: [BackupChain]) {
        let all = chains.flatMap { $0.incrementalFiles + $0.snapshots }.map(\.end)
        let unsetBelow = all.contains { $0.seconds >= UTCTime.setClockMin } ? UTCTime.setClockMin : Int.min
        func rank(_ mark: BackupMoment) -> (LogIndex, Int) {
            (mark.index, mark.seconds < unsetBelow ? .max : mark.seconds)
        }

        var marks: [BackupMoment] = []
        // Later snapshots of the same entry say nothing about when it was made. An unreadable one has no entry.
        for mark in all.sorted(by: { rank($0) < rank($1) }) where mark.index != marks.last?.index || mark.index == .zero
        {
            marks.append(mark)
        }

        self.marks = marks
        dated = marks.indices.filter { marks[$0].seconds >= unsetBelow }
        isDoubtful = marks.map { $0.seconds < unsetBelow }
        for step in dated.indices.dropFirst() where rise(to: step) < -Self.stepSecondsMax { doubt(around: step) }
    }

    /// The first time that a set clock has recorded.
    var startSeconds: Int { dated.map { marks[$0].seconds }.min() ?? 0 }
    var endSeconds: Int { dated.map { marks[$0].seconds }.max() ?? 0 }

    /// Returns the last entry that a file's name shows to be no later than the time; zero if there is none. Throws if
    /// the times around it cannot be believed.
    func lastEntry(at seconds: Int) throws -> LogIndex {
        let (before, after) = bounds(of: seconds)
        let between = (before.map { $0 + 1 } ?? 0)..<(after ?? marks.count)
        guard !isClear(between) else {
            return marks[..<between.upperBound].last { $0.seconds <= seconds }?.index ?? .zero
        }

        let recorded = dated.prefix { marks[$0].seconds <= seconds }.last
        throw Self.refusal(
            from: marks[before ?? 0], to: marks[after ?? (marks.count - 1)], recorded: recorded.map { marks[$0] })
    }

    /// The last entry that is certainly before the time, and whether the times after it are in order.
    func lastEntry(before seconds: Int) -> (index: LogIndex, isClear: Bool) {
        let (before, after) = bounds(of: seconds - 1)
        let between = (before.map { $0 + 1 } ?? 0)..<(after ?? marks.count)
        return (before.map { marks[$0].index } ?? .zero, isClear(between))
    }

    static func refusal(from first: BackupMoment, to last: BackupMoment, recorded: BackupMoment?) -> TransferError {
        let hint = recorded.map { " The recorded times point to revision \($0.revision)." } ?? ""
        return TransferError(
            "a member's clock was wrong: the recorded times run backwards or jump between \(first) and \(last).\(hint) "
                + "Find the revision with `backup log` or `backup list`, and restore it with --to-revision")
    }

    /// The last mark that is certainly no later than the time, and the first that is certainly after it.
    private func bounds(of seconds: Int) -> (before: Int?, after: Int?) {
        let firstLater = dated.first { marks[$0].seconds > seconds } ?? marks.count
        let lastEarlier = dated.last { marks[$0].seconds <= seconds } ?? -1
        return (
            dated.last { $0 < firstLater && !isDoubtful[$0] }, dated.first { $0 > lastEarlier && !isDoubtful[$0] }
        )
    }

    /// True if the marks between two bounds are out of order by no more than the slack.
    private func isClear(_ positions: Range<Int>) -> Bool {
        let times = marks[positions].map(\.seconds)
        return !isDoubtful[positions].contains(true) && (times.max() ?? 0) - (times.min() ?? 0) <= Self.slackSeconds
    }

    /// The seconds from the previous dated mark to this one. They are negative if the clock stepped back.
    private func rise(to position: Int) -> Int { marks[dated[position]].seconds - marks[dated[position - 1]].seconds }

    /// Marks the times around a backward step as doubtful. Either the clock was behind from the step until it jumped
    /// forwards again, or it was ahead since such a jump. Without any jump, all times are doubtful.
    private mutating func doubt(around step: Int) {
        let size = -rise(to: step) - Self.slackSeconds
        let end = (step + 1..<dated.count).first { rise(to: $0) >= size }
        let start = (1..<step).last { rise(to: $0) >= size }

        let hasNoJump = start == nil && end == nil
        let doubtful = hasNoJump ? 0..<dated.count : (start ?? step)..<(end ?? step)
        for position in doubtful {
            isDoubtful[dated[position]] = true
        }
    }
}
