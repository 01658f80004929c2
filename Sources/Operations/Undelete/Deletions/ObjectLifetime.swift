import MartletPrimitives
import RemoteStore

/// An object from its creation to its deletion, with the facts that are needed to find the cause of the deletion.
///
/// There is one lifetime for each object of a store. To save memory, it keeps hashes instead of UIDs and names.
struct ObjectLifetime {
    struct ID: Hashable {
        let key: Bytes
        let createRevision: Int64
    }

    /// Controllers delete their dependents of these resources when they no longer need them.
    private static let disposableDependents: Set<String> = [
        "replicasets", "controllerrevisions", "jobs", "endpointslices",
    ]
    /// Kubernetes creates and deletes the objects of these resources by itself.
    private static let bookkeepingResources: Set<String> = [
        "ipaddresses", "certificatesigningrequests", "volumeattachments", "csistoragecapacities", "resourceslices",
        "csinodes",
    ]

    let id: ID
    /// The revision of the last version before the deletion began.
    var lastChange: Int64 = 0
    /// The first version that showed the deletion, or else the deletion of the key.
    var began: Moment?
    var finished: Moment?
    /// False if the deletion began in a gap of the source's history.
    var isSeen = true
    /// True if the part of the history that shows the deletion also shows the creation. No older part can then have the
    /// deletion's cause.
    var isCreationSeen = false

    private(set) var uid: Int?
    /// See `StoredObject.identity`. Nil if controllers create an equivalent object, so that a replacement does not
    /// matter.
    private(set) var identity: Int?
    /// The objects whose deletion deletes this one: its owners, or the claim of a volume that is erased with it.
    private(set) var holders: [Int] = []
    /// The Service of an address or of Endpoints, as `NAMESPACE/NAME`.
    private(set) var service: String?
    private(set) var application: Int?
    /// The hash of the Helm release that installed the object.
    private(set) var release: Int?
    private(set) var isOpaque = false
    /// True if its deletion is part of the cluster's ordinary work, unless another deletion caused it.
    private(set) var isRoutine = false

    init(_ id: ID) { self.id = id }

    /// The moment at which the deletion began. It is meaningful only if `began` is set.
    var start: Moment { began ?? Moment(revision: .max) }

    /// True if Kubernetes creates the object again for its Service.
    var followsService: Bool { service != nil && identity == nil }

    /// True if a revision lies between the beginning of the deletion and its end.
    func isEnding(at revision: Int64) -> Bool { start.revision <= revision && revision <= (finished?.revision ?? .max) }

    /// Updates the facts from the object's newest version.
    mutating func update(_ object: StoredObject, at location: ObjectLocation) {
        isOpaque = object.isOpaque
        identity = object.isMadeByControllers ? nil : object.identity

        isRoutine = Self.bookkeepingResources.contains(location.builtInName)
        // `martletctl setup` tests k3s with such an object.
        if location.builtInName == "configmaps", location.name.hasPrefix("martlet-check-") { isRoutine = true }
        if location.builtInName == "endpoints" { service = location.fullName }

        guard let relations = object.relations else { return }
        uid = relations.uid.hashValue
        holders = relations.ownerUIDs.map(\.hashValue)
        if relations.erasesData, let claim = relations.claimUID { holders.append(claim.hashValue) }
        service = relations.service ?? service
        application = (relations.helmRelease ?? relations.application)?.hashValue
        release = relations.helmRelease?.hashValue

        let isDisposable = location.isCustom || Self.disposableDependents.contains(location.builtInName)
        if relations.hasController && isDisposable { isRoutine = true }
        if relations.ownerKinds.contains(where: { $0 == "Pod" || $0 == "Job" }) { isRoutine = true }
        if relations.isDisposable || relations.helmHook != nil { isRoutine = true }
    }
}

/// A Secret or ConfigMap in which Helm records one version of a release.
struct ReleaseRecord {
    private static let namePrefix = "sh.helm.release.v1."

    /// `NAMESPACE/NAME`.
    let release: String
    let version: Int

    init?(_ location: ObjectLocation?) {
        guard let location, let namespace = location.namespace, location.name.hasPrefix(Self.namePrefix),
            ["secrets", "configmaps"].contains(location.builtInName)
        else { return nil }

        let rest = location.name.dropFirst(Self.namePrefix.count)
        guard let dot = rest.lastIndex(of: "."), let version = Int(rest[dot...].dropFirst(2)) else { return nil }
        self.release = "\(namespace)/\(rest[..<dot])"
        self.version = version
    }
}
