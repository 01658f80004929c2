import MartletMVCC
import MartletPrimitives

/// The lease of a key.
struct Attachment {
    var lease: LeaseID
    /// The value of `LessorState.deletionCount` when the key was attached.
    var deletionCount: UInt64
}

/// The keys of a large deletion that are still in the lessor's tables. They count as detached.
struct PendingDeletion {
    /// The keys that are not swept yet, in ascending order. The list is never empty.
    var keys: DeletedKeys
    /// The value of `LessorState.deletionCount` after the deletion. Keys attached later are not affected.
    let number: UInt64
    /// The key set of the lease, if the deletion revokes one. The sweep empties it, because freeing it at once is slow.
    var revoked: Set<Bytes>?
}

/// The keys of leases. Removing a key from the tables takes a microsecond, which is five times as long as deleting it
/// from the store. So the keys of a large deletion are removed later, a few at a time.
extension LessorState {
    mutating func attach(key: Bytes, to id: LeaseID) throws(LeaseError) {
        guard leases[id] != nil else { throw .notFound }

        // Sweep two deleted keys for each new key, which bounds the memory.
        sweep(keysMax: 2)

        let previous = attachments.updateValue(Attachment(lease: id, deletionCount: deletionCount), forKey: key)?.lease
        // A pending deletion may have left an attachment to a revoked lease with the same ID.
        if previous == id, deletions.isEmpty { return }
        if let previous, previous != id { leases[previous]?.keys.remove(key) }
        leases[id]?.keys.insert(key)
    }

    mutating func detach(key: Bytes) {
        guard let id = attachments.removeValue(forKey: key)?.lease else { return }
        leases[id]?.keys.remove(key)
    }

    mutating func detach(ascending keys: DeletedKeys, revoked: Set<Bytes>?) {
        if keys.count <= configuration.detachedKeysMax {
            for key in keys { detach(key: key) }
        } else {
            deletionCount += 1
            deletions.append(PendingDeletion(keys: keys, number: deletionCount, revoked: revoked))
        }
    }

    mutating func sweep(keysMax: Int) {
        for _ in 0..<keysMax {
            guard let number = deletions.first?.number else { return }
            let key = deletions[0].keys.removeLast()
            deletions[0].revoked?.remove(key)
            if deletions[0].keys.isEmpty { deletions.removeFirst() }

            // A key that was attached again after the deletion keeps its new lease.
            if let attachment = attachments[key], attachment.deletionCount < number {
                detach(key: key)
            }
        }
    }

    func lease(of key: Bytes) -> LeaseID {
        guard let attachment = attachments[key] else { return .none }
        let isDeleted = deletions.contains { attachment.deletionCount < $0.number && $0.keys.contains(key) }
        return isDeleted ? .none : attachment.lease
    }

    /// The keys of a lease.
    func keys(of id: LeaseID) -> Set<Bytes> {
        var keys = leases[id]?.keys ?? []
        for deletion in deletions where deletion.revoked == nil {
            for key in keys where deletion.keys.contains(key) && lease(of: key) != id {
                keys.remove(key)
            }
        }
        return keys
    }
}
