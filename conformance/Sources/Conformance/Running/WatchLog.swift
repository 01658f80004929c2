import FoundationEssentials
import MartletEtcdAPI

/// Checks the responses of a watch with `prev_kv` one by one against the documented guarantees. Source:
/// https://etcd.io/docs/v3.6/learning/api_guarantees/ (ordered, unique, reliable, atomic, bookmarkable).
struct WatchLog {
    private struct State {
        var value: Data?
        var revision: Int64
    }

    /// The highest revision that may have been compacted. Events up to it may lack their previous pair (rpc.proto).
    private let compacted: Int64
    /// Number of events of each revision.
    private(set) var counts: [Int64: Int] = [:]
    private(set) var changes: [Int64: [RevisionHistory.Change]] = [:]
    private(set) var lastRevision: Int64 = 0
    private(set) var eventCount = 0
    private var keysOfLastRevision: Set<Data> = []
    private var states: [Data: State] = [:]
    /// True if the last response was a fragment, so that the next response may continue its revision.
    private var isFragmentOpen = false

    init(compacted: Int64 = 0) { self.compacted = compacted }

    /// Checks one response, except the `created` one. Throws `CaseFailure` with the violated guarantee.
    mutating func take(_ response: Etcdserverpb_WatchResponse) throws {
        if response.canceled { throw CaseFailure("the watch was cancelled: \(response.cancelReason)") }
        guard let first = response.events.first else {
            // This is a progress response. The caller checks that all events up to its revision have arrived.
            return
        }

        if first.kv.modRevision == lastRevision, !isFragmentOpen {
            throw CaseFailure("revision \(lastRevision) is split over two responses, or repeated")
        }
        isFragmentOpen = response.fragment

        for event in response.events { try take(event) }
        if response.header.revision < lastRevision {
            throw CaseFailure(
                "a response's revision \(response.header.revision) is older than its event \(lastRevision)")
        }
    }

    private mutating func take(_ event: Mvccpb_Event) throws {
        let revision = event.kv.modRevision
        if revision < lastRevision { throw CaseFailure("revision \(revision) came after \(lastRevision)") }
        if revision > lastRevision { keysOfLastRevision = [] }
        guard keysOfLastRevision.insert(event.kv.key).inserted else {
            throw CaseFailure("revision \(revision) has an event of one key twice")
        }

        lastRevision = revision
        eventCount += 1
        counts[revision, default: 0] += 1

        let isPut = event.type == .put
        let key = String(decoding: event.kv.key, as: UTF8.self)
        changes[revision, default: []].append(
            .init(key, isPut ? String(decoding: event.kv.value, as: UTF8.self) : nil))

        try checkPrevious(event, key)
        states[event.kv.key] = State(value: isPut ? event.kv.value : nil, revision: revision)
    }

    private func checkPrevious(_ event: Mvccpb_Event, _ key: String) throws {
        let revision = event.kv.modRevision
        let isCreation = event.type == .put && event.kv.createRevision == revision
        if isCreation, event.hasPrevKv { throw CaseFailure("the creation at \(revision) has a previous pair") }
        if !isCreation, !event.hasPrevKv, revision > compacted {
            throw CaseFailure("the event of \(key) at \(revision) has no previous pair")
        }

        guard event.hasPrevKv, let known = states[event.kv.key] else { return }
        guard event.prevKv.value == known.value, event.prevKv.modRevision == known.revision else {
            throw CaseFailure(
                "the event of \(key) at \(revision) has the pair of \(event.prevKv.modRevision) as its previous one, "
                    + "that of \(known.revision) was")
        }
    }

    /// Checks that the watch delivered all changes of every acknowledged write.
    func checkComplete(_ acknowledged: [Int64: Int]) throws {
        for (revision, count) in acknowledged.sorted(by: { $0.key < $1.key }) {
            guard counts[revision] == count else {
                throw CaseFailure("revision \(revision) changed \(count) keys, the watch had \(counts[revision] ?? 0)")
            }
        }
    }
}
