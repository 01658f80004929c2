import MartletBackups
import MartletClient
package import MartletPrimitives
import MartletTransport
import RemoteStore

/// Runs the transactions of a plan, and finds out what has become of the keys.
package struct UndeleteWrites {
    /// The garbage collector sends about 20 requests a second, and one for each owner that it has not seen yet.
    private static let nanosecondsPerOwner: Int64 = 50_000_000
    /// Controllers write the status of an object meanwhile, so changing it may take several attempts.
    static let attemptsMax = 20

    package private(set) var written: [(key: Bytes, revision: Int64)] = []
    /// The keys that others created between the plan and the write, and those that cannot come back without them.
    package private(set) var dropped: [Bytes] = []
    /// The claims and volumes whose deletion was called off.
    package private(set) var saved: [Bytes] = []
    /// The objects that have got their owner references back in a write of their own.
    package private(set) var attached: [Bytes] = []
    /// The objects that still lack their owner references.
    private(set) var unattached: [Bytes] = []
    /// The written keys that are gone again, terminating, or replaced by new objects.
    private(set) var removals: [(key: Bytes, cause: RemovalCause)] = []

    package var removed: [Bytes] { removals.map(\.key) }
    /// The removed keys that controllers deleted in their ordinary work.
    package var tidied: [Bytes] { removals.filter { $0.cause == .ordinary }.map(\.key) }
    /// The removed keys that should have stayed.
    package var lost: [Bytes] { removals.filter { $0.cause != .ordinary }.map(\.key) }

    /// Calls the deletions off. Throws at the first that has gone on since the plan, because the rest of the plan
    /// relies on that object.
    mutating func execute(_ cancellations: CancelledDeletions, on target: UndeleteTarget) async throws {
        for object in cancellations.objects {
            guard let revived = object.edited(.endTermination),
                case .written = try await target.write([revived], ifRevision: object.revision)
            else {
                throw UndeleteError.failure(
                    "\(target.registry.title(of: object.key)) has changed or is gone since the plan. Repeat the "
                        + "command at once")
            }
            saved.append(object.key)
        }
    }

    /// - Parameter revision: A revision at which the plan's addresses were not in use.
    mutating func execute(
        _ transactions: [[StoredObject]], on target: UndeleteTarget, plannedAt revision: Int64
    ) async throws(UndeleteError) {
        let total = transactions.reduce(0) { $0 + $1.count }
        var inUse = AddressBook()
        var checked: [Bytes: Int64] = [:]

        for transaction in transactions {
            target.progress.update("writing", done: written.count + dropped.count, total: total, unit: "keys")
            do throws(ClientError) {
                // Other Services and Nodes may have taken addresses since the plan was computed.
                for prefix in AddressBook.prefixes(for: transaction, in: target.registry) {
                    let changed = try await target.objects(
                        withPrefix: prefix, changedAfter: checked[prefix] ?? revision)
                    for object in changed.objects { inUse.add(object) }
                    checked[prefix] = changed.revision
                }

                let taken = Set(transaction.filter { inUse.conflict(with: $0) != nil }.map(\.key))
                let free = UndeletePlan.remainder(of: transaction, without: taken, in: target.registry)
                try await write(keeping(free, of: transaction), on: target)
            } catch {
                throw .failure(
                    "\(error). \(written.count) of \(counted(total, "key")) are known to be written, and the same "
                        + "command writes the rest. "
                        + (UndeleteTarget.limitAdvice(for: error) ?? "Run it when the store accepts writes"))
            }
        }
    }

    /// Restores the owner references of the objects that were written without them, once the garbage collector has had
    /// time to see all objects. An object whose owners are gone again gets no references, because they would cause its
    /// deletion.
    mutating func attachOwners(of plan: UndeletePlan, on target: UndeleteTarget, after pause: GoDuration) async throws {
        guard !plan.awaitingOwners.isEmpty else { return }

        let backlog = Int64(plan.returningOwners.count) * Self.nanosecondsPerOwner
        let least = max(pause.nanoseconds, GoDuration.seconds(2).nanoseconds)
        try await target.waitForControllers(GoDuration(nanoseconds: max(least, backlog)))

        for index in plan.awaitingOwners {
            let owners = plan.selection.parents[index].map { plan.selection.objects[$0] }
            try await attach(plan.selection.objects[index], to: owners, on: target)
        }
    }

    /// Reads the written keys again, after the controllers have had some time to act on them.
    mutating func review(_ plan: UndeletePlan, on target: UndeleteTarget, after pause: GoDuration) async throws {
        try await target.waitForControllers(pause)
        let now = try await target.read(plan.selection.relatedKeys)
        removals = written.filter { key, revision in
            now[key].map { $0.isTerminating || $0.createRevision != revision } ?? true
        }.map { ($0.key, plan.causeOfRemoval(of: $0.key, now: now)) }

        for key in saved {
            let stays = now[key]?.isTerminating == false && now[key]?.relations?.uid == plan.live[key]?.relations?.uid
            if !stays { removals.append((key, .request)) }
        }
    }

    private mutating func attach(_ old: StoredObject, to owners: [StoredObject], on target: UndeleteTarget) async throws
    {
        for _ in 0..<Self.attemptsMax {
            let now = try await target.read([old.key] + owners.map(\.key))
            // Nothing is left to do if the object is gone again, or if its owner's controller has already adopted it.
            guard let current = now[old.key], current.continues(old), current.relations?.ownerUIDs.isEmpty ?? true
            else { return }

            guard owners.contains(where: { now[$0.key]?.continues($0) == true }), let value = old.value,
                let changed = current.edited(.takeOwners(from: value.array))
            else { break }
            if case .written = try await target.write([changed], ifRevision: current.revision) {
                return attached.append(old.key)
            }
        }

        unattached.append(old.key)
    }

    /// Creates the keys of a transaction. If other clients have created some of them, tries again with the rest.
    private mutating func write(_ transaction: [StoredObject], on target: UndeleteTarget) async throws(ClientError) {
        // The API server deletes an IPAddress that it sees before its Service, unless it is younger than a minute.
        let seconds = UTCTime.now
        var rest = transaction.map { object in
            guard object.relations?.service != nil else { return object }
            return object.edited(.renewCreation(seconds: seconds, text: UTCTime.text(seconds))) ?? object
        }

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
                rest = keeping(remainder, of: rest)
            }
        }
    }

    /// Notes the other objects of the transaction as dropped, and returns the remainder.
    private mutating func keeping(_ remainder: [StoredObject], of transaction: [StoredObject]) -> [StoredObject] {
        let kept = Set(remainder.map(\.key))
        dropped += transaction.map(\.key).filter { !kept.contains($0) }
        return remainder
    }
}
