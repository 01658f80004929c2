import MartletBackups
import MartletPrimitives
import RemoteStore

/// One install, upgrade or rollback of a Helm release. A *version* is what Helm calls a revision.
struct HelmOperation: Hashable {
    /// `NAMESPACE/NAME`.
    let release: String
    /// Nil if the history does not show the operation's record.
    var version: Int?
    /// The revision that created that record.
    var start: Int64?
    /// The record's status, such as `pending-upgrade`; nil if it cannot be read.
    var status: String?
    /// The version that was deployed before. After a failed upgrade, it is not the one before `version`.
    var deployedVersion: Int?
    /// The revision at which the first operation after that version began.
    var firstUndone: Int64?
    var usesConfigMaps = false
}

/// Follows Helm's release records. Helm creates a pending record, writes the objects, and then updates the record.
struct HelmLog {
    private struct Record {
        let createRevision: Int64
        let status: String?
        let isPending: Bool
        let isConfigMap: Bool
    }

    /// A claim, a namespace or a definition of a release. Deleting it destroys what no manifest brings back.
    private struct Holder {
        let release: String
        let title: String
        /// The revision from which it belongs to the release.
        var since: Int64
        /// The revision of its newest version, and whether that version tells Helm to keep it.
        var policy: (revision: Int64, isKept: Bool)
    }

    /// The records of each release at the end of the history.
    private var finalRecords: [String: [Int: Record]]?
    private var holders: [Bytes: Holder] = [:]

    // These properties describe the current point of the part that is being read.
    private var records: [String: [Int: Record]] = [:]
    /// The last write for each release whose newest record is pending.
    private var running: [String: Moment] = [:]
    /// The holders that Helm has not written yet. An upgrade can adopt them.
    private var unowned: Set<Bytes> = []

    mutating func add(_ version: ReadVersion) {
        if version.location.holdsData { return addHolder(version) }
        guard let name = ReleaseRecord(version.location) else { return }

        let record = version.record
        if record.value == nil {
            records[name.release]?[name.version] = nil
            if records[name.release]?.isEmpty == true { records[name.release] = nil }
        } else {
            let status = version.object.relations?.helmStatus
            records[name.release, default: [:]][name.version] = Record(
                createRevision: record.createRevision, status: status,
                isPending: status?.hasPrefix("pending-") ?? (record.revision == record.createRevision),
                isConfigMap: version.location.builtInName == "configmaps")
        }

        running[name.release] = nil
        guard newestRecord(of: name.release)?.value.isPending == true else { return }
        running[name.release] = Moment(revision: record.revision, seconds: record.seconds)
    }

    mutating func endPart() {
        finalRecords = finalRecords ?? records
        records = [:]
        running = [:]
        unowned = []
    }

    /// The operation that made a change; nil if the change is not Helm's.
    mutating func operation(of change: ListedChange, _ version: ReadVersion, _ timeline: Timeline) -> HelmOperation? {
        guard let release = release(of: change, version, timeline) else { return nil }
        if running[release] != nil { running[release] = change.moment }

        var operation = HelmOperation(release: release)
        guard let (number, record) = newestRecord(of: release) else { return operation }
        operation.usesConfigMaps = record.isConfigMap
        guard !change.isInGap else { return operation }

        guard record.isPending || record.status == nil else {
            // `undelete` creates objects with their old managers, while Helm does not run.
            if change.action == .created { return nil }
            return operation
        }

        let all = records[release] ?? [:]
        let deployed = all.filter { $0.value.status == "deployed" }.keys.max()
        operation.version = number
        operation.start = record.createRevision
        operation.status = record.status
        operation.deployedVersion = deployed
        operation.firstUndone = all.filter { $0.key > (deployed ?? number - 1) }.map(\.value.createRevision).min()
        return operation
    }

    /// True if Helm has dropped a version's record to limit its history. An uninstalled release gets all back with
    /// `undelete`.
    func hasPruned(_ version: Int, of release: String) -> Bool {
        finalRecords?[release].map { $0[version] == nil } ?? false
    }

    /// The claims, namespaces and definitions that a release has gained since a revision, and that Helm would delete.
    func holders(of release: String, since revision: Int64) -> [String] {
        holders.values.filter { $0.release == release && $0.since >= revision && !$0.policy.isKept }.map(\.title)
            .sorted()
    }

    /// Helm's library takes the name of the program, such as `helm_v3` or `terraform-provider-helm`.
    private static func isHelm(_ manager: String) -> Bool {
        ["helm", "helm.exe", "helm3", "helm_v3"].contains(manager) || manager.hasPrefix("terraform-provider-helm")
    }

    private func newestRecord(of release: String) -> (key: Int, value: Record)? {
        records[release]?.max { $0.key < $1.key }
    }

    private func release(of change: ListedChange, _ version: ReadVersion, _ timeline: Timeline) -> String? {
        guard change.manager.map(Self.isHelm) != false else { return nil }
        let named = version.object.relations?.helmRelease
        if let named, change.manager != nil, !change.isDeletion { return named }

        // The rest is a guess. A record can stay pending for days, so Helm must also have written just now.
        guard !change.isInGap else { return nil }
        let active = running.filter { !timeline.separatesWrites(from: $0.value, to: change.moment) }
        if let named {
            // A rollback would bring back an empty claim, so such a deletion is left to `undelete`.
            guard active[named] != nil, !(change.isDeletion && change.location.holdsData) else { return nil }
            return named
        }

        // Hooks and encrypted objects do not name their release.
        guard !change.isDeletion, change.isOpaque || version.object.relations?.helmHook != nil,
            let namespace = change.location.namespace
        else { return nil }
        let near = active.filter { $0.key.hasPrefix(namespace + "/") }
        return near.max { ($0.value.revision, $0.key) < ($1.value.revision, $1.key) }?.key
    }

    /// A deleted holder is not forgotten, because the user may undelete it before the rollback.
    private mutating func addHolder(_ version: ReadVersion) {
        let record = version.record
        let wasUnowned = unowned.remove(record.key) != nil
        guard record.value != nil else { return }

        let release = version.object.relations?.helmRelease
        let isOwned = release != nil && version.parsed.managers.contains { Self.isHelm($0.name) }
        if !isOwned { unowned.insert(record.key) }
        guard let release else { return }

        let policy = (revision: record.revision, isKept: version.parsed.annotation("helm.sh/resource-policy") == "keep")
        var holder =
            holders[record.key] ?? Holder(release: release, title: version.location.title, since: 0, policy: policy)
        holder.since = max(holder.since, record.createRevision)
        if wasUnowned, isOwned { holder.since = max(holder.since, record.revision) }
        if record.revision > holder.policy.revision { holder.policy = policy }
        holders[record.key] = holder
    }
}

extension ObjectLocation {
    /// True for a claim, a namespace or a definition.
    var holdsData: Bool { isContainer || builtInName == "persistentvolumeclaims" }

    /// The object, as in `deployment shop/web`.
    var title: String { "\(kindName) \(fullName)" }
}
