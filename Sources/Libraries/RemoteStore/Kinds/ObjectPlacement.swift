import MartletClient

/// The location of a stored object, whether or not an API server would look for it there.
package struct ObjectPlacement: Sendable {
    /// A resource whose path and scope fit the key.
    package let resource: Resource
    package let namespace: String?
    package let name: String
    package let key: String
}

extension ObjectPlacement {
    /// Derives the location from the key, without a definition. Returns nil if the key does not fit the object that it
    /// holds, for example because it belongs to another store whose prefix begins with this store's prefix.
    init?(key: String, header: ObjectHeader, root: String) {
        let parts = Self.parts(of: key, root: root)
        let names = [header.namespace, header.name].compactMap { $0 }
        let directory = parts.dropLast(names.count)
        guard 1...2 ~= directory.count, haveSameBytes(Array(parts.suffix(names.count)), names) else { return nil }

        let path = directory.joined(separator: "/")
        var resource = KubernetesKinds.kind(path: path)?.resource
        if resource == nil, directory.count == 1 {
            resource = Resource(group: "", name: path, isNamespaced: true, path: path)
        } else if resource == nil, parts[0].contains(".") || parts[0] == Resource.group(ofAPIVersion: header.apiVersion)
        {
            resource = Resource(group: parts[0], name: parts[1], isNamespaced: true, path: path)
        }

        guard let resource = resource?.scoped(isNamespaced: header.namespace != nil) else { return nil }
        self.init(resource: resource, namespace: header.namespace, name: header.name, key: key)
    }

    /// The parts of a key after the store's prefix.
    static func parts(of key: String, root: String) -> [String] {
        key.utf8.dropFirst(root.utf8.count).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }
}

extension ObjectStore {
    /// Limits the search for kinds below a prefix that has many other keys.
    private static let directoriesMax = 2000

    /// The kinds of the stored objects, other than those at built-in paths. Reads one object of each directory.
    func storedKinds(group: String = "") async throws(ObjectStoreError) -> [ObjectKind] {
        var kinds: [ObjectKind] = []
        var start: [UInt8]?
        let prefix = group.isEmpty ? root : "\(root)\(group)/"

        for _ in 0..<Self.directoriesMax {
            let page: StorageClient.Page
            do throws(ObjectStoreError) { page = try await storage.page(prefix, from: start, limit: 1) } catch {
                // A user whose role covers only some objects can still name them as PLURAL.GROUP.
                guard error.code == .forbidden else { throw error }
                break
            }
            guard let record = page.records.first else { break }

            let parts = ObjectPlacement.parts(of: record.key, root: root)
            let beginsWithGroup = parts.count > 2 && parts[0].contains(".")
            var path = parts.prefix(beginsWithGroup ? 2 : 1).joined(separator: "/")
            if let header = ObjectHeader(record.value),
                let resource = ObjectPlacement(key: record.key, header: header, root: root)?.resource
            {
                path = resource.path
                if KubernetesKinds.kind(path: path) == nil {
                    kinds.append(ObjectKind(name: header.kind, resource: resource, source: .stored))
                }
            }

            // The next read skips the other objects of this directory.
            let directory = Array((root + path + "/").utf8)
            start = record.keyBytes.starts(with: directory) ? KeyRange.prefixEnd(directory) : record.keyBytes + [0]
        }
        return kinds
    }

