import MartletBackups
import MartletPrimitives
import RemoteStore

/// Compares each version of an object with the one before. It has no I/O.
///
/// Its memory holds the chosen objects that exist at one moment, and does not grow with the length of the history.
struct ChangeReader: HistoryReader {
    private struct Version {
        let record: KeyRecord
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
    /// The UIDs of the namespace `kube-system` in all parts. Several UIDs mean several clusters.
    private(set) var clusterUIDs: Set<String> = []

    private let registry: Registry
    private let systemNamespaceKey: Bytes
    private var current: [Bytes: Version] = [:]
    /// The objects at the start of this part, and at the start of the next newer one.
    private var initial: [Bytes: KeyRecord] = [:]
    private var newerInitial: [Bytes: KeyRecord] = [:]

    init(_ query: ChangeQuery, in registry: Registry) {
        self.query = query
        self.registry = registry
        systemNamespaceKey = registry.systemNamespaceKey
        list = ChangeList(query)

        let chosen = Bytes(utf8: registry.root + (query.resource.map { $0.path + "/" } ?? ""))
        if systemNamespaceKey.array.starts(with: chosen.array) {
            prefixes = [chosen]
        } else {
            prefixes = [chosen, systemNamespaceKey]
        }
    }

    mutating func note(_ revision: Int64, at seconds: Int) {
        if isEarly(seconds) { earlyRevision = max(earlyRevision, revision) }
    }

    mutating func add(_ record: KeyRecord) {
        if let seconds = record.seconds { note(record.revision, at: seconds) }
        if record.key == systemNamespaceKey, let uid = StoredObject(record, in: registry).relations?.uid {
            clusterUIDs.insert(uid)
        }

        // A newer part has shown the later revisions.
        guard record.revision <= (parts.last?.lowerBound ?? .max) else { return }
        guard record.key.array.starts(with: prefixes[0].array), let location = registry.location(of: record.key),
            query.includes(location)
        else { return }

        let isWanted = record.isChange && !(record.seconds.map(isEarly) ?? (record.revision <= earlyRevision))
        if !query.includesRoutine, let routine = location.routine {
            if isWanted { list.hide(routine) }
            return
        }
        if isWanted { return addChange(record, at: location, after: nil) }

        var kept = record
        // Most objects are the same in both parts, and then share their memory.
        if let newer = newerInitial[record.key], newer.revision == record.revision { kept = newer }
        if !record.isChange { initial[record.key] = kept }
        current[record.key] = kept.value.map { _ in Version(record: kept) }
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        let newerStart = parts.last?.lowerBound
        if let newerStart, newerStart > max(revisions.upperBound, earlyRevision) {
            addNetChanges(in: revisions.upperBound + 1...newerStart)
        }

        if revisions.lowerBound <= (newerStart ?? .max) {
            parts.append(revisions)
            newerInitial = initial
        }
        initial = [:]
        current = [:]
        list.removeUndated(through: earlyRevision)
        list.trim()
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool { !isEarly(seconds) }
    func choice() -> SourceChoice? { nil }
    func failure(source: String, advice: String) -> UndeleteError? { nil }

    private func isEarly(_ seconds: Int) -> Bool { isKnown(seconds, toBeBefore: query.sinceSeconds) }

    /// Compares the states on both sides of a gap.
    private mutating func addNetChanges(in gap: ClosedRange<Int64>) {
        gaps.append(gap)

        for key in Set(current.keys).union(newerInitial.keys).sorted() {
            let old = current[key]?.record
            let new = newerInitial[key]
            guard old?.revision != new?.revision, let location = registry.location(of: key) else { continue }

            if let old, old.createRevision != new?.createRevision {
                let latest = new.map { $0.createRevision - 1 } ?? gap.upperBound
                let deletion = KeyRecord(key: key, value: nil, revision: latest, createRevision: 0)
                addChange(deletion, at: location, after: gap.lowerBound - 1)
            }
            if let new { addChange(new, at: location, after: gap.lowerBound - 1) }
        }
    }

    /// - Parameter lastKnown: The revision before the gap in which the change was made; nil outside of a gap.
    private mutating func addChange(_ record: KeyRecord, at location: ObjectLocation, after lastKnown: Int64?) {
        let old = current.removeValue(forKey: record.key)
        var change = ListedChange(
            key: record.key, location: location, revision: record.revision, action: .deleted, seconds: record.seconds,
            isInGap: lastKnown != nil, undoRevision: lastKnown ?? record.revision - 1)
        if query.keepsValues {
            change.old = old?.record.value
            change.new = record.value
        }

        if record.value == nil {
            if let old { change.describeDeletion(of: StoredObject(old.record, in: registry)) }
        } else if let old {
            let content = record.content
            let fingerprint = content?.fingerprint
            current[record.key] = Version(record: record, fingerprint: fingerprint)
            change.action = .modified

            if fingerprint != nil, fingerprint == (old.fingerprint ?? old.record.content?.fingerprint) {
                change.routine = .status
                if query.includesRoutine { change.noteWriter(of: record, after: old.record) }
            } else {
                change.describeModification(from: old.record, to: record, content, in: registry)
            }
        } else {
            current[record.key] = Version(record: record)
            change.describeCreation(record, in: registry)
        }

        change.routine = location.routine ?? change.routine
        guard change.seconds.map(isEarly) != true else { return }
        list.add(change)
    }
}
