import Client
package import Primitives
import Transport

/// Carries out the transactions of a plan, and finds out what has become of the keys.
package struct UndeleteWrites {
    package private(set) var written: [(key: Bytes, revision: Int64)] = []
    /// The keys that others created between the plan and the write, and those that cannot come back without them.
    package private(set) var dropped: [Bytes] = []
    /// The written keys that are gone again, terminating, or replaced by new objects.
    package private(set) var removed: [Bytes] = []

    mutating func carryOut(_ transactions: [[StoredObject]], on target: UndeleteTarget) async throws(UndeleteError) {
        let total = transactions.reduce(0) { $0 + $1.count }
        for transaction in transactions {
            target.progress.update("writing", done: written.count + dropped.count, total: total, unit: "keys")
            do { try await write(transaction, on: target) } catch {
                throw .failure(
                    "\(error). \(written.count) of \(counted(total, "key")) are known to be written, and the same "
                        + "command writes the rest. "
                        + (UndeleteTarget.limitAdvice(for: error) ?? "Run it when the store accepts writes"))
            }
        }
    }

    /// Reads the written keys again, after the controllers have had some time to act on them.
    mutating func review(on target: UndeleteTarget, after pause: GoDuration) async throws {
        try await target.waitForControllers(pause)
        let live = try await target.read(written.map(\.key))
        removed = written.filter { key, revision in
            live[key].map { $0.isTerminating || $0.createRevision != revision } ?? true
        }.map(\.key)
    }

    private mutating func write(_ transaction: [StoredObject], on target: UndeleteTarget) async throws(ClientError) {
        var rest = transaction
        while !rest.isEmpty {
            switch try await target.write(rest, ifRevision: 0) {
            case .written(let revision):
                written += rest.map { ($0.key, revision) }
                return
            case .refused(let created):
                let remainder = UndeletePlan.remainder(of: rest, besides: created, in: target.registry)
                guard remainder.count < rest.count else {
                    throw ClientError(.unknown, "the store refused a transaction although its keys do not exist")
                }
                let kept = Set(remainder.map(\.key))
                dropped += rest.map(\.key).filter { !kept.contains($0) }
                rest = remainder
            }
        }
    }
}
