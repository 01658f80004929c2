import MartletPrimitives
import RemoteStore

/// The objects of the source that belong to a scope, and their relations. An object is identified by its index in
/// `objects`.
struct UndeleteSelection {
    let scope: UndeleteScope
    /// The state of the source, in the order of the keys.
    let objects: [StoredObject]
    /// The indices of the scope's objects, their dependents, and the cluster-wide objects that they need, in ascending
    /// order.
    private(set) var chosen: [Int] = []
    /// For each object: its owners, the claim of a volume, or the Service of an address.
    private(set) var parents: [[Int]]
    private(set) var children: [[Int]]
    private let byKey: [Bytes: Int]

    init(_ scope: UndeleteScope, objects unsorted: [StoredObject]) {
        self.scope = scope
        objects = unsorted.sorted { $0.key < $1.key }
        byKey = Dictionary(zip(objects.map(\.key), objects.indices)) { first, _ in first }
        parents = Array(repeating: [], count: objects.count)
        children = parents
        link()
        choose()
    }

    func index(of key: Bytes) -> Int? { byKey[key] }

    /// The namespace and the definition of an object, if the source has them.
    func containers(of index: Int) -> [Int] {
        scope.registry.containers(of: objects[index].location).compactMap { byKey[$0] }
    }

    /// The key of the volume that a claim is bound to, or of the claim that a volume is bound to.
    func partnerKey(of index: Int) -> Bytes? {
        guard let relations = objects[index].relations else { return nil }
        if let volume = relations.volume { return scope.registry.volumeKey(volume) }
        guard relations.claimUID != nil else { return nil }
        return relations.claim.map(scope.registry.claimKey)
            ?? parents[index].map { objects[$0] }.first(where: \.isClaim)?.key
    }

    /// The keys whose values in the target the plan needs.
    var relatedKeys: [Bytes] {
        var keys = Set([scope.registry.systemNamespaceKey].filter { byKey[$0] != nil })
        for index in chosen {
            keys.insert(objects[index].key)
            keys.formUnion(parents[index].map { objects[$0].key })
            keys.formUnion(scope.registry.containers(of: objects[index].location))
            keys.formUnion([partnerKey(of: index), objects[index].accountKey(in: scope.registry)].compactMap { $0 })
        }
        return keys.sorted()
    }

    private mutating func link() {
        var byUID: [String: Int] = [:]
        for (index, object) in objects.enumerated() {
            if let uid = object.relations?.uid, !uid.isEmpty { byUID[uid] = index }
        }

        for (index, object) in objects.enumerated() {
            guard let relations = object.relations else { continue }
            let service = relations.service.flatMap { byKey[scope.registry.serviceKey($0)] }
            let named = relations.claim.flatMap { byKey[scope.registry.claimKey($0)] }
            let claim = relations.claimUID.flatMap { byUID[$0] } ?? named.flatMap { objects[$0].isOpaque ? $0 : nil }
            let holders = [claim, service].compactMap { $0 }

            parents[index] = Set(relations.ownerUIDs.compactMap { byUID[$0] } + holders).subtracting([index]).sorted()
            for parent in parents[index] { children[parent].append(index) }
        }
    }

    private mutating func choose() {
        var waiting = objects.indices.filter { scope.contains(objects[$0].key, at: objects[$0].location) }
        var found = Set(waiting)

        // Custom objects under a prefix are useless without their definition, so the definition is chosen too.
        let hasDefinitions = scope.isPrefix && scope.deletion == nil
        let definitions =
            hasDefinitions ? waiting.flatMap(containers).filter { objects[$0].location?.isDefinition == true } : []

        while let index = waiting.popLast() {
            // A volume that does not record its claim's UID is not a child of the claim, so the binding is followed
            // separately.
            let partner = [partnerKey(of: index).flatMap { byKey[$0] }].compactMap { $0 }
                .filter { objects[index].isClaim || parents[index].contains($0) }
            waiting += (children[index] + partner).filter { found.insert($0).inserted }
        }

        chosen = found.union(definitions).sorted()
    }
}
