import FoundationEssentials
import MartletClient
import MartletEtcdAPI

/// Runs a plan. Every write is a compare-and-swap on the version that the plan has read.
extension ApplyPlan {
    /// The maximum number of attempts to write an object that other clients change concurrently.
    static let attemptsMax = 10
    static let contention = "gave up: every attempt conflicted with another write"

    /// Writes the steps one after the other, and stops at the first error. So nothing is pruned after a failed write.
    mutating func write(report: (ApplyEvent) -> Void) async throws {
        var occupancy: Occupancy?
        for step in steps {
            if step.change.action == .pruned, step.change.isOfContainer {
                // Since the plan was computed, objects may have been created, or may have lost their label and escaped
                // pruning.
                if occupancy == nil { occupancy = try await self.occupancy() }
                if occupancy?.spares(step) == true {
                    report(.warning(Self.notPrunedWarning(for: step)))
                    continue
                }
            }

            do {
                if let change = try await write(step) { report(.change(change)) }
            } catch let error as ObjectStoreError where error.code == .forbidden {
                // A user may apply a definition without the right to write its objects.
                guard step.index == nil, let source = step.change.previousKey else { throw error }
                report(.warning(Self.forbiddenMove(from: source, to: step.change.key)))
            }
        }
    }

    /// Writes all steps in one transaction. Returns false if any of their objects has changed since the plan.
    func writeAtomically() async throws -> Bool {
        if changesNothing { return true }

        do throws(ClientError) { return try await store.storage.client.txn(Self.request(for: steps)).succeeded } catch {
            guard error.hasTooManyOperations || error.isTooLarge else { throw ObjectStoreError(error) }
            throw doesNotFit(error.message)
        }
    }

    var changesNothing: Bool { steps.allSatisfy { $0.change.action == .unchanged } }

    func doesNotFit(_ reason: String) -> ManifestError {
        let limit = reason.contains("too many operations") ? "--max-txn-ops" : "--max-request-bytes"
        return .refused(
            "\(options.names.atomic): \(steps.count) objects do not fit into one transaction: \(reason). "
                + "Apply fewer objects, or raise the server's \(limit)")
    }

    /// The transaction for these steps. For one write or deletion it has the form that the API server sends.
    static func request(for steps: [Step]) -> Etcdserverpb_TxnRequest {
        var request = Etcdserverpb_TxnRequest()
        func expect(_ key: String, _ revision: Int64) {
            var compare = Etcdserverpb_Compare()
            compare.key = Data(key.utf8)
            compare.target = .mod
            compare.modRevision = revision
            request.compare.append(compare)
        }

        for step in steps {
            let change = step.change
            expect(change.previousKey ?? change.key, step.live?.modRevision ?? 0)
            if change.action == .moved { expect(change.key, 0) }

            if let value = step.value {
                var put = Etcdserverpb_RequestOp()
                put.requestPut.key = Data(change.key.utf8)
                put.requestPut.value = Data(value)
                request.success.append(put)
            }

            if let key = change.action == .pruned ? change.key : change.previousKey {
                var deletion = Etcdserverpb_RequestOp()
                deletion.requestDeleteRange.key = Data(key.utf8)
                request.success.append(deletion)
            }
        }

        guard let only = steps.first, request.compare.count == 1, let operation = request.success.first else {
            return request
        }
        return StorageClient.request(operation, only.change.key, expected: only.live?.modRevision ?? 0)
    }

    /// Returns the change that was made; nil if another client has made it unnecessary.
    private mutating func write(_ first: Step) async throws -> ObjectChange? {
        var step = first
        for _ in 0..<Self.attemptsMax {
            if step.change.action == .unchanged { return step.change }
            do throws(ClientError) {
                if try await store.storage.client.txn(Self.request(for: [step])).succeeded { return step.change }
            } catch {
                throw ObjectStoreError(error, key: step.change.key)
            }

            let next = try await replan(step)
            guard refusals.isEmpty else { throw ManifestError(.refused, refusals) }
            guard let next else { return nil }
            step = next
        }

        throw ManifestError.refused("\(first.change.title): \(Self.contention)")
    }

    /// Plans one object again after another client has changed it.
    private mutating func replan(_ old: Step) async throws(ObjectStoreError) -> Step? {
        let change = old.change
        var live = try await store.storage.get(change.key).record

        if change.action == .pruned {
            guard let next = live.flatMap(deletion(of:)) else { return nil }
            if let objection = objection(to: next) { refusals.append(objection) }
            return next
        }

        if let previousKey = change.previousKey, let source = try await store.storage.get(previousKey).record {
            guard live == nil else {
                refuseMove(of: source, to: change.key, rival: change.key)
                return nil
            }
            if old.index == nil { return Self.move(source, change) }
            live = source
        }

        guard let index = old.index else { return nil }
        return step(index, change.resource, change.key, live)
    }
}
