import MartletBackups
import MartletPrimitives
import RemoteStore

/// Compares each version of an object with the one before.
///
/// It keeps only the objects that exist at one moment, and most of their values in a `RecordSpool`.
struct ChangeReader: HistoryReader {
    private struct Version {
        let entry: RecordSpool.Entry
        /// The fingerprint of the content, once it has been needed.
        var fingerprint: Int?
    }

    let query: ChangeQuery
    let prefixes: [Bytes]
    private(set) var list: ChangeList
    /// The revisions of the parts so far, the newest first.
    private(set) var parts: [ClosedRange<Int64>] = []
    /// The revisions of which only the net changes are known, the newest first.
    private(set) var gaps: [ClosedRange<Int64>] = []
    /// The revisions up to this one are known to be older than the query's time.
    private(set) var earlyRevision: Int64 = 0
    /// True if any object has matched the query, whether or not it changed.
    private(set) var hasObjects = false
    /// The gaps that restores have left, each with the time of the first backup after it.
    private(set) var restores: [(gap: ClosedRange<Int64>, seconds: Int?)] = []
    /// These two see all objects, because the cause of a change may lie outside of the query.
    private(set) var deletions: DeletionLog
    private(set) var tools = ToolLog()
    /// If this is set, it gets the changes instead of the list.
    var collector: GroupCollector?
    /// The revisions from this one on are known to be newer than the query's time.
    var lateRevision = Int64.max

    private let registry: Registry
    private var runs = RunTracker()
    private var cache = VersionCache()
    /// The times of the snapshots from which this part and the next newer one are read.
    private var snapshotSeconds: (own: Int?, newer: Int?)
    private let spool = RecordSpool()
    private var current: [Bytes: Version] = [:]
    /// The objects at the start of this part, and at the start of the next newer one.
    private var initial: [Bytes: RecordSpool.Entry] = [:]
    private var newerInitial: [Bytes: RecordSpool.Entry] = [:]

    init(_ query: ChangeQuery, in registry: Registry) {
        self.query = query
        self.registry = registry
        prefixes = [Bytes(utf8: registry.root)]
        list = ChangeList(query)
        deletions = DeletionLog(registry, live: nil)
    }

    mutating func note(_ revision: Int64, at seconds: Int) {
        snapshotSeconds.own = seconds
        if isEarly(seconds) { earlyRevision = max(earlyRevision, revision) }
    }

