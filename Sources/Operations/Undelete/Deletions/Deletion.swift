package import MartletPrimitives
import RemoteStore

/// Deletions of objects that belong together, such as those of one `kubectl delete -f`.
package struct Deletion {
    /// The revision at which the deletion began. Users identify the deletion by this number.
    package let number: Int64
    /// The time of that revision, if the source has it.
    package let seconds: Int?
    /// False if the deletion happened in a gap of the source's history. `number` is then the gap's first revision.
    package let isSeen: Bool
    /// False if the source has no state from before the deletion.
    package let canBeUndone: Bool
    /// A description for people, such as `deployment shop/web and its ReplicaSets`.
    package let summary: String
    /// The keys of the deleted objects, sorted.
    package let keys: [Bytes]
    /// The deleted keys that the target lacks, except for objects that controllers create by themselves.
    package let missingKeys: [Bytes]
    /// The deleted keys under which the target has another object now. `compare` fills this list and the next two.
    package private(set) var replacedKeys: [Bytes] = []
    /// The deleted keys whose current values differ from the deleted values, and have no readable UID.
    private var doubtfulKeys: [Bytes] = []
    private var terminatingKeys: [Bytes] = []
    /// The identities of the deleted objects whose keys the target has.
    private var identities: [Bytes: Int] = [:]
    /// The keys whose objects still exist in the target, because their deletion has not finished.
    let unfinishedKeys: [Bytes]
    /// The keys of the objects that were created or changed after the deletion began.
    let lateKeys: [Bytes]
    let members: Set<ObjectLifetime.ID>
    /// The revision at which the deletion of the last object began.
    let lastRevision: Int64

    /// - Parameter live: The create revisions of the target's keys.
    init(_ group: DeletionGrouping.Group, _ causes: DeletionCauses, _ log: DeletionLog, live: [Bytes: Int64]) {
        let began = group.began.revision
        number = began
        seconds = group.began.seconds
        isSeen = causes.endings[group.roots[0]].isSeen
        canBeUndone = log.revision(before: began) != nil
        summary = Self.summary(of: group, causes)
        keys = Set(group.members.map { causes.endings[$0].id.key }).sorted()

        let wanted = group.members.map { causes.endings[$0] }.filter { !$0.isRoutine && !$0.followsService }
        missingKeys = Set(wanted.map(\.id.key).filter { live[$0] == nil }).sorted()
        lateKeys =
            wanted.filter { $0.id.createRevision >= began && $0.holders.isEmpty }.map(\.id.key)
            + group.roots.filter { causes.endings[$0].lastChange > began }.map { causes.endings[$0].id.key }

        let all = group.members.map { causes.endings[$0] }
        members = Set(all.map(\.id))
        lastRevision = all.map(\.start.revision).max() ?? began
        unfinishedKeys = all.filter { live[$0.id.key] == $0.id.createRevision }.map(\.id.key)
        for lifetime in wanted where live[lifetime.id.key] != nil && identities[lifetime.id.key] == nil {
            identities[lifetime.id.key] = lifetime.identity
        }
    }

    /// The keys whose values `compare` needs.
    var presentKeys: [Bytes] { identities.keys.sorted() }

    /// What has become of the deleted objects, such as `exists now`; nil if they are simply gone.
    package var state: String? {
        func part(_ some: [Bytes], _ text: String) -> String? {
            guard !some.isEmpty else { return nil }
            return keys.count == 1 ? text : "\(some.count) \(text)"
        }

        let parts = [
            part(terminatingKeys, "still terminating"), part(replacedKeys, "replaced"),
            part(doubtfulKeys, "perhaps replaced"),
        ].compactMap { $0 }
        guard parts.isEmpty else { return parts.joined(separator: ", ") }
        return missingKeys.isEmpty ? "exists now" : nil
    }

    /// True if a newer source shows this deletion too.
    ///
    /// - Parameter recent: The deletions of the newer source, whose history reaches the present without a gap.
    package func isCovered(by recent: [Deletion]) -> Bool {
        if isSeen { return recent.contains { $0.number <= number } }

        // This deletion is numbered after the end of the backups, which may lie before the store's history begins. Only
        // its keys can therefore be compared.
        let shown = Set(recent.flatMap(\.keys))
        return !recent.isEmpty && missingKeys.allSatisfy(shown.contains) && keys.contains(where: shown.contains)
    }

    /// Compares the deleted objects with the target's objects of the same names, to find replaced and terminating ones.
    mutating func compare(with live: [Bytes: StoredObject]) {
        let present = presentKeys.compactMap { live[$0] }
        let others = present.filter { $0.identity != identities[$0.key] }
        replacedKeys = others.filter { !$0.isOpaque }.map(\.key)
        doubtfulKeys = others.filter(\.isOpaque).map(\.key)
        terminatingKeys = present.filter { $0.isTerminating && $0.identity == identities[$0.key] }.map(\.key)
    }

    /// The command that prints the plan to undo this deletion; nil if it cannot be undone.
    ///
    /// - Parameter flags: The flags that name the source.
    package func command(flags: String) -> String? {
        canBeUndone ? "martletctl undelete --deletion \(number)\(flags)" : nil
    }

    /// Names the group's Helm releases, namespaces and definitions, or else its first roots, and counts the other
    /// objects.
    private static func summary(of group: DeletionGrouping.Group, _ causes: DeletionCauses) -> String {
        func locations(_ indices: [Int]) -> [ObjectLocation] { indices.compactMap { causes.locations[$0] } }
        let shown = group.members.filter {
            !causes.contained.contains($0) && (causes.endings[$0].service == nil || causes.roots[$0] == $0)
        }

        let releases = locations(shown.filter(causes.uninstalls.contains)).compactMap { ReleaseRecord($0)?.release }
        var rest = locations(shown).filter { releases.isEmpty || ReleaseRecord($0) == nil }
        var parts = named(releases, "Helm release")
        parts += named(rest.filter(\.isNamespace).map(\.name), "namespace")
        parts += named(rest.filter(\.isDefinition).map(\.name), "definition")
        rest.removeAll(where: \.isContainer)

        // Definitions alone do not tell the user which application was deleted, but a workload's name does.
        let roots = locations(group.roots).filter { !$0.isContainer }
        let workloads = roots.filter(PendingFinalizers.isWorkload)
        let hasTitle = !releases.isEmpty || locations(shown).contains(where: \.isNamespace)
        let needsObjectNames = parts.isEmpty || !hasTitle && !workloads.isEmpty
        if needsObjectNames {
            let candidates = workloads + roots.filter { !PendingFinalizers.isWorkload($0) }
            let first = candidates.prefix(parts.isEmpty ? 2 : 1)
            parts += first.map { "\($0.kindName) \($0.fullName)" }
            rest.removeAll { location in
                first.contains { $0.resource == location.resource && $0.fullName == location.fullName }
            }

            let kinds = Set(rest.map(\.pluralKind)).sorted()
            if group.roots.count == 1, !kinds.isEmpty {
                let dependents = kinds.count > 2 ? "\(rest.count) dependents" : kinds.joined(separator: " and ")
                return "\(parts[0]) and its \(dependents)"
            }
        }

        let clusterWideCount = rest.count { $0.namespace == nil }
        if clusterWideCount > 0 { parts.append(counted(clusterWideCount, "cluster-wide object")) }
        if rest.count > clusterWideCount { parts.append(counted(rest.count - clusterWideCount, "other")) }
        return parts.joined(separator: ", ")
    }

    private static func named(_ names: [String], _ noun: String) -> [String] {
        names.count > 2 ? ["\(noun) \(names[0]) and \(names.count - 1) more"] : names.map { "\(noun) \($0)" }
    }
}

