import MartletMVCC
import MartletMemberCore
import MartletPrimitives

/// Runs `StoreTurn` and the maintenance of the store, as `BackendThread` and `MaintenanceThread` do in production.
extension MemberDriver {
    var hasStoreWork: Bool {
        let numbers = core.store.numbers()
        return numbers.persistedIndex < numbers.persistableIndex || numbers.pendingDeletions > 0
            || core.backendWriter.hasUnfinished || persister.isFull || wantsSpace
    }

    /// The time that the backend thread would sleep, nanoseconds.
    var storePatience: UInt64 { UInt64(persister.patienceMilliseconds(now: now)) * 1_000_000 }

    /// True if everything is persisted, compacted history is removed, and no call waits for disk space.
    var isStoreSettled: Bool {
        let numbers = core.store.numbers()
        return !hasStoreWork && numbers.isSwept && numbers.persistedIndex == numbers.appliedIndex
    }

    /// One turn of the backend thread: a commit if one is due, and a part of returning disk space.
    func storeTurn() throws(StoreError) {
        let pretendsFull = bug == .keepDiskFull && persister.isFull
        let view = StoreView(freeBytes: pretendsFull ? 0 : storeFreeBytes, isLogFull: isLogFull)
        if let commit = persister.nextCommit(view, now: now) { try persist(commit) }

        if wantsSpace, !isReturningSpace, persister.takesCallers {
            isReturningSpace = true
            persister.startReturningSpace(now: now)
        }

        if var pass = persister.nextSlice(view, now: now) {
            do throws(StoreError) { try core.backendWriter.releaseSpace(&pass) } catch {
                guard error == .noSpace else { throw error }
                return persister.sliceFoundNoRoom()
            }
            if persister.finishedSlice(pass, view, from: now, to: now) != nil, isReturningSpace {
                wantsSpace = false
                isReturningSpace = false
            }
        }

        persister.notes.removeAll()
    }

    private func persist(_ commit: StoreCommit) throws(StoreError) {
        let end = now + commitNanoseconds()
        do throws(StoreError) {
            let index = try core.backendWriter.persist(bytesMax: commit.bytesMax)
            persister.committed(commit, from: now, to: end, foundRoom: true)
            if let index { replicaInbox.append(.persisted(through: index)) }
            output.storedIndex = index ?? output.storedIndex
        } catch {
            guard error == .noSpace else { throw error }
            persister.committed(commit, from: now, to: end, foundRoom: false)
        }
    }

    /// Empties the inboxes of the log and the state machine, and commits the store, as `OwnerThreads.stop` does. The
    /// replica has no further turn.
    package func finish() throws(MemberStop) {
        try take(.log, itemsMax: .max)
        appender.release(core.store)
        if bug == .storeAllAtStop { core.store.limitPersistence(through: LogIndex(.max)) }
        try take(.apply, itemsMax: .max)

        persister.hasten()
        let view = StoreView(freeBytes: storeFreeBytes, isLogFull: isLogFull)
        while let commit = persister.nextCommit(view, now: now) {
            do throws(StoreError) { try persist(commit) } catch { throw .store(error) }
        }
    }

    /// Hashes compactions, or checks some stored records.
    func maintenanceTurn() throws(StoreError) {
        let reader = try core.store.makeReader()
        if mustHashCompactions {
            mustHashCompactions = false
            try reader.hashCompactions()
            applyInbox.append(.compactionsHashed)
        } else if scrubbing.isDue(now: now) {
            let cursor = try reader.scrub(after: scrubbing.cursor, maxRecords: 64)
            scrubbing.stepped(to: cursor, from: now, to: now)
        }
    }
}
