import MartletPrimitives
import RemoteStore

/// The reason why a missing key does not come back.
enum Omission: Hashable, Comparable {
    case controlledPod, opaquePod, event, lease, expires, terminating, ownerIsGone
    /// The object's namespace or definition, which has this key, is missing or terminating in the target.
    case containerIsGone(Bytes)
    case containerIsTerminating(Bytes)
    /// The IPAddress with this key belongs to another Service now.
    case addressIsTaken(Bytes)
    /// The Service or Node with this key has one of its addresses now.
    case addressIsInUse(String, by: Bytes)
    /// The claim's volume, which has this key, neither exists nor comes back.
    case volumeIsGone(Bytes)
    /// The claim's volume, which has this key, is terminating or belongs to another claim.
    case volumeIsTaken(Bytes)
    /// The volume's claim, which has this key (empty if unknown), neither exists nor comes back.
    case claimIsGone(Bytes)
    /// The volume cannot be read, so its claim and its reclaim policy are unknown.
    case opaqueVolume
}

/// Decides which keys come back, and in which transactions. It has no I/O.
struct UndeletePlan {
    /// What the plan does with one object of the source.
    enum Fate: Equatable {
        case comesBack
        /// The target has the key, and keeps its value.
        case exists
        /// The target has another object under the key, and keeps it.
        case replaced
        case leftOut(Omission)
    }

    let selection: UndeleteSelection
    /// The target's values of `selection.relatedKeys`, as far as it has them.
    let live: [Bytes: StoredObject]
    /// The fate of each object, by its index in `selection.objects`; nil for an object that was not chosen.
    private var fates: [Fate?]
    private(set) var packing = TransactionPacking()

    /// The indices of the objects that get their owner references in a later write, in ascending order.
    ///
    /// The garbage collector caches the UIDs of deleted owners, and deletes an object whose owners it finds in that
    /// cache. Only some events trigger this check. One is that the collector sees a dependent of the object before the
    /// object itself, which is a matter of chance within a transaction. An object that has both owners and dependents
    /// therefore comes back without owner references, and gets them after the collector has seen all objects.
    private(set) var awaitingOwners: [Int] = []
    private let circumstances: TargetFacts

    /// What the plan needs to know of the target, besides the related keys.
    struct TargetFacts {
        var addresses = AddressBook()
        var hasGarbageCollector = false
        var allowsUnreadable = false
    }

    init(
        _ selection: UndeleteSelection, live: [Bytes: StoredObject], limits: TransactionLimits,
        circumstances: TargetFacts = TargetFacts()
    ) {
        self.selection = selection
        self.live = live
        self.circumstances = circumstances

        fates = Array(repeating: nil, count: selection.objects.count)
        for index in selection.chosen { fates[index] = ownFate(of: index) }
        for index in selection.chosen where fates[index] == .comesBack {
            if let omission = containerOmission(of: index) { fates[index] = .leftOut(omission) }
        }
        leaveOutUnsupported()

        awaitingOwners = selection.chosen.filter { isEndangeredByCollector($0) || lacksOwners($0) }
        packing = TransactionPacking(
            selection.chosen.filter { fates[$0] == .comesBack }, of: selection, limits: limits)
    }

    /// The writes, in their order.
    var transactions: [[StoredObject]] {
        let detached = Set(awaitingOwners)
        return packing.transactions.map { transaction in
            transaction.map { index in
                var object = selection.objects[index]
                // If something deletes the claim again, the volume's data must survive.
                if object.relations?.erasesData == true { object = object.edited(.retainVolume) ?? object }
                if object.isTerminating { object = object.edited(.endTermination) ?? object }
                return detached.contains(index) ? object.edited(.removeOwners) ?? object : object
            }
        }
    }

    var hasWork: Bool { !packing.transactions.isEmpty || !awaitingOwners.isEmpty }

    /// The objects that come back and had dependents.
    var returningOwners: [Int] {
        selection.chosen.filter { fates[$0] == .comesBack && selection.children[$0].contains { hasOwners($0) } }
    }

    /// The objects that exist, but are being deleted.
    var terminating: [StoredObject] { objects(.exists).filter { live[$0.key]?.isTerminating == true } }

    /// The keys that were created again with another value, and whose UIDs cannot be read.
    var opaqueSuccessors: [StoredObject] {
        objects(.exists).filter { object in
            guard object.isOpaque, let now = live[object.key] else { return false }
            return now.createRevision != object.createRevision && now.value != object.value
        }
    }

    /// True for an object that comes back, or that an earlier run has brought back. A key of the target counts as
    /// brought back if it was created again, is not terminating, and is not known to have another UID.
    func hasReturned(_ index: Int) -> Bool {
        let object = selection.objects[index]
        guard let now = live[object.key] else { return fates[index] == .comesBack }
        return now.continues(object) && now.createRevision != object.createRevision
    }

