import MartletBackups
import MartletPrimitives
import RemoteStore

/// The revision of the source from which all keys are restored, and the reason why it was chosen.
struct SourceChoice: Equatable {
    enum Reason: Equatable {
        /// The deletion began with the next revision, at this time.
        case deletion(seconds: Int?)
        /// The deletion began later, in revisions that the source lacks.
        case unseenDeletion
        /// The user has named the moment.
        case named
    }

    var revision: Int64
    var reason: Reason
    /// For a prefix, the number of missing keys that were deleted before this deletion.
    var earlierCount = 0
    /// The revision before the last of those earlier deletions; 0 if there is none, or if the source lacks it.
    var earlierRevision: Int64 = 0
    /// For a prefix: true if the deletion may have begun before the history that was read.
    var mayBeginEarlier = false
}

/// Finds the revision before the latest deletion began. It has no I/O: the caller adds parts of the history, the newest
/// part first, until there is a choice. Parts may overlap, and there may be gaps between them.
///
/// Kubernetes deletes in steps. The last versions of an object have a `deletionTimestamp`, and would be deleted again
/// if they came back. Therefore a deletion begins with the first such version, or with that of the object's namespace
/// or definition.
struct DeletionSearch {
    /// Deletions under a prefix that are further apart than this are not the same accident.
    private static let pauseSecondsMax = 60
    /// The search keeps at least this many lifetimes whole.
    private static let lifetimesMin = 4096

    private struct LifetimeID: Hashable {
        let key: Bytes
        let createRevision: Int64
    }

    /// A key from its creation to its deletion.
    private struct Lifetime {
        /// The last version that was not terminating.
        var lastChange: Int64 = 0
        /// The first version that was terminating, or else the deletion.
        var began: Int64?
        var beganSeconds: Int?
        var deleted: Int64?
        /// The newest end of a part at which the key existed.
        var seenThrough: Int64 = 0
        var isOpaque = false
        /// True if a part shows the key's creation, and if the key cannot contain others.
        var mayBeCondensed = false
    }

    /// A lifetime whose deletion has begun. `finished` is `Int64.max` if the key is still terminating.
    private struct Ending {
        let id: LifetimeID
        let lifetime: Lifetime
        let began: Int64
        let finished: Int64
    }

    let scope: UndeleteScope
    /// The moment that the user has named. No later change may be added.
    let limit: Int64?
    /// The create revisions of the target's keys. They show the deletions after the end of the source.
    private let live: [Bytes: Int64]
    private var lifetimes: [LifetimeID: Lifetime] = [:]
    /// The create revisions of the keys that exist at the current point of the current part.
    private var open: [Bytes: Int64] = [:]
    private var parts: [ClosedRange<Int64>] = []
    private var oldestSeconds: Int?
    /// No deletion up to this revision belongs to the latest one, because a key was changed then and deleted later.
    private var horizon: Int64 = 0
    /// The deletions before the horizon whose keys are still missing. They are only counted, and may be millions.
    /// Several small arrays need less memory than one that grows.
    private var condensed: [[(began: Int64, keyHash: Int)]] = []
    private var lifetimesMax = lifetimesMin

    init(_ scope: UndeleteScope, limit: Int64?, live: [Bytes: Int64]) {
        self.scope = scope
        self.limit = limit
        self.live = live
    }

    /// Adds a key of the state at which a part begins, or the next change in that part.
    mutating func add(_ record: KeyRecord) {
        guard scope.isPrefix || record.key == scope.key || scope.containers.contains(record.key) else { return }
        // Under a prefix, a named moment is taken as it is.
        guard !scope.isPrefix || limit == nil else { return }
        if lifetimes.count > lifetimesMax { condense() }

        guard record.value != nil else {
            guard let created = open.removeValue(forKey: record.key) else { return }
            let id = LifetimeID(key: record.key, createRevision: created)
            lifetimes[id]?.deleted = record.revision
            noteEnding(of: id, at: record.revision, seconds: record.seconds)

            guard scope.names(id.key), let lifetime = lifetimes[id], let began = lifetime.began else { return }
            horizon = max(horizon, min(lifetime.lastChange, began - 1))
            return
        }

        let id = LifetimeID(key: record.key, createRevision: record.createRevision)
        let object = StoredObject(record, in: scope.registry)
        // Transient keys, such as Events, are deleted all the time, and would hide the accidental deletion.
        if scope.isPrefix, object.transience != nil {
            lifetimes[id] = nil
            open[record.key] = nil
            return
        }

        open[record.key] = record.createRevision
        var lifetime = lifetimes[id] ?? Lifetime()
        lifetime.isOpaque = object.isOpaque
        if record.isChange, record.revision == record.createRevision {
            lifetime.mayBeCondensed = object.location?.isContainer != true
        }
        if !object.isTerminating { lifetime.lastChange = max(lifetime.lastChange, record.revision) }
        lifetimes[id] = lifetime

        if object.isTerminating {
            noteEnding(of: id, at: record.revision, seconds: record.seconds ?? object.relations?.deletionSeconds)
        }
    }

