import Primitives

/// The lease of a key.
struct Attachment {
    var lease: LeaseID
    /// The value of `LessorState.deletionCount` when the key was attached.
    var deletionCount: UInt64
}

/// The keys of a large deletion that are still in the lessor's tables. They count as detached.
struct PendingDeletion {
    /// In ascending order; not empty.
    var keys: [Bytes]
    /// The value of `LessorState.deletionCount` after the deletion. It does not concern later attachments.
    let number: UInt64

    func contains(_ key: Bytes) -> Bool {
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        return low < keys.count && keys[low] == key
    }
}

/// The keys of leases. Removing a key from the tables takes a microsecond, which is five times as long as deleting it
/// from the store. So the keys of a large deletion are removed later, a few at a time.
extension LessorState {
    mutating func attach(key: Bytes, to id: LeaseID) throws(LeaseError) {
        guard leases[id] != nil else { throw .notFound }
        // Deleted keys leave faster than new ones come, which bounds the memory.
        sweep(keysMax: 2)
        let previous = attachments.updateValue(Attachment(lease: id, deletionCount: deletionCount), forKey: key)?.lease
        if previous == id { return }
        if let previous { leases[previous]?.keys.remove(key) }
        leases[id]?.keys.insert(key)
    }

    mutating func detach(key: Bytes) {
        guard let id = attachments.removeValue(forKey: key)?.lease else { return }
        leases[id]?.keys.remove(key)
    }

    mutating func detach(ascending keys: [Bytes]) {
        if keys.count <= configuration.detachedKeysMax {
            for key in keys { detach(key: key) }
        } else {
            deletionCount += 1
            deletions.append(PendingDeletion(keys: keys, number: deletionCount))
        }
    }

    mutating func sweep(keysMax: Int) {
        for _ in 0..<keysMax {
            guard let number = deletions.first?.number else { return }
            let key = deletions[0].keys.removeLast()
            if deletions[0].keys.isEmpty { deletions.removeFirst() }
            if let attachment = attachments[key], attachment.deletionCount < number { detach(key: key) }
        }
    }

    func lease(of key: Bytes) -> LeaseID {
        guard let attachment = attachments[key] else { return .none }
        let isDeleted = deletions.contains { attachment.deletionCount < $0.number && $0.contains(key) }
        return isDeleted ? .none : attachment.lease
    }

    func keys(of id: LeaseID) -> Set<Bytes> {
        let keys = leases[id]?.keys ?? []
        return deletions.isEmpty ? keys : keys.filter { lease(of: $0) == id }
    }
}
