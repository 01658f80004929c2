import MartletAuth
package import MartletPrimitives
import MartletStateMachine

/// A guarantee that the cluster violated, found by a checker. It ends the run.
package struct Violation: Error, CustomStringConvertible, Sendable {
    /// The checker's name.
    package let checker: String
    package let message: String

    package init(_ checker: String, _ message: String) {
        self.checker = checker
        self.message = message
    }

    package var description: String { "\(checker): \(message)" }
}

/// Checks state machine safety: all members apply the same entries in the same order. Each proposal is applied at most
/// once, and never after it was refused. Every response equals the model's response. The other checkers use the
/// resulting sequence of entries. Source: the Raft paper, figure 3.
package final class CommittedHistory {
    package struct Item {
        package let term: Term
        package let payload: Bytes
        package let kind: EntryKind
        /// The right response to the entry's request.
        package let answer: Response
        /// The store's revision after the entry.
        package let revision: Int64
        /// The term of the member that applied the entry first. It is at least the term in which the entry was
        /// committed.
        package let seenTerm: Term
        package let compactRevision: Int64
        /// The users and roles after the entry.
        let access: AccessModel
    }

    private struct Proposed {
        var payload: Bytes
        var request: Request
        var caller: Caller
        var index: LogIndex?
        var isRefused = false
    }

    /// The index at which the initial members start. All entries come after it.
    package let foundation: LogIndex
    package private(set) var model: KeyValueModel
    private(set) var access = AccessModel()
    private var items: [Item] = []
    private var proposed: [UInt64: Proposed] = [:]

    package init(foundation: LogIndex = LogIndex(1), ttlSecondsMin: Int64 = 2) {
        self.foundation = foundation
        model = KeyValueModel(ttlSecondsMin: ttlSecondsMin)
    }

    /// The last entry that any member has applied.
    package var lastIndex: LogIndex { foundation.advanced(by: items.count) }

    package subscript(index: LogIndex) -> Item? {
        guard index > foundation, index <= lastIndex else { return nil }
        return items[Int(index.rawValue - foundation.rawValue) - 1]
    }

    /// The revision of a store that has applied the entries up to `index`.
    package func revision(at index: LogIndex) -> Int64 { self[index]?.revision ?? 1 }

    package func compactRevision(at index: LogIndex) -> Int64 { self[index]?.compactRevision ?? -1 }

    /// The index at which a request took effect; nil if it has not taken effect yet.
    package func index(ofRequest id: UInt64) -> LogIndex? { proposed[id]?.index }

    package func request(_ id: UInt64) -> Request? { proposed[id]?.request }

    /// Records a request that needs no permission, before a member receives it.
    package func propose(_ id: UInt64, _ request: Request, payload: Bytes) {
        propose(id, request, payload: payload, by: .cluster)
    }

    func propose(_ id: UInt64, _ request: Request, payload: Bytes, by caller: Caller) {
        proposed[id] = Proposed(payload: payload, request: request, caller: caller)
    }

    /// Records that a member has refused a request, which is then not in the log and never will be.
    package func refuse(_ id: UInt64) throws(Violation) {
        guard proposed[id] != nil else { return }
        proposed[id]?.isRefused = true
        if let index = proposed[id]?.index { throw violation("request \(id) was applied at \(index) and then refused") }
    }

    func isRefused(_ id: UInt64) -> Bool { proposed[id]?.isRefused == true }

    /// Checks an entry that a member has applied. Returns true if no other member applied it before.
    ///
    /// - Parameters:
    ///   - id: the request's identity as the state machine decoded it; 0 for none.
    ///   - checksResponse: false for a member whose state is known to be wrong, or that withholds the response.
    ///   - answer: returns the member's response to the request.
    package func apply(
        _ entry: Entry, id: UInt64, seenTerm: Term, checksResponse: Bool = true, answer: (Request) -> Response?
    ) throws(Violation) -> Bool {
        let isNew = entry.index == lastIndex.advanced(by: 1)
        if isNew { try append(entry, id: id, seenTerm: seenTerm) }

        guard let item = self[entry.index] else {
            throw violation("entry \(entry.index.rawValue) is applied after \(lastIndex.rawValue)")
        }
        guard item.term == entry.term, item.payload == entry.payload, item.kind == entry.kind else {
            throw violation(
                "entry \(entry.index.rawValue) of term \(entry.term.rawValue) is applied where another member has "
                    + "applied one of term \(item.term.rawValue)")
        }

        guard checksResponse, let request = proposed[id]?.request, entry.kind == .normal, !entry.payload.isEmpty else {
            return isNew
        }
        guard let given = answer(request) else {
            throw violation("the response to request \(id) does not fit \(request)")
        }
        try AuthorizationChecker.check(given, expected: item.answer, to: request, at: entry.index)
        if given != item.answer {
            throw violation(
                "entry \(entry.index.rawValue), \(request), returned \(given) instead of \(item.answer)")
        }

        return isNew
    }

    /// Updates the model after the newest entry has removed a member.
    package func removed(_ member: MemberID) { model.forget(member) }

    private func append(_ entry: Entry, id: UInt64, seenTerm: Term) throws(Violation) {
        var response = Response(.done, revision: 0)
        let isRequest = entry.kind == .normal && !entry.payload.isEmpty && LogRecord(entry) == nil
        if isRequest {
            guard let known = proposed[id], known.payload == entry.payload else {
                throw violation("entry \(entry.index.rawValue) was never proposed: request \(id), \(entry.payload)")
            }
            if let first = known.index {
                throw violation("request \(id) is applied twice, at \(first.rawValue) and \(entry.index.rawValue)")
            }
            if known.isRefused {
                throw violation("request \(id) was refused, but is applied at \(entry.index.rawValue)")
            }

            proposed[id]?.index = entry.index
            var refusal = access.refusal(of: known.request, by: known.caller, keys: model)
            if refusal == nil, case .access(let change) = known.request { refusal = access.apply(change) }
            response = refusal.map { Response(.refused(.auth($0)), revision: 0) } ?? model.apply(known.request)
        }

        items.append(
            Item(
                term: entry.term, payload: entry.payload, kind: entry.kind, answer: response, revision: model.revision,
                seenTerm: seenTerm, compactRevision: model.compactRevision, access: access))
    }

    private func violation(_ message: String) -> Violation { Violation("state machine", message) }
}
