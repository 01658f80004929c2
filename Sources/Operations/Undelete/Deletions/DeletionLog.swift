import MartletBackups
import MartletPrimitives
import RemoteStore

/// Collects the deletions of all objects in a history. It has no I/O and keeps no values. Like a `HistoryReader`, it
/// receives the history in parts, the newest part first.
///
/// It forgets routine deletions as it goes, because a busy controller makes millions of them.
struct DeletionLog {
    /// Routine deletions are forgotten in batches of at least this many.
    private static let batchMin = 2048
    /// Controllers create objects of these resources without an owner reference.
    private static let madeByControllers: Set<String> = ["endpoints", "pods", "persistentvolumes"]

    let registry: Registry
    /// The create revisions of the keys that exist now. Without a target, the end of the newest part supplies them.
    private(set) var live: [Bytes: Int64]?
    private(set) var timeline = Timeline()
    /// The moments at which each unreadable Helm release record changed.
    private(set) var opaqueRecordChanges: [ObjectLifetime.ID: [Moment]] = [:]
    /// The revisions at which Helm created hooks that run before it uninstalls.
    private(set) var uninstallHooks: [Int64] = []
    /// The Helm release records for which a newer version of the same release was seen.
    private(set) var supersededRecords: Set<ObjectLifetime.ID> = []

    private var ended: [ObjectLifetime.ID: ObjectLifetime] = [:]
    /// Deletions that were called off while the key stayed, as when Helm's record is reverted.
    private var calledOff: [ObjectLifetime] = []
    private var parts: [ClosedRange<Int64>] = []
    /// The create revisions of the keys at the start of the next newer part. For the newest part, the target's keys are
    /// used.
    private var newer: [Bytes: Int64]

    // These properties describe the part that is being read. `endPart` resets them.
    private var open: [Bytes: ObjectLifetime] = [:]
    /// The keys at the start of the part, and those whose creation is in the timeline.
    private var firstCreated: [Bytes: Int64] = [:]
    /// The revision at which the current batch of deletions began, and its size.
    private var batch: (start: Int64, count: Int) = (0, 0)
    private var newestRecords: [String: (version: Int, id: ObjectLifetime.ID)] = [:]

    /// - Parameter live: The create revisions of the target's keys. They show the deletions after the source's end.
    init(_ registry: Registry, live: [Bytes: Int64]?) {
        self.registry = registry
        self.live = live
        newer = live ?? [:]
    }

    /// The objects whose deletion has begun, in the order in which it began.
    var endings: [ObjectLifetime] {
        (Array(ended.values) + calledOff).sorted { ($0.start.revision, $0.id.key) < ($1.start.revision, $1.id.key) }
    }

    /// The newest revision before this one whose state can be read.
    func revision(before revision: Int64) -> Int64? {
        parts.filter { $0.lowerBound < revision }.map { min($0.upperBound, revision - 1) }.max()
    }

    /// Adds a key of the state at which a part begins, or the next change in that part.
    ///
    /// - Parameter parsed: The record's object, if the caller has it.
    mutating func add(_ record: KeyRecord, as parsed: StoredObject? = nil) {
        guard let location = parsed?.location ?? registry.location(of: record.key), location.builtInName != "events"
        else { return }
        if location.builtInName == "leases" { return timeline.addLease(record) }

        var now = Moment(revision: record.revision, seconds: record.seconds)
        guard record.value != nil else {
            guard var lifetime = open.removeValue(forKey: record.key) else { return }
            lifetime.began = lifetime.began ?? now
            lifetime.finished = lifetime.finished ?? now
            if let release = ReleaseRecord(location)?.release, newestRecords[release]?.id == lifetime.id {
                newestRecords[release] = nil
            }
            close(lifetime)
            return countDeletion(at: record.revision)
        }

        let isNew = firstCreated[record.key] == nil
        if isNew, !record.isChange { firstCreated[record.key] = record.createRevision }
        let object = parsed ?? StoredObject(record, in: registry)
        let known = open.removeValue(forKey: record.key)
        guard object.transience == nil else { return }

        var lifetime = known ?? ObjectLifetime(.init(key: record.key, createRevision: record.createRevision))
        lifetime.update(object, at: location)
        if record.isChange, record.revision == record.createRevision { lifetime.isCreationSeen = true }
        if object.isTerminating || object.isUninstalled {
            now.stamp = object.relations?.deletionSeconds
            lifetime.began = lifetime.began ?? now
            if object.relations?.helmStatus == "uninstalled" { lifetime.finished = lifetime.finished ?? now }
        } else {
            if lifetime.began != nil {
                lifetime.finished = lifetime.finished ?? now
                calledOff.append(lifetime)
                lifetime.began = nil
                lifetime.finished = nil
            }
            lifetime.lastChange = record.revision
        }

        open[record.key] = lifetime
        if let release = ReleaseRecord(location) { note(release, lifetime, at: now) }
        if record.revision == record.createRevision { noteCreation(of: object, lifetime, isNew: isNew) }
    }

