import Primitives
import RemoteStore

/// The reason why a missing key does not come back.
enum Omission: Hashable, Comparable {
    case controlledPod, opaquePod, event, lease, expires, terminating, ownerIsGone
    /// Its namespace or definition, which has this key, is missing or terminating in the target.
    case containerIsGone(Bytes)
    case containerIsTerminating(Bytes)
    /// The IPAddress with this key belongs to another Service now.
    case addressIsTaken(Bytes)
}

/// Decides which keys come back, and in which transactions. It has no I/O.
struct UndeletePlan {
    enum Fate: Equatable {
        case comesBack
        /// The target has the key, and keeps its value.
        case exists
        case leftOut(Omission)
    }

    let selection: UndeleteSelection
    /// The target's values of `selection.relatedKeys`, as far as it has them.
    let live: [Bytes: StoredObject]
    /// By the place in `selection.objects`; nil for an object that was not chosen.
    private var fates: [Fate?]
    private(set) var packing = TransactionPacking()

    init(_ selection: UndeleteSelection, live: [Bytes: StoredObject], limits: TransactionLimits) {
        self.selection = selection
        self.live = live
        fates = Array(repeating: nil, count: selection.objects.count)
        for index in selection.chosen { fates[index] = ownFate(of: index) }
        for index in selection.chosen where fates[index] == .comesBack {
            if let omission = containerOmission(of: index) { fates[index] = .leftOut(omission) }
        }
        leaveOutOrphans()
        packing = TransactionPacking(
            selection.chosen.filter { fates[$0] == .comesBack }, of: selection, limits: limits)
    }

    /// The writes, in their order.
    var transactions: [[StoredObject]] { packing.transactions.map { $0.map { selection.objects[$0] } } }

    /// In the order of their keys.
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

    /// True if a key stays away that would come back after its namespace, its definition or its owner, or with a free
    /// address. Keys that are left out on purpose do not count, and neither do their dependents.
    var hasBlockedKeys: Bool {
        selection.chosen.contains { index in
            switch fates[index] {
            case .leftOut(.containerIsGone), .leftOut(.containerIsTerminating), .leftOut(.addressIsTaken): true
            case .leftOut(.ownerIsGone): selection.parents[index].contains { fates[$0] == nil }
            default: false
            }
        }
    }

    func fate(of key: Bytes) -> Fate? { selection.index(of: key).flatMap { fates[$0] } }

    /// The volumes of claims that come back, if the target has given them to another claim or to none.
    var reassignedVolumes: [StoredObject] {
        selection.chosen.filter { index in
            guard let claim = selection.objects[index].relations?.claimUID,
                let now = live[selection.objects[index].key]?.relations
            else { return false }
            return (now.claimUID != claim || now.isTerminating)
                && selection.parents[index].contains { fates[$0] == .comesBack }
        }.map { selection.objects[$0] }
    }

    /// The objects near the scope that are gone too, and whose owners cannot be read.
    var opaqueOthers: [StoredObject] {
        zip(selection.objects, fates).filter { object, fate in fate == nil && object.isOpaque && object.value != nil }
            .map(\.0)
    }

    /// The part of a transaction that remains after others have created some of its keys. A Service goes with its
    /// address, because two Services must not have the same one.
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
        return transaction.filter { object in
            let service = object.relations?.service.map(registry.serviceKey)
            return !dropped.contains(object.key) && !(service.map(dropped.contains) ?? false)
        }
    }

    private func ownFate(of index: Int) -> Fate {
        let object = selection.objects[index]
        if live[object.key] != nil { return .exists }
        if let transience = object.transience { return .leftOut(transience) }
        if object.isTerminating { return .leftOut(.terminating) }
        let isNamed = !selection.scope.isPrefix && selection.scope.key == object.key
        if object.isOpaque, object.place?.builtInName == "pods", !isNamed { return .leftOut(.opaquePod) }
        for child in selection.children[index].map({ selection.objects[$0] }) {
            guard let service = child.relations?.service, let now = live[child.key], now.relations?.service != service
            else { continue }
            return .leftOut(.addressIsTaken(child.key))
        }
        return .comesBack
    }

    /// A store that had no key for the namespace or the definition does not need one now.
    private func containerOmission(of index: Int) -> Omission? {
        for key in selection.scope.registry.containers(of: selection.objects[index].place) {
            if let now = live[key] {
                if now.isTerminating { return .containerIsTerminating(key) }
            } else if let container = selection.index(of: key), fates[container] != .comesBack {
                return .containerIsGone(key)
            }
        }
        return nil
    }

    /// The garbage collector deletes an object whose owners are all gone, and then its dependents.
    private mutating func leaveOutOrphans() {
        var waiting = selection.chosen
        while let index = waiting.popLast() {
            guard fates[index] == .comesBack, isOrphan(index) else { continue }
            fates[index] = .leftOut(.ownerIsGone)
            waiting += selection.children[index]
        }
    }

    private func isOrphan(_ index: Int) -> Bool {
        let object = selection.objects[index]
        let parents = selection.parents[index]
        let owners = Set(object.relations?.ownerUIDs ?? [])
        // An owner that the source does not show may be an encrypted object, which may exist.
        guard !parents.isEmpty, parents.count >= owners.count else { return false }
        // A volume may exist without its claim.
        if owners.isEmpty, object.relations?.claimUID != nil, selection.scope.names(object.key) { return false }
        return !parents.contains { parent in
            if fates[parent] == .comesBack { return true }
            guard let now = live[selection.objects[parent].key] else { return false }
            return now.mayBe(selection.objects[parent]) && !now.isTerminating
        }
    }
}
