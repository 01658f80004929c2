import MartletPrimitives

/// Who made a change, and therefore how it is undone.
enum ChangeAuthor: Hashable {
    case manager(String)
    case helm(HelmOperation)
    case tool(Reconciler)

    /// Stands for the writes that recorded no field manager. An API server uses the same name.
    static let unknownManager = "unknown"
}

/// The changes that one author made without a pause. A run lives only as long as a listed change refers to it.
final class ChangeRun {
    private static let titlesMax = 3
    /// A controller that leaks objects may never pause.
    private static let objectsMax = 10_000

    let author: ChangeAuthor
    private(set) var first: Moment
    private(set) var last: Moment
    private(set) var keys: Set<Bytes>
    private(set) var namespaces: Set<String?>
    /// The names of the first objects.
    private(set) var titles: [String]
    private(set) var createdCount = 0
    /// The run of an older part of the history that this one has turned out to continue.
    private var earlier: ChangeRun?

    init(_ change: ListedChange, by author: ChangeAuthor) {
        self.author = author
        first = change.moment
        last = change.moment
        keys = [change.key]
        namespaces = [change.location.namespace]
        titles = [change.title]
        if change.action == .created { createdCount = 1 }
    }

    var whole: ChangeRun { earlier?.whole ?? self }

    func isContinued(by later: ChangeRun, _ timeline: Timeline) -> Bool {
        guard keys.count < Self.objectsMax else { return false }

        switch author {
        // Helm's record shows what belongs to an upgrade, however long its hooks take.
        case .helm(let operation) where operation.version != nil: return true
        // One command writes each object once, so a second write is the next command.
        case .manager where later.keys.contains(where: keys.contains): return false
        default: return !timeline.separatesWrites(from: last, to: later.first)
        }
    }

    func absorb(_ later: ChangeRun) {
        later.earlier = self
        if later.first.revision < first.revision { first = later.first }
        if later.last.revision > last.revision { last = later.last }

        keys.formUnion(later.keys)
        namespaces.formUnion(later.namespaces)
        createdCount += later.createdCount
        for title in later.titles where titles.count < Self.titlesMax && !titles.contains(title) {
            titles.append(title)
        }
    }
}

/// Divides changes into runs. Like a `HistoryReader`, it gets the history in parts, the newest part first.
struct RunTracker {
    /// The evidence of time in the part that is being read.
    var timeline = Timeline()
    /// The first and the latest run of each author in that part.
    private var firstRuns: [ChangeAuthor: ChangeRun] = [:]
    private var latestRuns: [ChangeAuthor: ChangeRun] = [:]
    /// The first run of each author in the newer parts.
    private var newerRuns: [ChangeAuthor: ChangeRun] = [:]

    mutating func add(_ change: ListedChange, by author: ChangeAuthor) -> ChangeRun {
        let run = ChangeRun(change, by: author)
        if let latest = latestRuns[author], change.isInGap || latest.isContinued(by: run, timeline) {
            latest.absorb(run)
            return latest
        }

        latestRuns[author] = run
        if firstRuns[author] == nil { firstRuns[author] = run }
        return run
    }

    /// - Parameter isAdjacent: True if no gap lies between this part and the newer ones.
    mutating func endPart(isAdjacent: Bool) {
        if !isAdjacent { newerRuns = [:] }
        for (author, run) in latestRuns {
            if let newer = newerRuns[author], run.isContinued(by: newer, timeline) { run.absorb(newer) }
        }

        newerRuns.merge(firstRuns) { _, older in older }
        firstRuns = [:]
        latestRuns = [:]
        timeline = Timeline()
    }
}

extension Timeline {
    /// A write can wait ten seconds for a webhook or a stalled disk, on a host that its own rollouts keep busy.
    private static let writePauseSeconds = 30

    /// True if two writes are too far apart for one command. They need a longer pause than deletions, which have no
    /// manager to tell commands apart.
    func separatesWrites(from earlier: Moment, to later: Moment) -> Bool {
        guard let first = earlier.seconds, let second = later.seconds else { return isPause(from: earlier, to: later) }
        return abs(second - first) >= Self.writePauseSeconds
    }
}
