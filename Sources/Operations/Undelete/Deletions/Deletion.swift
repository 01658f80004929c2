package import Primitives
import RemoteStore

/// Deletions of objects that belong together, such as those of one `kubectl delete -f`.
package struct Deletion {
    /// The revision with which it began.
    package let number: Int64
    /// The time of that revision, if the source has it.
    package let seconds: Int?
    /// False if it lies somewhere in revisions that the source lacks, from `number` on.
    package let isSeen: Bool
    /// False if it began before the source's oldest revision.
    let canBeUndone: Bool
    /// Such as `deployment shop/web and its ReplicaSets`.
    package let summary: String
    /// Ascending.
    package let keys: [Bytes]
    /// Those of `keys` that the target lacks, without the ones that controllers make by themselves.
    package let missingKeys: [Bytes]
    /// The objects that somebody made or changed after the beginning.
    let lateKeys: [Bytes]

    /// - Parameter live: Has the target's keys.
    init(_ group: DeletionGrouping.Group, _ causes: DeletionCauses, _ log: DeletionLog, live: [Bytes: Int64]) {
        let began = group.began.revision
        number = began
        seconds = group.began.seconds
        isSeen = causes.endings[group.roots[0]].isSeen
        canBeUndone = log.revision(before: began) != nil
        summary = Self.summary(of: group, causes)
        keys = Set(group.members.map { causes.endings[$0].id.key }).sorted()
        let wanted = group.members.map { causes.endings[$0] }.filter { !$0.isRoutine && $0.service == nil }
        missingKeys = Set(wanted.map(\.id.key).filter { live[$0] == nil }).sorted()
        lateKeys =
            wanted.filter { $0.id.createRevision >= began && $0.holders.isEmpty }.map(\.id.key)
            + group.roots.filter { causes.endings[$0].lastChange > began }.map { causes.endings[$0].id.key }
    }

    /// The command that prints the plan to undo it; nil if there is none.
    ///
    /// - Parameter flags: Those of the source.
    package func command(flags: String) -> String? {
        canBeUndone ? "martletctl undelete --deletion \(number)\(flags)" : nil
    }

    private static func summary(of group: DeletionGrouping.Group, _ causes: DeletionCauses) -> String {
        func places(_ indices: [Int]) -> [ObjectPlace] { indices.compactMap { causes.places[$0] } }
        let shown = group.members.filter {
            !causes.contained.contains($0) && (causes.endings[$0].service == nil || causes.roots[$0] == $0)
        }
        let releases = places(shown.filter(causes.uninstalls.contains)).compactMap { ReleaseRecord($0)?.release }
        var rest = places(shown).filter { releases.isEmpty || ReleaseRecord($0) == nil }
        var parts = named(releases, "Helm release")
        parts += named(rest.filter(\.isNamespace).map(\.name), "namespace")
        parts += named(rest.filter(\.isDefinition).map(\.name), "definition")
        rest.removeAll(where: \.isContainer)
        if parts.isEmpty {
            let first = places(Array(group.roots.prefix(2)))
            parts = first.map { "\($0.kindName) \($0.fullName)" }
            rest.removeAll { place in first.contains { $0.resource == place.resource && $0.fullName == place.fullName }
            }
            let kinds = Set(rest.map(\.pluralKind)).sorted()
            if group.roots.count == 1, !kinds.isEmpty {
                let dependents = kinds.count > 2 ? "\(rest.count) dependents" : kinds.joined(separator: " and ")
                return "\(parts[0]) and its \(dependents)"
            }
        }
        let wide = rest.count { $0.namespace == nil }
        if wide > 0 { parts.append(counted(wide, "cluster-wide object")) }
        if rest.count > wide { parts.append(counted(rest.count - wide, "other")) }
        return parts.joined(separator: ", ")
    }

    private static func named(_ names: [String], _ noun: String) -> [String] {
        names.count > 2 ? [counted(names.count, noun)] : names.map { "\(noun) \($0)" }
    }
}

/// The deletions of a source, in the order of their beginnings.
struct DeletionList {
    /// A plan names this many deletions before its own, and as many after it.
    private static let neighboursMax = 2
    private static let nearSeconds = 300

    let all: [Deletion]

    /// - Parameter boundary: A revision with which a deletion must begin, even if the one before goes on.
    init(_ log: DeletionLog, live: [Bytes: Int64], boundary: Int64? = nil) {
        var grouping = DeletionGrouping(log)
        if let boundary, !grouping.groups.contains(where: { $0.began.revision == boundary }) {
            grouping = DeletionGrouping(log, boundary: boundary)
        }
        all = grouping.groups.map { Deletion($0, grouping.causes, log, live: live) }
    }

    /// The deletions around one, as far as their objects are missing.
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

extension ObjectPlace {
    private var kind: String? { isCustom ? nil : KubernetesKinds.kind(path: resource.path)?.kind }

    /// A word that `undelete` takes for the kind.
    fileprivate var kindName: String { kind?.lowercased() ?? resource.fullName }

    fileprivate var pluralKind: String { kind.map(Resource.plural(of:)) ?? resource.fullName }
}