    mutating func add(_ record: KeyRecord) {
        if record.seconds.map(isEarly) == true { earlyRevision = max(earlyRevision, record.revision) }
        if record.seconds.map(isLate) == true { lateRevision = min(lateRevision, record.revision) }
        guard let location = registry.location(of: record.key) else { return }

        let version = ReadVersion(record, at: location, in: registry)
        observe(version)

        // A newer part has shown the later revisions.
        guard record.revision <= (parts.last?.lowerBound ?? .max), query.includes(location) else { return }
        hasObjects = true

        let isWanted = record.isChange && isInPeriod(record.revision, at: record.seconds)
        if !query.includesRoutine, let routine = location.routine {
            if isWanted { list.hide(routine) }
            return
        }
        if isWanted { return addChange(version, after: nil) }

        current[record.key] = nil
        _ = cache.take(record.key)
        guard record.value != nil else { return }

        // Most objects are the same in both parts, and then share their entry.
        var shared = newerInitial[record.key]
        if shared?.revision != record.revision { shared = nil }
        let entry = shared ?? RecordSpool.Entry(record, in: spool)
        if !record.isChange { initial[record.key] = entry }
        current[record.key] = Version(entry: entry)
        cache.add(version)
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        let newerStart = parts.last?.lowerBound
        runs.endPart(isAdjacent: (newerStart ?? .max) <= revisions.upperBound)
        if let newerStart, newerStart > max(revisions.upperBound, earlyRevision), revisions.upperBound < lateRevision {
            addNetChanges(in: revisions.upperBound + 1...newerStart)
        }

        if revisions.lowerBound <= (newerStart ?? .max) {
            parts.append(revisions)
            newerInitial = initial
        }
        initial = [:]
        current = [:]
        cache = VersionCache()
        snapshotSeconds = (own: nil, newer: snapshotSeconds.own)

        deletions.endPart(revisions)
        tools.endPart()
        list.removeUndated(through: earlyRevision)
        list.trim()
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool {
        !isEarly(seconds) && (parts.last?.lowerBound ?? .max) >= query.revisions.lowerBound
    }

    func failure(source: String, advice: String) -> UndeleteError? { spool.failure }

    private func isEarly(_ seconds: Int) -> Bool { isKnown(seconds, toBeBefore: query.sinceSeconds) }
    private func isLate(_ seconds: Int) -> Bool { seconds > (query.untilSeconds ?? .max) }

    /// False only if a change is known to lie outside of what the query asks for.
    private func isInPeriod(_ revision: Int64, at seconds: Int?) -> Bool {
        guard query.revisions.contains(revision) else { return false }
        guard let seconds else { return earlyRevision < revision && revision < lateRevision }
        return !isEarly(seconds) && !isLate(seconds)
    }

    private mutating func observe(_ version: ReadVersion) {
        switch version.location.builtInName {
        case "events": break
        case "leases":
            // Leases matter only as a clock.
            guard version.record.seconds == nil else { return }
            deletions.add(version.record)
            runs.timeline.addLease(version.record)
        default:
            deletions.add(version.record, as: version.object)
            tools.add(version)
            if version.location.isNamespace, version.location.name == "kube-system", parts.isEmpty {
                collector?.systemNamespace = version.object
            }
        }
    }

    /// Compares the states on both sides of a gap.
    private mutating func addNetChanges(in gap: ClosedRange<Int64>) {
        gaps.append(gap)
        // A restore skips more revisions than any gap of the backups can have.
        if gap.count >= BackupRetention.revisionBump { restores.append((gap, snapshotSeconds.newer)) }

        // Nothing shows that a change in a gap belongs together with one outside of it.
        let outside = runs
        defer { runs = outside }

        for key in Set(current.keys).union(newerInitial.keys).sorted() {
            let old = current[key]?.entry
            let new = newerInitial[key]
            guard old?.revision != new?.revision, let location = registry.location(of: key) else { continue }

            if let old, old.createRevision != new?.createRevision {
                let latest = new.map { $0.createRevision - 1 } ?? gap.upperBound
                let deletion = KeyRecord(key: key, value: nil, revision: latest, createRevision: 0)
                addChange(ReadVersion(deletion, at: location, in: registry), after: gap.lowerBound - 1)
            }
            if let new { addChange(ReadVersion(new.load(), at: location, in: registry), after: gap.lowerBound - 1) }
        }
    }

    /// - Parameter lastKnown: The revision before the gap in which the change was made; nil outside of a gap.
    private mutating func addChange(_ new: ReadVersion, after lastKnown: Int64?) {
        let record = new.record
        let known = current.removeValue(forKey: record.key)
        let old = cache.take(record.key) ?? known.map { ReadVersion($0.entry.load(), at: new.location, in: registry) }
        var change = ListedChange(
            key: record.key, location: new.location, revision: record.revision,
            createRevision: (old ?? new).record.createRevision, action: .deleted, seconds: record.seconds,
            isInGap: lastKnown != nil, undoRevision: lastKnown ?? record.revision - 1)
        if query.keepsValues {
            change.old = old?.record.value
            change.new = record.value
        }

        if record.value == nil {
            if let old { change.describeDeletion(of: old.object) }
        } else if let old {
            let fingerprint = new.parsed.content?.fingerprint
            current[record.key] = Version(entry: RecordSpool.Entry(record, in: spool), fingerprint: fingerprint)
            change.action = .modified

            if fingerprint != nil, fingerprint == (known?.fingerprint ?? old.parsed.content?.fingerprint) {
                change.routine = .status
                if query.includesRoutine { change.noteWriter(of: new, after: old) }
            } else {
                change.describeModification(from: old, to: new)
            }
        } else {
            current[record.key] = Version(entry: RecordSpool.Entry(record, in: spool))
            change.describeCreation(new)
        }
        if record.value != nil { cache.add(new) }

        change.routine = new.location.routine ?? change.routine
        if isInPeriod(change.revision, at: change.seconds) { enter(change, from: old, to: new) }
    }

    /// Finds the author of a change, and hands the change on.
    private mutating func enter(_ found: ListedChange, from old: ReadVersion?, to new: ReadVersion) {
        guard found.routine == nil else { return list.add(found) }

        var change = found
        change.isOpaque = new.object.isOpaque
        let latest = if change.action == .deleted { old ?? new } else { new }
        let author = tools.author(of: change, latest, runs.timeline)
        guard collector == nil else {
            collector?.add(change, by: author, from: old?.object, to: new.object)
            return
        }

        if let author { change.run = runs.add(change, by: author) }
        list.add(change)
    }
}
