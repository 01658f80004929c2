import MartletBackups
import MartletPrimitives
import RemoteStore

/// Describes each version of one key as it passes, and then drops its value. A controller in a loop writes far more
/// than fits into memory or into a temporary file.
struct VersionReader: HistoryReader {
    struct Part {
        var revisions: ClosedRange<Int64> = 0...0
        var listed: [ListedVersion] = []
        /// The versions whose values are needed later: the first, the last, and those of the compared revisions.
        var kept: [RecordSpool.Entry] = []

        /// True if the parts have different writes in the revisions that both know.
        func contradicts(_ other: Part) -> Bool {
            !writes(within: other).elementsEqual(other.writes(within: self)) {
                $0.revision == $1.revision && $0.valueHash == $1.valueHash
            }
        }

        private func writes(within other: Part) -> [ListedVersion] {
            listed.filter { $0.action != .deleted && other.revisions.contains($0.revision) }
        }
    }

    let query: VersionQuery
    let prefixes: [Bytes]
    let spool = RecordSpool(memoryBytesMax: 4 << 20)
    private(set) var parts: [Part] = []
    /// The first revision of the last part.
    private var reached = Int64.max

    // These properties describe the part that is being read.
    private var part = Part()
    private var previous: ObjectVersion?
    /// The last write is remembered across a deletion, because `undelete` writes its field managers again.
    private var lastWrite: (version: ObjectVersion, parsed: ParsedObject)?
    /// The revision before which versions were dropped, because they are older than the query's time.
    private var start: Int64 = 0
    private var hasRecentVersion = false

    init(_ query: VersionQuery) {
        self.query = query
        prefixes = [Bytes(utf8: query.key)]
    }

    var needsGapsNamed: Bool { true }

    mutating func add(_ record: KeyRecord) {
        if record.key == prefixes[0] { add(ObjectVersion(record)) }
    }

    mutating func add(_ version: ObjectVersion) {
        let revision = version.resourceVersion.rawValue
        if let seconds = version.seconds, !hasRecentVersion {
            hasRecentVersion = !isEarly(Int(seconds))
            if !hasRecentVersion { beginPart(at: revision) }
        }

        let parsed = ParsedObject(version.bytes ?? [])
        var listed = ListedVersion(version)
        if let previous {
            let wasCurrent = previous.resourceVersion.rawValue..<revision
            if query.comparedRevisions.contains(where: wasCurrent.contains) { keep(previous) }
            describe(version, parsed, after: previous, in: &listed)
        } else {
            keep(version)
        }

        part.listed.append(listed)
        previous = version
        if version.bytes != nil { lastWrite = (version, parsed) }
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        if let lastWrite { keep(lastWrite.version) }
        if let previous { keep(previous) }

        // The first version was still current at the part's first revision, so it had no change in between.
        let first = min(max(start, revisions.lowerBound), part.listed.first?.revision ?? .max)
        part.revisions = first...revisions.upperBound
        parts.append(part)
        reached = revisions.lowerBound
        beginPart(at: 0)
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool {
        reached > query.oldestRevision && !isEarly(seconds)
    }

    func failure(source: String, advice: String) -> UndeleteError? { spool.failure }

    private func isEarly(_ seconds: Int) -> Bool { isKnown(seconds, toBeBefore: query.sinceSeconds) }

    private mutating func beginPart(at revision: Int64) {
        part = Part()
        previous = nil
        lastWrite = nil
        start = revision
        hasRecentVersion = false
    }

    private mutating func keep(_ version: ObjectVersion) {
        let revision = version.resourceVersion.rawValue
        guard part.kept.last?.revision != revision else { return }

        let record = KeyRecord(
            key: prefixes[0], value: version.bytes.map { Bytes($0) }, revision: revision,
            createRevision: version.createRevision)
        part.kept.append(RecordSpool.Entry(record, in: spool))
    }

    private func describe(
        _ version: ObjectVersion, _ parsed: ParsedObject, after previous: ObjectVersion, in listed: inout ListedVersion
    ) {
        listed.isDescribed = true
        guard version.bytes != nil, query.comparedRevisions.isEmpty else { return }

        let writer = FieldManager.writer(among: parsed.managers, after: lastWrite?.parsed.managers ?? [])
        listed.manager = writer?.name
        listed.seconds = listed.seconds ?? writer?.seconds
        guard query.needsChanges else { return }

        let diff = VersionDiff(resource: query.resource, showsSecrets: query.showsSecrets)
        let hunks = Bytes(utf8: diff.hunks(from: previous.bytes, to: version.bytes))
        let record = KeyRecord(key: prefixes[0], value: hunks, revision: listed.revision, createRevision: 0)
        listed.hunks = RecordSpool.Entry(record, in: spool)
    }
}

extension ObjectVersion {
    init(_ record: KeyRecord) {
        self.init(
            revision: record.revision, createRevision: record.createRevision, bytes: record.value?.array,
            seconds: record.seconds.map { Int64($0) })
    }
}
