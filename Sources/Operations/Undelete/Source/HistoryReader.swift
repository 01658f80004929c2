import MartletBackups
import MartletPrimitives
import RemoteStore

/// Gets the history of a source in parts, the newest part first, until it has enough. Parts may overlap, and there may
/// be gaps between them.
protocol HistoryReader {
    /// The prefixes of the keys that the reader needs. No prefix begins with another.
    var prefixes: [Bytes] { get }

    /// True if the source should warn of the gaps between the parts that it reads from backups.
    var needsGapsNamed: Bool { get }

    /// Notes the time of the snapshot from which the next part is read.
    mutating func note(_ revision: Int64, at seconds: Int)

    /// Adds a key of the state at which a part begins, or the next change in that part.
    mutating func add(_ record: KeyRecord)

    /// Ends a part, in which the states of these revisions can be read.
    ///
    /// - Parameter startSeconds: The time of the part's first revision, if it is known.
    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?)

    /// True if the source should continue with the next older part.
    ///
    /// - Parameters:
    ///   - isAdjacent: True if the older part leads to the last one without a gap.
    ///   - seconds: The time at which the last part began.
    func needsOlderPart(isAdjacent: Bool, before seconds: Int) throws -> Bool

    /// The revision whose state is to be read; nil if the parts so far give none.
    func choice() throws -> SourceChoice?

    /// Says why there is no choice; nil if the reader needs none.
    func failure(source: String, advice: String) -> UndeleteError?
}

extension HistoryReader {
    var needsGapsNamed: Bool { false }
    func note(_ revision: Int64, at seconds: Int) {}
    func choice() throws -> SourceChoice? { nil }
}

/// Looks for the latest deletion of a scope, and notes what else was deleted.
struct ScopeReader: HistoryReader {
    let prefixes: [Bytes]
    /// The deletions of all objects; nil if the user has named a moment, or if the scope is outside of Kubernetes'
    /// keys.
    private(set) var log: DeletionLog?
    private var search: DeletionSearch
    private let watched: [Bytes]

    init(_ scope: UndeleteScope, limit: Int64?, live: [Bytes: Int64]) {
        search = DeletionSearch(scope, limit: limit, live: live)
        watched = scope.watchedPrefixes
        log = limit == nil && scope.isInRegistry ? DeletionLog(scope.registry, live: live) : nil
        prefixes = log == nil ? watched : [scope.area]
    }

    mutating func add(_ record: KeyRecord) {
        log?.add(record)
        if watched.contains(where: { record.key.array.starts(with: $0.array) }) { search.add(record) }
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        log?.endPart(revisions)
        search.endPart(revisions, startSeconds: startSeconds)
    }

    /// A run of deletions may go on in an older part, but not across a gap.
    func needsOlderPart(isAdjacent: Bool, before seconds: Int) throws -> Bool {
        try search.choice().map { $0.mayBeginEarlier && isAdjacent } ?? true
    }

    func choice() throws -> SourceChoice? { try search.choice() }

    func failure(source: String, advice: String) -> UndeleteError? { search.failure(source: source, advice: advice) }
}

/// Notes all deletions of objects, back to a time or to the deletion with a number.
struct LogReader: HistoryReader {
    enum Goal {
        /// Nil for the whole source.
        case since(seconds: Int?)
        case number(Int64)
    }

    /// A deletion that began this long before the wanted time is still read whole.
    private static let marginSeconds = 60

    let goal: Goal
    var log: DeletionLog
    var hasKeys = false

    var needsGapsNamed: Bool { true }
    var prefixes: [Bytes] { [Bytes(utf8: log.registry.root)] }

    mutating func add(_ record: KeyRecord) {
        hasKeys = true
        log.add(record)
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) { log.endPart(revisions) }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool {
        switch goal {
        case .since(let since): since.map { !isKnown(seconds, toBeBefore: $0 - Self.marginSeconds) } ?? true
        case .number(let number): log.revision(before: number) == nil
        }
    }

    func choice() -> SourceChoice? {
        guard case .number(let number) = goal else { return nil }
        return log.revision(before: number).map { SourceChoice(revision: $0, reason: .deletion(seconds: nil)) }
    }

    func failure(source: String, advice: String) -> UndeleteError? {
        guard case .number(let number) = goal else { return nil }
        return .failure("\(source) has no state from before deletion \(number). \(advice)")
    }
}

/// Looks for evidence of a kind that the target does not define: its definition, or one of its objects.
struct KindReader: HistoryReader {
    let registry: Registry
    /// The resource that the user's word spells out, if it does.
    let guess: Resource?
    /// Returns the resource of a definition, if that is the wanted one.
    let match: (_ definition: [UInt8]) -> Resource?
    var found: Resource?

    var prefixes: [Bytes] {
        ([registry.definitions] + (guess.map { [registry.root + $0.path + "/"] } ?? [])).map(Bytes.init(utf8:))
    }

    mutating func add(_ record: KeyRecord) {
        guard found == nil, let value = record.value, let location = registry.location(of: record.key) else { return }
        found = location.isDefinition ? match(value.array) : location.resource
    }

    func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {}
    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool { found == nil }
    func failure(source: String, advice: String) -> UndeleteError? { nil }
}
