import MartletBackups
import MartletPrimitives
import RemoteStore

/// Collects the deletions of all objects in a history. It has no I/O, keeps no values, and gets its parts as a
/// `HistoryReader` does.
struct DeletionLog {
    /// Controllers make these without naming an owner.
    private static let madeByControllers: Set<String> = ["endpoints", "pods", "persistentvolumes"]

    let registry: Registry
    private(set) var timeline = Timeline()
    /// The changes of Helm's records that cannot be read.
    private(set) var opaqueRecordChanges: [ObjectLife.ID: [Moment]] = [:]
    /// The revisions at which Helm created hooks that run before it uninstalls.
    private(set) var uninstallHooks: [Int64] = []
    /// Helm's records that a newer version of their release has followed.
    private(set) var supersededRecords: Set<ObjectLife.ID> = []

    private var ended: [ObjectLife.ID: ObjectLife] = [:]
    /// Deletions that were called off while the key stayed, as when Helm's record is reverted.
    private var calledOff: [ObjectLife] = []
    private var parts: [ClosedRange<Int64>] = []
    /// The create revisions of the keys where the newer part began; at first those of the target.
    private var newer: [Bytes: Int64]

    // The current part.
    private var open: [Bytes: ObjectLife] = [:]
    private var firstCreated: [Bytes: Int64] = [:]
    private var newestRecords: [String: (version: Int, id: ObjectLife.ID)] = [:]

    /// - Parameter live: The create revisions of the target's keys. They show the deletions after the source's end.
    init(_ registry: Registry, live: [Bytes: Int64]) {
        self.registry = registry
        newer = live
    }

    /// The objects whose deletion has begun, in that order.
    var endings: [ObjectLife] {
        (Array(ended.values) + calledOff).sorted { ($0.start.revision, $0.id.key) < ($1.start.revision, $1.id.key) }
    }

    /// The newest revision before this one whose state can be read.
    func revision(before revision: Int64) -> Int64? {
        parts.filter { $0.lowerBound < revision }.map { min($0.upperBound, revision - 1) }.max()
    }

    mutating func add(_ record: KeyRecord) {
        guard let location = registry.location(of: record.key), location.builtInName != "events" else { return }
        if location.builtInName == "leases" { return timeline.addLease(record) }
        var now = Moment(revision: record.revision, seconds: record.seconds)
        guard record.value != nil else {
            guard var life = open.removeValue(forKey: record.key) else { return }
            life.began = life.began ?? now
            life.finished = life.finished ?? now
            if let release = ReleaseRecord(location)?.release, newestRecords[release]?.id == life.id {
                newestRecords[release] = nil
            }
            return close(life)
        }
        let isNew = firstCreated[record.key] == nil
        if isNew { firstCreated[record.key] = record.createRevision }
        let object = StoredObject(record, in: registry)
        let known = open.removeValue(forKey: record.key)
        guard object.transience == nil else { return }
        var life = known ?? ObjectLife(.init(key: record.key, createRevision: record.createRevision))
        life.update(object, at: location)
        if object.isTerminating || object.isUninstalled {
            now.stamp = object.relations?.deletionSeconds
            life.began = life.began ?? now
            if object.relations?.helmStatus == "uninstalled" { life.finished = life.finished ?? now }
        } else {
            if life.began != nil {
                life.finished = life.finished ?? now
                calledOff.append(life)
                life.began = nil
                life.finished = nil
            }
            life.lastChange = record.revision
        }
        open[record.key] = life
        if let release = ReleaseRecord(location) { note(release, life, at: now) }
        if record.revision == record.createRevision { noteCreation(of: object, life, isNew: isNew) }
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>) {
        let unseen = Moment(revision: revisions.upperBound + 1)
        let gapEnd = parts.last?.lowerBound ?? .max
        for var life in open.values {
            // A key that is missing or terminating where the newer part begins went in between.
            let isGone = newer[life.id.key] != life.id.createRevision
            let isGoing = ended[life.id].map { $0.start.revision <= gapEnd } ?? false
            if revisions.upperBound < gapEnd, isGone || isGoing {
                life.isSeen = life.began != nil
                life.began = life.began ?? unseen
                if isGone { life.finished = life.finished ?? unseen }
            }
            if life.began != nil { close(life) }
        }
        parts.append(revisions)
        timeline.endPart()
        newer = firstCreated
        open = [:]
        firstCreated = [:]
        newestRecords = [:]
    }

    /// An older part knows the beginning better, and a newer part the end.
    private mutating func close(_ life: ObjectLife) {
        guard var known = ended[life.id] else {
            ended[life.id] = life
            return
        }
        if life.start.revision <= known.start.revision {
            known.began = life.began
            known.isSeen = life.isSeen
        }
        known.lastChange = max(known.lastChange, life.lastChange)
        known.finished = life.finished ?? known.finished
        ended[life.id] = known
    }

    private mutating func note(_ record: ReleaseRecord, _ life: ObjectLife, at now: Moment) {
        if life.isOpaque { opaqueRecordChanges[life.id, default: []].append(now) }
        if let newest = newestRecords[record.release], newest.id != life.id {
            supersededRecords.insert(newest.version > record.version ? life.id : newest.id)
            if newest.version > record.version { return }
        }
        newestRecords[record.release] = (record.version, life.id)
    }

    /// - Parameter isNew: False if the key existed before. A controller may then have made it again.
    private mutating func noteCreation(of object: StoredObject, _ life: ObjectLife, isNew: Bool) {
        if object.relations?.helmHook?.split(separator: ",").contains("pre-delete") == true {
            uninstallHooks.append(object.revision)
        }
        guard isNew, !life.isRoutine, !life.isOpaque, life.holders.isEmpty,
            !Self.madeByControllers.contains(object.location?.builtInName ?? "")
        else { return }
        timeline.addCreation(at: object.revision, in: object.location?.namespace)
    }
}
