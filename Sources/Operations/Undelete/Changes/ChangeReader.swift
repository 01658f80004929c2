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
    /// The UIDs of the namespace `kube-system` in all parts. Several UIDs mean several clusters.
    private(set) var clusterUIDs: Set<String> = []
    /// True if any object has matched the query, whether or not it changed.
    private(set) var hasObjects = false

    private let registry: Registry
    private let systemNamespaceKey: Bytes
    private let spool = RecordSpool()
    private var current: [Bytes: Version] = [:]
    /// The objects at the start of this part, and at the start of the next newer one.
    private var initial: [Bytes: RecordSpool.Entry] = [:]
    private var newerInitial: [Bytes: RecordSpool.Entry] = [:]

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
        hasObjects = true

        let isWanted = record.isChange && !(record.seconds.map(isEarly) ?? (record.revision <= earlyRevision))
        if !query.includesRoutine, let routine = location.routine {
            if isWanted { list.hide(routine) }
            return
        }
        if isWanted { return addChange(record, at: location, after: nil) }

        current[record.key] = nil
        guard record.value != nil else { return }

        // Most objects are the same in both parts, and then share their entry.
        var shared = newerInitial[record.key]
        if shared?.revision != record.revision { shared = nil }
        let entry = shared ?? RecordSpool.Entry(record, in: spool)
        if !record.isChange { initial[record.key] = entry }
        current[record.key] = Version(entry: entry)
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
    func failure(source: String, advice: String) -> UndeleteError? { spool.failure }

    private func isEarly(_ seconds: Int) -> Bool { isKnown(seconds, toBeBefore: query.sinceSeconds) }

    /// Compares the states on both sides of a gap.
    private mutating func addNetChanges(in gap: ClosedRange<Int64>) {
        gaps.append(gap)

        for key in Set(current.keys).union(newerInitial.keys).sorted() {
            let old = current[key]?.entry
            let new = newerInitial[key]
            guard old?.revision != new?.revision, let location = registry.location(of: key) else { continue }

            if let old, old.createRevision != new?.createRevision {
                let latest = new.map { $0.createRevision - 1 } ?? gap.upperBound
                let deletion = KeyRecord(key: key, value: nil, revision: latest, createRevision: 0)
                addChange(deletion, at: location, after: gap.lowerBound - 1)
            }
            if let new { addChange(new.load(), at: location, after: gap.lowerBound - 1) }
        }
    }

    /// - Parameter lastKnown: The revision before the gap in which the change was made; nil outside of a gap.
    private mutating func addChange(_ record: KeyRecord, at location: ObjectLocation, after lastKnown: Int64?) {
        let known = current.removeValue(forKey: record.key)
        let old = known?.entry.load()
        var change = ListedChange(
            key: record.key, location: location, revision: record.revision, action: .deleted, seconds: record.seconds,
            isInGap: lastKnown != nil, undoRevision: lastKnown ?? record.revision - 1)
        if query.keepsValues {
            change.old = old?.value
            change.new = record.value
        }

        if record.value == nil {
            if let old { change.describeDeletion(of: StoredObject(old, in: registry)) }
        } else if let old {
            let content = record.content
            let fingerprint = content?.fingerprint
            current[record.key] = Version(entry: RecordSpool.Entry(record, in: spool), fingerprint: fingerprint)
            change.action = .modified

            if fingerprint != nil, fingerprint == (known?.fingerprint ?? old.content?.fingerprint) {
                change.routine = .status
                if query.includesRoutine { change.noteWriter(of: record, after: old) }
            } else {
                change.describeModification(from: old, to: record, content, in: registry)
            }
        } else {
            current[record.key] = Version(entry: RecordSpool.Entry(record, in: spool))
            change.describeCreation(record, in: registry)
        }

        change.routine = location.routine ?? change.routine
        guard change.seconds.map(isEarly) != true else { return }
        list.add(change)
    }
}
