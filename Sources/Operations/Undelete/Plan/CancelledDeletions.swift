import MartletBackups
import MartletPrimitives
import RemoteStore

/// Decides which deletions of claims and volumes can be called off. It has no I/O.
///
/// Kubernetes' protection holds such an object while it is in use, and until then no controller has cleaned anything
/// up. A controller that ends the protection at the same time names the version that it has seen, so either its write
/// or ours fails.
struct CancelledDeletions {
    /// The garbage collector acts on these finalizers at once, and would do so again at the next deletion.
    private static let collectorFinalizers = ["orphan", "foregroundDeletion"]

    /// The terminating values of the target, the claims before the volumes.
    private(set) var objects: [StoredObject] = []

    /// - Parameter live: Values of the target, which must include the `holderKeys` of the candidates.
    init(among candidates: [StoredObject], live: [Bytes: StoredObject], in registry: Registry) {
        let livingUIDs = Set(live.values.filter { !$0.isTerminating }.compactMap { $0.relations?.uid })
        func isSupported(_ object: StoredObject) -> Bool {
            // A namespace that cannot be read may be terminating.
            let hasNamespace = registry.containers(of: object.location).allSatisfy { key in
                live[key]?.relations?.isTerminating == false
            }
            return hasNamespace && livingUIDs.isSuperset(of: object.relations?.ownerUIDs ?? [])
        }

        let supported = candidates.filter { Self.isOnlyProtected($0) && isSupported($0) }
        let claims = supported.filter(\.isClaim)

        // A provisioner erases a volume without a claim, but may spare it as long as it is terminating.
        let volumes = supported.filter { volume in
            guard let name = volume.relations?.claim, let claim = live[registry.claimKey(name)] else { return false }
            let claimStays = !claim.isTerminating || claims.contains { $0.key == claim.key }
            let isBound = claim.relations != nil && claim.relations?.uid == volume.relations?.claimUID
            return isBound && claimStays && isSupported(claim)
        }
        objects = claims + volumes
    }

    /// True for a terminating claim or volume that waits for no finalizer but Kubernetes' own.
    static func isOnlyProtected(_ object: StoredObject) -> Bool {
        guard object.isTerminating, let finalizers = object.relations?.finalizers else { return false }

        let isProtected =
            object.isClaim && finalizers.contains("kubernetes.io/pvc-protection")
            || object.isVolume && finalizers.contains("kubernetes.io/pv-protection")
        return isProtected
            && finalizers.allSatisfy { PendingFinalizers.isOfKubernetes($0) && !collectorFinalizers.contains($0) }
    }

    /// The keys of an object's namespace, and of all objects that may be its owners.
    ///
    /// An owner reference lacks the plural name that is a part of the key, so owners are found by their own names.
    static func holderKeys(of object: StoredObject, among keys: [Bytes], in registry: Registry) -> [Bytes] {
        let references = (try? DecodedObject(object.value?.array ?? []))?.object["metadata"]?["ownerReferences"]?.array
        let names = Set((references ?? []).compactMap { $0["name"]?.string })

        let owners = keys.filter { key in
            guard !names.isEmpty, let location = registry.location(of: key) else { return false }
            return names.contains(location.name) && [nil, object.location?.namespace].contains(location.namespace)
        }
        return registry.containers(of: object.location) + owners
    }

    /// Some values of the target as they will be once the deletions are called off.
    func applied(to live: [Bytes: StoredObject], in registry: Registry) -> [Bytes: StoredObject] {
        var result = live
        for object in objects {
            let record = KeyRecord(
                key: object.key, value: object.edited(.endTermination)?.value, revision: object.revision,
                createRevision: object.createRevision, hasLease: object.hasLease)
            result[object.key] = StoredObject(record, in: registry)
        }
        return result
    }
}