    /// Ends a part, in which the states of these revisions can be read.
    ///
    /// - Parameter startSeconds: The time of the part's first revision, if it is known.
    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int? = nil) {
        for (key, created) in open {
            let id = LifetimeID(key: key, createRevision: created)
            let seen = lifetimes[id]?.seenThrough ?? 0
            lifetimes[id]?.seenThrough = max(seen, revisions.upperBound)
        }

        open = [:]
        parts.append(revisions)
        oldestSeconds = startSeconds
    }

    /// The revision to restore from; nil if the parts so far do not suffice.
    func choice() throws(UndeleteError) -> SourceChoice? {
        guard !parts.isEmpty else { return nil }
        if let limit {
            guard readable(through: limit) == limit else { return nil }
            if scope.isPrefix || existsWhole(at: limit) { return SourceChoice(revision: limit, reason: .named) }
        }

        let all = lifetimes.compactMap { ending(of: $0.key, $0.value) }
            .sorted { ($0.began, $0.id.key) > ($1.began, $1.id.key) }
        let inScope = all.filter { scope.names($0.id.key) }
        guard !inScope.isEmpty else { return nil }

        // A run is a series of deletions that count as one accident. Keys that were deleted with their namespace or
        // definition are never part of a run.
        let byKey = Dictionary(grouping: all, by: \.id.key)
        let containerEnding = container(of: inScope[0], among: byKey)
        let independent = inScope.prefix { container(of: $0, among: byKey) == nil }
        let runLength = scope.isPrefix && containerEnding == nil ? Self.latestRun(in: Array(independent)) : 1
        let first = inScope[runLength - 1]

        if scope.isContainer, first.lifetime.isOpaque, first.lifetime.deleted != nil {
            throw .failure(
                "\(scope.title) was gone at revision \(first.finished), but its value cannot be read, so it is unknown "
                    + "when its deletion began: name a moment before that with --to-revision or --to-time")
        }

        let start = containerEnding ?? first
        guard let revision = readable(through: start.began - 1) else { return nil }
        guard scope.isPrefix || revision >= first.id.createRevision else { return nil }

        let isSeen = start.lifetime.began == revision + 1
        var choice = SourceChoice(
            revision: revision, reason: isSeen ? .deletion(seconds: start.lifetime.beganSeconds) : .unseenDeletion)
        guard scope.isPrefix else { return choice }

        let earlier = missingKeys(among: inScope, deletedThrough: revision)
        choice.earlierCount = earlier.count
        choice.earlierRevision = readable(through: earlier.lastBegan - 1) ?? 0
        choice.mayBeginEarlier =
            isSeen && containerEnding == nil && runLength == inScope.count && reachesOldestPart(inScope)
        return choice
    }

    /// Says why all parts together give no choice.
    ///
    /// - Parameter advice: What may help if the source is too short.
    func failure(source: String, advice: String) -> UndeleteError {
        guard let oldest = parts.map(\.lowerBound).min(), let newest = parts.map(\.upperBound).max() else {
            return .failure("\(source) does not reach back to revision \(limit ?? 0). \(advice)")
        }
        if let limit, readable(through: limit) != limit {
            return .failure("\(source) lacks revision \(limit); the last one before it is \(newest)")
        }

        if lifetimes.contains(where: { scope.names($0.key.key) && ending(of: $0.key, $0.value) != nil }) {
            return .failure("\(source) has no state of \(scope.title) from before the deletion began. \(advice)")
        }

        let hasObjects = scope.isContainer && live[scope.key] != nil
        return .failure(
            "\(source) shows no deletion of \(scope.title) in the revisions \(oldest) to \(newest). "
                + (hasObjects
                    ? "If only its objects were deleted, `martletctl deleted` shows how to bring them back"
                    : advice))
    }

    private mutating func condense() {
        let old = lifetimes.filter { $0.value.mayBeCondensed && ($0.value.deleted ?? .max) < horizon }
        for id in old.keys { lifetimes[id] = nil }
        lifetimesMax = max(Self.lifetimesMin, 2 * lifetimes.count)

        let missing = old.filter { scope.isPrefix && scope.names($0.key.key) && live[$0.key.key] == nil }
        condensed.append(missing.map { (began: $0.value.began ?? 0, keyHash: $0.key.key.hashValue) })
    }

    /// Counts the distinct missing keys whose deletion began up to a revision, and finds the last such beginning.
    private func missingKeys(among endings: [Ending], deletedThrough revision: Int64) -> (count: Int, lastBegan: Int64)
    {
        let whole = endings.filter { live[$0.id.key] == nil }.map { (began: $0.began, keyHash: $0.id.key.hashValue) }
        let all = (condensed + [whole]).joined()

        var hashes: [Int] = []
        var lastBegan: Int64 = 0
        hashes.reserveCapacity(all.count)
        for ending in all where ending.began <= revision {
            hashes.append(ending.keyHash)
            lastBegan = max(lastBegan, ending.began)
        }

        hashes.sort()
        return (hashes.indices.count { $0 == 0 || hashes[$0] != hashes[$0 - 1] }, lastBegan)
    }

    private mutating func noteEnding(of id: LifetimeID, at revision: Int64, seconds: Int?) {
        guard var lifetime = lifetimes[id], revision <= (lifetime.began ?? .max) else { return }
        lifetime.beganSeconds = seconds ?? (revision == lifetime.began ? lifetime.beganSeconds : nil)
        lifetime.began = revision
        lifetimes[id] = lifetime
    }

    /// The newest revision up to this one whose state can be read.
    private func readable(through revision: Int64) -> Int64? {
        parts.filter { $0.lowerBound <= revision }.map { min($0.upperBound, revision) }.max()
    }

    /// True if the scope's key exists at the newest revision, and neither it nor a container is terminating.
    private func existsWhole(at newest: Int64) -> Bool {
        let existing = lifetimes.filter { $0.value.seenThrough == newest }
        return existing.contains { $0.key.key == scope.key } && existing.allSatisfy { $0.value.began == nil }
    }

    /// Returns nil for a key that is still there.
    private func ending(of id: LifetimeID, _ lifetime: Lifetime) -> Ending? {
        var finished = lifetime.deleted
        if finished == nil {
            // A key that is missing in the next part, or in the target, was deleted in between.
            let next = parts.filter { $0.upperBound > lifetime.seenThrough }.map(\.lowerBound).min()
            let isGone = next != nil || limit == nil && live[id.key] != id.createRevision
            if isGone { finished = max(next ?? 0, lifetime.seenThrough + 1) }
        }

        guard let began = lifetime.began ?? finished else { return nil }
        return Ending(id: id, lifetime: lifetime, began: began, finished: finished ?? .max)
    }

    /// The ending of the namespace or definition with which a key was deleted; the earlier ending if both apply.
    private func container(of ending: Ending, among all: [Bytes: [Ending]]) -> Ending? {
        scope.registry.containers(of: scope.registry.location(of: ending.id.key)).flatMap { all[$0] ?? [] }
            .filter { $0.began < ending.began && ending.began <= $0.finished }.min { $0.began < $1.began }
    }

    /// The number of endings that make up the latest deletion under a prefix.
    ///
    /// A request that deletes several keys is one deletion by itself. Deletions of single keys form a run, which
    /// extends backwards until there is a pause. The run also stops where restoring from an earlier revision would lose
    /// a change to one of its keys.
    ///
    /// - Parameter endings: At least one, the latest first.
    private static func latestRun(in endings: [Ending]) -> Int {
        let together = endings.prefix { $0.began == endings[0].began }.count
        if together > 1 || endings[0].lifetime.began == nil { return together }

        var lastChange = endings[0].lifetime.lastChange
        for index in endings.indices.dropFirst() {
            let ending = endings[index]
            let isSingle = ending.lifetime.began != nil && endings.dropFirst(index + 1).first?.began != ending.began
            guard isSingle, ending.began > lastChange,
                !isPause(from: ending.lifetime.beganSeconds, to: endings[index - 1].lifetime.beganSeconds)
            else { return index }
            lastChange = max(lastChange, ending.lifetime.lastChange)
        }
        return endings.count
    }

    /// True if nothing separates a run of single deletions from the history before the oldest part.
    private func reachesOldestPart(_ run: [Ending]) -> Bool {
        let oldest = parts.map(\.lowerBound).min() ?? 1
        return oldest > 1 && run.allSatisfy { $0.lifetime.lastChange <= oldest }
            && Set(run.map(\.began)).count == run.count
            && !Self.isPause(from: oldestSeconds, to: run.last?.lifetime.beganSeconds)
    }

    private static func isPause(from earlier: Int?, to later: Int?) -> Bool {
        guard let earlier, let later else { return false }
        return later - earlier > pauseSecondsMax
    }
}