    /// The objects of a kind whose keys do not fit the path or the scope of its resource. They were applied before
    /// their definition, or by a release that accepted a built-in kind in a wrong group.
    func misplacedObjects(of kind: ObjectKind) async throws(ObjectStoreError) -> [ObjectPlacement] {
        guard kind.source != .given, kind.source != .guessed else { return [] }

        var found: [ObjectPlacement] = []
        func location(_ key: String, in resource: Resource) -> ObjectPlacement? {
            guard let (namespace, name) = layout.split(key, resource), !name.utf8.contains(UInt8(ascii: "/")) else {
                return nil
            }
            return ObjectPlacement(
                resource: resource.scoped(isNamespaced: namespace != nil), namespace: namespace, name: name, key: key)
        }

        do throws(ObjectStoreError) {
            // This scan finds objects with the right path and the wrong scope. A guessed resource is always namespaced,
            // so namespaced built-in kinds, which have many objects, need no scan.
            if kind.source != .builtIn || !kind.resource.isNamespaced {
                try await storage.forEach(root + kind.resource.path + "/", keysOnly: true) { record in
                    guard let location = location(record.key, in: kind.resource), location.resource != kind.resource
                    else {
                        return
                    }
                    found.append(location)
                }
            }

            for resource in try await guessedResources(of: kind) {
                try await storage.forEach(root + resource.path + "/") { record in
                    guard ObjectHeader(record.value)?.kind.lowercased() == kind.name.lowercased() else { return }
                    if let location = location(record.key, in: resource) { found.append(location) }
                }
            }
        } catch {
            // A role may cover only some objects, and a server may limit the operations of a transaction.
            guard error.code == .forbidden || error.code == .other else { throw error }
        }
        return found
    }

    /// The other paths that may hold objects of the kind.
    private func guessedResources(of kind: ObjectKind) async throws(ObjectStoreError) -> [Resource] {
        let guess = kind.guess
        guard kind.source == .builtIn else {
            let given = try await storedKinds(group: guess.group)
                .filter { $0.name == kind.name && $0.resource.group == guess.group && $0.resource.path != guess.path }
            var resources: [Resource] = []
            for resource in [guess] + given.map(\.resource) where resource.path != kind.resource.path {
                let rival = try await storage.get("\(root)\(KindDefinition.resource.path)/\(resource.fullName)").record
                if rival == nil { resources.append(resource) }
            }
            return resources
        }

        let resources = KubernetesKinds.groups.sorted().map { Resource(group: $0, name: guess.name) }
            .filter { $0.path != kind.resource.path }
        let occupied = try await storage.occupied(resources.map { root + $0.path + "/" })
        return resources.filter { occupied.contains(root + $0.path + "/") }
    }
}

/// Finds objects by name whose keys do not fit their resource. It searches the store once for each kind.
package struct MisplacedObjects {
    private let store: ObjectStore
    private var byKind: [ObjectKind: [String: [ObjectPlacement]]] = [:]

    package init(in store: ObjectStore) { self.store = store }

    /// The misplaced objects to which this name can refer. Objects in the given namespace come first.
    mutating func find(
        _ kind: ObjectKind, name: String, namespace: String?
    ) async throws(ObjectStoreError) -> [ObjectPlacement] {
        if byKind[kind] == nil {
            byKind[kind] = Dictionary(grouping: try await store.misplacedObjects(of: kind), by: \.name)
        }

        let named = (byKind[kind]?[name] ?? []).filter { $0.name.hasSameBytes(as: name) }
        let others = named.filter { $0.namespace != namespace && ($0.namespace == nil || !kind.resource.isNamespaced) }
        return named.filter { $0.namespace == namespace } + others
    }

    /// The one misplaced object that a user means by this name; nil if there is none. Throws if there are several.
    package mutating func only(
        _ kind: ObjectKind, name: String, namespace: String?
    ) async throws(ObjectStoreError) -> ObjectPlacement? {
        var locations = try await find(kind, name: name, namespace: namespace)
        // Objects of a cluster-scoped kind can be misplaced in several namespaces. The user's namespace selects among
        // them.
        if namespace != nil { locations.removeAll { $0.namespace != nil && $0.namespace != namespace } }
        guard locations.count > 1 else { return locations.first }

        let keys = locations.map(\.key).joined(separator: ", ")
        throw .invalid("several misplaced objects are named \(name) (\(keys)): add their namespace or their group")
    }
}
