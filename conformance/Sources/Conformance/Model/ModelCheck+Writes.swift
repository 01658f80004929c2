/// Builds the model from the writes, and checks the responses to them.
extension ModelCheck {
    private struct Slot: Hashable {
        let revision: Int64
        let key: String
    }

    /// All that is said to have happened to one key at one revision. A correct store has one cause for it.
    private struct Claims {
        var puts: [History.Write] = []
        var deletions: [History.Write] = []
        var deletionEvent: History.Delivery?
    }

    mutating func replayWrites() {
        let unknown = Dictionary(grouping: history.writes.filter(\.isUnknown), by: \.key)
        let ordered = collectClaims(unknown).sorted { ($0.key.revision, $0.key.key) < ($1.key.revision, $1.key.key) }

        for (slot, claims) in ordered where isKnown(slot.key) {
            for put in claims.puts { apply(put, at: slot.revision) }

            let isDeleted = !claims.deletions.isEmpty || claims.deletionEvent != nil
            if isDeleted { replayDeletion(slot, claims, unknown: unknown[slot.key] ?? []) }
        }
    }

    /// Checks a write that the store has refused.
    mutating func checkRefusal(_ write: History.Write) {
        if case .leaseNotFound = write.outcome, write.lease?.mayHaveExpired(at: write.span.end) != true {
            report(.leases, "a lease was gone before its TTL had passed", [write])
        }
        guard case .conflict(let returned) = write.outcome, isKnown(write.key) else { return }

        let states = model.revisions(of: .only(write.key), within: window(of: write.span))
            .map { model.lastChange(of: write.key, at: $0) }
        let conflicting = states.map { $0?.row }.filter { ($0?.revision ?? 0) != write.expected }
        let evidence: [(any Evidence)?] = states.prefix(3).map { $0?.cause } + [write]

        if conflicting.isEmpty {
            report(.conflicts, "a write of \(write.key) failed, although its comparison held", evidence)
        } else if write.expected != 0, !conflicting.contains(returned) {
            report(.conflicts, "a conflict did not return the current row of \(write.key)", evidence)
        }
    }

    private func collectClaims(_ unknown: [String: [History.Write]]) -> [Slot: Claims] {
        var claims: [Slot: Claims] = [:]
        for write in history.writes {
            guard let revision = write.revision else { continue }
            let slot = Slot(revision: revision, key: write.key)
            if write.content == nil {
                claims[slot, default: Claims()].deletions.append(write)
            } else {
                claims[slot, default: Claims()].puts.append(write)
            }
        }

        // A write without a response is recognised by its value. It may take effect only once.
        var recognised: Set<History.Content> = []
        for (event, delivery) in witnessed {
            let slot = Slot(revision: event.revision, key: event.key)
            guard let content = event.content else {
                claims[slot, default: Claims()].deletionEvent = delivery
                continue
            }

            guard let write = unknown[event.key]?.first(where: { $0.content == content }) else { continue }
            if recognised.insert(content).inserted { claims[slot, default: Claims()].puts.append(write) }
        }
        return claims
    }

    private mutating func replayDeletion(_ slot: Slot, _ claims: Claims, unknown: [History.Write]) {
        var surplus = claims.deletions

        if let current = model.lastChange(of: slot.key, at: slot.revision), current.content != nil {
            let fits: (History.Write) -> Bool = { [floor] write in
                let isInTime = floor.revision(before: write.span.start) < slot.revision
                return write.content == nil && write.expected == current.revision && isInTime
            }

            if let index = surplus.firstIndex(where: fits) {
                apply(surplus.remove(at: index), at: slot.revision)
            } else if let write = unknown.first(where: fits) {
                apply(write, at: slot.revision)
            } else if let event = claims.deletionEvent, current.lease?.mayHaveExpired(at: event.time) == true {
                expire(slot, event)
            } else if !surplus.isEmpty {
                apply(surplus.removeFirst(), at: slot.revision)
            } else if let event = claims.deletionEvent {
                report(.leases, "\(slot.key) vanished without a deletion or an expired lease", [current.cause, event])
                expire(slot, event)
            }
        }

        guard let write = surplus.first else { return }
        let earlier = model.lastChange(of: slot.key, at: slot.revision)?.cause
        report(
            .singleDeletion, "a deletion of \(slot.key) succeeded, although the key did not exist", [earlier, write])
    }

    private mutating func expire(_ slot: Slot, _ event: History.Delivery) {
        model.append(.init(key: slot.key, revision: slot.revision, content: nil, lease: nil, cause: event))
    }

    private mutating func apply(_ write: History.Write, at revision: Int64) {
        if let other = model.changes.last, other.revision == revision {
            report(.revisions, "two writes have revision \(revision)", [other.cause, write])
        }
        if let seen = floor.newest(before: write.span.start), seen.revision >= revision {
            report(
                .revisions, "a write got revision \(revision) after \(seen.revision) had been seen",
                [seen.source, write])
        }

        let current = model.lastChange(of: write.key, at: revision)
        if (current?.row?.revision ?? 0) != write.expected {
            let state = current?.row?.description ?? "no key \(write.key)"
            report(
                .compareAndSwap, "a write succeeded against its comparison: the store had \(state)",
                [current?.cause, write])
        }

        model.append(
            .init(key: write.key, revision: revision, content: write.content, lease: write.lease, cause: write))
    }
}
