/// Checks the history of a whole store. The revisions in the responses are the server's order of events. This order
/// must agree with real time and with the values.
package struct RevisionHistory: Sendable {
    package enum Kind: Sendable {
        /// The operation changed the store and got this revision.
        case write(revision: Int64, changes: [Change])
        /// The operation read a key at this revision of the store. `modRevision` is 0 if the key did not exist.
        case read(revision: Int64, key: String, value: String?, modRevision: Int64)
    }

    /// The new value of a key; nil after a deletion.
    package struct Change: Sendable, Hashable {
        package var key: String
        package var value: String?

        package init(_ key: String, _ value: String?) {
            self.key = key
            self.value = value
        }
    }

    package struct Operation: Sendable {
        package var kind: Kind
        /// The times of the request and of the response, nanoseconds of one clock.
        package var start: UInt64
        package var end: UInt64

        package init(_ kind: Kind, start: UInt64, end: UInt64) {
            self.kind = kind
            self.start = start
            self.end = end
        }

        var revision: Int64 {
            switch kind {
            case .write(let revision, _), .read(let revision, _, _, _): revision
            }
        }
    }

    private var operations: [Operation]
    /// All events of a watch on the whole store, by revision. They include writes without a response.
    private let log: [Int64: [Change]]

    package init(_ operations: [Operation], log: [Int64: [Change]]) {
        self.operations = operations
        self.log = log
    }

    /// Describes the first violation; nil if the history is linearizable in the order of its revisions.
    package func violation() -> String? {
        realTimeViolation() ?? contentViolation()
    }

    /// An operation that started after another one had ended must not have an older revision.
    private func realTimeViolation() -> String? {
        let floor = RevisionFloor(operations.map { (time: $0.end, revision: $0.revision, source: ()) })

        for operation in operations.sorted(by: { $0.start < $1.start }) {
            let newest = floor.revision(before: operation.start)
            if operation.revision < newest {
                return
                    "an operation answered with revision \(operation.revision) began after one with \(newest) had ended"
            }
            if case .write(let revision, _) = operation.kind, revision == newest {
                return "two writes one after the other have revisions \(newest) and \(revision)"
            }
        }
        return nil
    }

    /// Checks that each write matches the watch's events, and that each read matches the state at its revision.
    private func contentViolation() -> String? {
        for operation in operations {
            guard case .write(let revision, let changes) = operation.kind else { continue }
            guard let logged = log[revision] else { return "the write of revision \(revision) has no event" }
            guard Set(logged) == Set(changes) else {
                return "revision \(revision): written \(changes), the watch saw \(logged)"
            }
        }

        var states: [String: [(revision: Int64, value: String?)]] = [:]
        for (revision, changes) in log.sorted(by: { $0.key < $1.key }) {
            for change in changes { states[change.key, default: []].append((revision, change.value)) }
        }

        for operation in operations {
            guard case .read(let revision, let key, let value, let modRevision) = operation.kind else { continue }
            let last = states[key]?.last { $0.revision <= revision }
            guard last?.value == value, value == nil || last?.revision == modRevision else {
                return "at revision \(revision) \(key) was read as \(value ?? "nothing") of \(modRevision), "
                    + "it was \(last?.value ?? "nothing") of \(last?.revision ?? 0)"
            }
        }
        return nil
    }
}
