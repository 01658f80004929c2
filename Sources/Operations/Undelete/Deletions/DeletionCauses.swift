import MartletPrimitives
import RemoteStore

/// Determines which deletions of objects were caused by other deletions.
///
/// An *ending* is the lifetime of an object whose deletion has begun, and is identified by its index in `endings`. Its
/// cause is the ending of its namespace or definition, the ending of an owner, or a `helm uninstall`. A *root* is an
/// ending without such a cause.
struct DeletionCauses {
    /// The endings, in the order in which their deletions began.
    let endings: [ObjectLifetime]
    let locations: [ObjectLocation?]
    /// The root of each ending's chain of causes. The entry of a root is its own index.
    private(set) var roots: [Int] = []
    /// The newest records of the releases that `helm uninstall` removed. Such an ending spans the whole command.
    private(set) var uninstalls: Set<Int> = []
    /// The endings that were caused by the deletion of their namespace or definition.
    private(set) var contained: Set<Int> = []

    private let registry: Registry
    private let superseded: Set<ObjectLifetime.ID>
    private var byKey: [Bytes: [Int]] = [:]
    private var byUID: [Int: [Int]] = [:]
    private var uninstallsByRelease: [Int: [Int]] = [:]

    /// - Parameter unfinished: Further endings, from a part of the history that is still being read.
    init(_ log: DeletionLog, unfinished: [ObjectLifetime] = []) {
        registry = log.registry
        superseded = log.supersededRecords
        endings = Self.withOpaqueUninstalls(log, unfinished: unfinished)
        locations = endings.map { log.registry.location(of: $0.id.key) }

        for (index, ending) in endings.enumerated() {
            byKey[ending.id.key, default: []].append(index)
            if let uid = ending.uid { byUID[uid, default: []].append(index) }

            guard let record = ReleaseRecord(locations[index]), ending.start.revision != ending.finished?.revision
            else { continue }
            uninstalls.insert(index)
            uninstallsByRelease[record.release.hashValue, default: []].append(index)
        }

        var causes: [Int?] = []
        for index in endings.indices {
            let container = container(of: index)
            if container != nil { contained.insert(index) }
            causes.append(container ?? holder(of: index) ?? uninstall(of: index))
        }

        roots = endings.indices.map { Self.root(of: $0, causes) }
    }

    /// True for a root that nobody asked for, or that cannot be an accident.
    func isRoutine(_ index: Int) -> Bool { endings[index].isRoutine || superseded.contains(endings[index].id) }

    /// The `helm uninstall` that was removing this object's release when the object's deletion began; nil if there is
    /// none.
    func uninstall(of index: Int) -> Int? {
        guard !uninstalls.contains(index),
            let release = endings[index].release ?? ReleaseRecord(locations[index])?.release.hashValue
        else { return nil }
        return uninstallsByRelease[release]?.last { endings[$0].isEnding(at: endings[index].start.revision) }
    }

    /// The earliest ending of the object's namespace or definition that was in progress when the object's deletion
    /// began.
    private func container(of index: Int) -> Int? {
        registry.containers(of: locations[index]).flatMap { byKey[$0] ?? [] }
            .filter { endings[$0].isEnding(at: endings[index].start.revision) }.min()
    }

    /// The latest ending of an owner, claim or Service of the object that began during the object's lifetime.
    private func holder(of index: Int) -> Int? {
        let ending = endings[index]
        let services = ending.service.flatMap { byKey[registry.serviceKey($0)] } ?? []
        let lifetime = ending.id.createRevision...max(ending.id.createRevision, ending.start.revision)
        return (ending.holders.flatMap { byUID[$0] ?? [] } + services)
            .filter { $0 != index && lifetime.contains(endings[$0].start.revision) }.max()
    }

    /// Follows the causes to the root. If objects own each other in a cycle, the earliest of their endings is the root.
    private static func root(of index: Int, _ causes: [Int?]) -> Int {
        var path = [index]
        while let next = causes[path[path.count - 1]] {
            if let start = path.firstIndex(of: next) { return path[start...].min() ?? next }
            path.append(next)
        }
        return path[path.count - 1]
    }

    /// The log's endings, in which an unreadable Helm release record begins to end when `helm uninstall` began.
    ///
    /// Helm marks its record as "uninstalling", and then deletes the release's objects. An encrypted record hides that
    /// mark. It is assumed to be the record's last change before those deletions, or before the hooks that precede
    /// them.
    private static func withOpaqueUninstalls(_ log: DeletionLog, unfinished: [ObjectLifetime]) -> [ObjectLifetime] {
        var endings = log.endings
        for (index, ending) in endings.enumerated() where ending.isSeen && !log.supersededRecords.contains(ending.id) {
            guard let all = log.opaqueRecordChanges[ending.id],
                let release = ReleaseRecord(log.registry.location(of: ending.id.key))?.release.hashValue
            else { continue }

            let objects = endings.filter { $0.release == release && $0.start.revision < ending.start.revision }
            let last = objects.last?.start.revision ?? 0
            var changes = all.filter { $0.revision > ending.id.createRevision && $0.revision < last }
                .sorted { $0.revision < $1.revision }

            guard var mark = changes.popLast(), let first = objects.first(where: { $0.start.revision > mark.revision }),
                !log.timeline.isPause(from: mark, to: first.start),
                !isInEndingNamespace(first, log.registry, endings)
            else { continue }

            while let earlier = changes.popLast(),
                earlier.revision == mark.revision
                    || log.uninstallHooks.contains(where: { earlier.revision < $0 && $0 < mark.revision })
            {
                mark = earlier
            }

            endings[index].began = mark
            endings[index].lastChange = 0
        }

        return (endings + unfinished).sorted { ($0.start.revision, $0.id.key) < ($1.start.revision, $1.id.key) }
    }

    private static func isInEndingNamespace(_ ending: ObjectLifetime, _ registry: Registry, _ all: [ObjectLifetime])
        -> Bool
    {
        let containers = registry.containers(of: registry.location(of: ending.id.key))
        return all.contains { containers.contains($0.id.key) && $0.isEnding(at: ending.start.revision) }
    }
}