/// The deletions of a source, in the order of their beginnings.
struct DeletionList {
    /// A plan names this many deletions before its own, and as many after it.
    private static let neighboursMax = 2
    private static let nearSeconds = 300

    let all: [Deletion]

    /// - Parameter boundary: A revision at which a new deletion must begin, even if no pause separates it from the
    ///   last.
    init(_ log: DeletionLog, live: [Bytes: Int64], boundary: Int64? = nil) {
        var grouping = DeletionGrouping(log)
        if let boundary, !grouping.groups.contains(where: { $0.began.revision == boundary }) {
            grouping = DeletionGrouping(log, boundary: boundary)
        }
        all = grouping.groups.map { Deletion($0, grouping.causes, log, live: live) }
    }

    /// The deletions shortly before and after this one that can be undone, and that still have missing objects.
    func neighbours(of own: Deletion) -> [Deletion] {
        let near = all.filter { other in
            guard other.canBeUndone, !other.missingKeys.isEmpty else { return false }
            guard let first = own.seconds, let second = other.seconds else { return true }
            return abs(first - second) <= Self.nearSeconds
        }

        return Array(near.filter { $0.number < own.number }.suffix(Self.neighboursMax))
            + Array(near.filter { $0.number > own.number }.prefix(Self.neighboursMax))
    }
}

extension ObjectLocation {
    private var kind: String? { isCustom ? nil : KubernetesKinds.kind(path: resource.path)?.kind }

    /// The name of the kind as `martletctl undelete` accepts it.
    var kindName: String { kind?.lowercased() ?? resource.fullName }

    fileprivate var pluralKind: String { kind.map(Resource.plural(of:)) ?? resource.fullName }
}