    /// Returns the objects with this fate, sorted by key.
    func objects(_ fate: Fate) -> [StoredObject] {
        selection.chosen.filter { fates[$0] == fate }.map { selection.objects[$0] }
    }

    var omissions: [(reason: Omission, objects: [StoredObject])] {
        var groups: [Omission: [StoredObject]] = [:]
        for index in selection.chosen {
            if case .leftOut(let reason) = fates[index] { groups[reason, default: []].append(selection.objects[index]) }
        }
        return groups.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// True if a key is left out because of an obstacle that the user could remove, such as a missing namespace,
    /// definition or owner, or an address in use. Keys that are left out on purpose do not count, and neither do their
    /// dependents.
    var hasBlockedKeys: Bool {
        selection.chosen.contains { index in
            switch fates[index] {
            case .leftOut(.containerIsGone), .leftOut(.containerIsTerminating), .leftOut(.addressIsTaken): true
            case .leftOut(.addressIsInUse), .leftOut(.volumeIsGone), .leftOut(.volumeIsTaken), .leftOut(.opaqueVolume):
                true
            case .leftOut(.claimIsGone(let key)): [nil, .replaced].contains(fate(of: key))
            case .leftOut(.ownerIsGone): selection.parents[index].contains { fates[$0] == nil }
            default: false
            }
        }
    }

    func fate(of key: Bytes) -> Fate? { selection.index(of: key).flatMap { fates[$0] } }

    /// The missing objects that were not chosen, but may be dependents of chosen ones, because their owners cannot be
    /// read.
    var opaqueOthers: [StoredObject] {
        zip(selection.objects, fates).filter { object, fate in
            fate == nil && object.isOpaque && object.value != nil && !object.isInTarget
        }
        .map(\.0)
    }

    /// The part of a transaction that remains after other clients have created some of its keys. If another Service has
    /// taken an IPAddress, its old Service is dropped too, because two Services must not share an address.
    static func remainder(
        of transaction: [StoredObject], besides created: [StoredObject], in registry: Registry
    ) -> [StoredObject] {
        let now = Dictionary(created.map { ($0.key, $0) }) { first, _ in first }
        var dropped = Set(now.keys)
        for object in transaction {
            guard let service = object.relations?.service, let other = now[object.key],
                other.relations?.service != service
            else { continue }
            dropped.insert(registry.serviceKey(service))
        }

        // If another object has replaced a claim or a volume, the volume or claim that was bound to the old one is
        // dropped.
        let foreign = transaction.filter { object in now[object.key].map { !$0.mayBe(object) } ?? false }
        for object in foreign { dropped.formUnion(partners(of: object, in: transaction, registry)) }
        return remainder(of: transaction, without: dropped, in: registry)
    }

    /// The part of a transaction without some keys, and without the addresses of Services among them.
    static func remainder(
        of transaction: [StoredObject], without dropped: Set<Bytes>, in registry: Registry
    ) -> [StoredObject] {
        transaction.filter { object in
            let service = object.relations?.service.map(registry.serviceKey)
            return !dropped.contains(object.key) && !(service.map(dropped.contains) ?? false)
        }
    }

    private static func partners(of object: StoredObject, in transaction: [StoredObject], _ registry: Registry)
        -> [Bytes]
    {
        transaction.filter { other in
            other.relations?.claim.map(registry.claimKey) == object.key
                || other.relations?.volume.map(registry.volumeKey) == object.key
        }.map(\.key)
    }

    /// The fate of an object before the fates of its namespace, definition, owners and bound volume or claim are
    /// considered.
    private func ownFate(of index: Int) -> Fate {
        let object = selection.objects[index]
        if let now = live[object.key] { return now.mayBe(object) ? .exists : .replaced }
        if let transience = object.transience { return .leftOut(transience) }

        // A volume that was deleted before its claim stays terminating as long as the claim exists.
        if object.isTerminating, object.relations?.claimUID == nil { return .leftOut(.terminating) }
        if object.isVolume, object.isOpaque, !circumstances.allowsUnreadable { return .leftOut(.opaqueVolume) }

        let isNamed = !selection.scope.isPrefix && selection.scope.key == object.key
        if object.isOpaque, object.location?.builtInName == "pods", !isNamed { return .leftOut(.opaquePod) }

        for child in selection.children[index].map({ selection.objects[$0] }) {
            guard let service = child.relations?.service, let now = live[child.key], now.relations?.service != service
            else { continue }
            return .leftOut(.addressIsTaken(child.key))
        }

        if let conflict = circumstances.addresses.conflict(with: object) {
            return .leftOut(.addressIsInUse(conflict.address, by: conflict.holder))
        }
        return .comesBack
    }

    /// The reason to leave an object out because of its namespace or definition. If the source has no key for the
    /// namespace or the definition, the target does not need one either.
    private func containerOmission(of index: Int) -> Omission? {
        for key in selection.scope.registry.containers(of: selection.objects[index].location) {
            if let now = live[key] {
                if now.isTerminating { return .containerIsTerminating(key) }
            } else if let container = selection.index(of: key), fates[container] != .comesBack {
                return .containerIsGone(key)
            }
        }
        return nil
    }

    /// Leaves out the objects that would lack their owners, their volume or their claim, and in turn their dependents.
    ///
    /// The garbage collector deletes an object whose owners are all gone, and then its dependents. A claim without its
    /// volume is lost, and a volume without its claim is released.
    private mutating func leaveOutUnsupported() {
        var waiting = selection.chosen
        while let index = waiting.popLast() {
            guard fates[index] == .comesBack, let omission = isOrphan(index) ? .ownerIsGone : partnerOmission(of: index)
            else { continue }

            fates[index] = .leftOut(omission)
            waiting += selection.children[index] + selection.parents[index].filter { selection.objects[$0].isClaim }
            if let partner = selection.partnerKey(of: index).flatMap(selection.index(of:)) { waiting.append(partner) }
        }
    }

    /// The reason to leave out a volume because of its claim, or a claim because of its volume; nil if there is none.
    private func partnerOmission(of index: Int) -> Omission? {
        let object = selection.objects[index]
        let key = selection.partnerKey(of: index)
        let coming = key.flatMap(selection.index(of:)).flatMap { fates[$0] == .comesBack ? selection.objects[$0] : nil }
        let partner = key.flatMap { live[$0] } ?? coming
        let partnerIsTerminating = key.flatMap { live[$0] }?.isTerminating == true

        if let uid = object.relations?.claimUID {
            return partner?.mayHave(uid: uid) == true && !partnerIsTerminating ? nil : .claimIsGone(key ?? Bytes())
        }

        guard let key else { return nil }
        guard let volume = partner else { return .volumeIsGone(key) }
        let belongsToClaim =
            object.mayHave(uid: volume.relations?.claimUID)
            && [nil, object.location?.fullName].contains(volume.relations?.claim)
        return belongsToClaim && !partnerIsTerminating ? nil : .volumeIsTaken(key)
    }

    private func hasOwners(_ index: Int) -> Bool { selection.objects[index].relations?.ownerUIDs.isEmpty == false }

    /// True if the garbage collector might delete the object if it came back with its owner references.
    ///
    /// The collector may check an object that has both owners and dependents (see `awaitingOwners`). It also checks the
    /// dependents of a cluster-wide owner that it has not seen yet, and of an owner whose kind is not served yet.
    private func isEndangeredByCollector(_ index: Int) -> Bool {
        guard circumstances.hasGarbageCollector, fates[index] == .comesBack, hasOwners(index) else { return false }

        let parents = selection.parents[index]
        let hasReturningDependents = selection.children[index].contains { fates[$0] == .comesBack && hasOwners($0) }
        if hasReturningDependents, parents.contains(where: hasReturned) { return true }

        let isNamespaced = selection.objects[index].location?.namespace != nil
        return parents.contains { parent in
            guard fates[parent] == .comesBack, let location = selection.objects[parent].location else { return false }
            let definition = selection.scope.registry.definition(of: location)
            let hasClusterWideOwner = isNamespaced && location.namespace == nil
            return hasClusterWideOwner || definition.flatMap(fate(of:)) == .comesBack
        }
    }

    /// True for an object that an interrupted run has written without its owner references. Only `undelete` creates a
    /// key again with the same UID.
    private func lacksOwners(_ index: Int) -> Bool {
        guard fates[index] == .exists, hasOwners(index), hasReturned(index) else { return false }
        return live[selection.objects[index].key]?.relations?.ownerUIDs.isEmpty == true
            && selection.parents[index].contains(where: hasReturned)
    }

    /// True if the object has parents, the source shows them all, and none comes back or stays in the target. A parent
    /// that is terminating there does not stay. Parents are owners, the Service of an IPAddress, and the claim of a
    /// volume, but a volume without owners is left to `partnerOmission(of:)`.
    private func isOrphan(_ index: Int) -> Bool {
        let object = selection.objects[index]
        let parents = selection.parents[index]
        let owners = Set(object.relations?.ownerUIDs ?? [])

        // An owner that the source does not show may be an encrypted object, which may exist.
        guard !parents.isEmpty, parents.count >= owners.count else { return false }
        if owners.isEmpty, object.isVolume { return false }

        return !parents.contains { parent in
            if fates[parent] == .comesBack { return true }
            guard let now = live[selection.objects[parent].key] else { return false }
            return now.continues(selection.objects[parent])
        }
    }
}