    /// Ends the part that covers these revisions, and infers the deletions in the gap after it.
    mutating func endPart(_ revisions: ClosedRange<Int64>) {
        if live == nil {
            newer = open.mapValues(\.id.createRevision)
            live = newer
        }

        let unseen = Moment(revision: revisions.upperBound + 1)
        let gapEnd = parts.last?.lowerBound ?? .max
        for var lifetime in open.values {
            // If a key is missing or terminating at the start of the newer part, its deletion began before that part.
            let isGone = newer[lifetime.id.key] != lifetime.id.createRevision
            let isTerminating = ended[lifetime.id].map { $0.start.revision <= gapEnd } ?? false
            if revisions.upperBound < gapEnd, isGone || isTerminating {
                lifetime.isSeen = lifetime.began != nil
                lifetime.began = lifetime.began ?? unseen
                if isGone { lifetime.finished = lifetime.finished ?? unseen }
            }

            if lifetime.began != nil { close(lifetime) }
        }

        parts.append(revisions)
        timeline.endPart()
        newer = firstCreated
        open = [:]
        firstCreated = [:]
        newestRecords = [:]
        batch = (0, 0)
        forgetRoutine(before: .max)
    }

    /// When a batch is full, forgets the routine of the batches before it. The causes of its own deletions may still
    /// follow. A batch grows with the log, so that the total time stays linear.
    private mutating func countDeletion(at revision: Int64) {
        batch.count += 1
        guard batch.count >= max(Self.batchMin, (ended.count + open.count) / 4) else { return }

        forgetRoutine(before: batch.start)
        batch = (revision, 0)
    }

    /// Forgets each routine root with all that it has caused, if no record that is still to come can relate to them.
    private mutating func forgetRoutine(before revision: Int64) {
        let causes = DeletionCauses(self, unfinished: open.values.filter { $0.began != nil })
        let holders = Set(open.values.flatMap(\.holders))
        let services = Set(open.values.compactMap(\.service).map(registry.serviceKey))

        var neededRoots: Set<Int> = []
        for (ending, root) in zip(causes.endings, causes.roots) {
            let isSettled = ending.isCreationSeen && (ending.finished?.revision ?? .max) < revision
            let hasDependents = ending.uid.map(holders.contains) == true || services.contains(ending.id.key)
            if !isSettled || hasDependents || !causes.endings[root].isRoutine { neededRoots.insert(root) }
        }

        for (ending, root) in zip(causes.endings, causes.roots) where !neededRoots.contains(root) {
            // The same object may also have a deletion that was called off.
            guard ended[ending.id]?.start.revision == ending.start.revision else { continue }
            ended[ending.id] = nil
            if firstCreated[ending.id.key] == ending.id.createRevision { firstCreated[ending.id.key] = nil }
        }
    }

    /// Records a lifetime whose deletion has begun. If several parts show the deletion, its earliest beginning counts.
    private mutating func close(_ lifetime: ObjectLifetime) {
        guard var known = ended[lifetime.id] else {
            ended[lifetime.id] = lifetime
            return
        }

        if lifetime.start.revision <= known.start.revision {
            known.began = lifetime.began
            known.isSeen = lifetime.isSeen
        }
        known.lastChange = max(known.lastChange, lifetime.lastChange)
        known.finished = lifetime.finished ?? known.finished
        ended[lifetime.id] = known
    }

    private mutating func note(_ record: ReleaseRecord, _ lifetime: ObjectLifetime, at now: Moment) {
        if lifetime.isOpaque { opaqueRecordChanges[lifetime.id, default: []].append(now) }
        if let newest = newestRecords[record.release], newest.id != lifetime.id {
            supersededRecords.insert(newest.version > record.version ? lifetime.id : newest.id)
            if newest.version > record.version { return }
        }
        newestRecords[record.release] = (record.version, lifetime.id)
    }

    /// Records Helm's uninstall hooks, and adds the objects that no controller created to the timeline.
    ///
    /// - Parameter isNew: False if the key existed before. A controller may then have created it again.
    private mutating func noteCreation(of object: StoredObject, _ lifetime: ObjectLifetime, isNew: Bool) {
        if object.relations?.helmHook?.split(separator: ",").contains("pre-delete") == true {
            uninstallHooks.append(object.revision)
        }

        guard isNew, !lifetime.isRoutine, !lifetime.isOpaque, lifetime.holders.isEmpty,
            !Self.madeByControllers.contains(object.location?.builtInName ?? "")
        else { return }
        firstCreated[object.key] = object.createRevision
        timeline.addCreation(at: object.revision, in: object.location?.namespace)
    }
}
