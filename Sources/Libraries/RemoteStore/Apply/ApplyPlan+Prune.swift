/// Finds the objects that were applied earlier and that the input lacks.
extension ApplyPlan {
    /// The namespaces and the paths of custom resources that have objects.
    struct Occupancy {
        private var namespaces: Set<String> = []
        private var paths: Set<String> = []

        /// Reads only the key, so that encrypted objects count too.
        mutating func add(_ key: String, root: String) {
            let parts = ObjectPlacement.parts(of: key, root: root)
            guard parts.count > 2 else { return }

            paths.insert("\(parts[0])/\(parts[1])")

            // A key of the form `GROUP/PLURAL/NAME` belongs to a cluster-scoped object.
            let hasNamespace = parts.count > 3 || !parts[0].contains(".")
            if hasNamespace { namespaces.insert(parts[parts.count - 2]) }
        }

        /// True if the step deletes a Namespace or a definition that has objects.
        func spares(_ step: Step) -> Bool {
            let change = step.change
            guard change.isOfContainer else { return false }
            guard change.resource == KindDefinition.resource else { return namespaces.contains(change.name) }

            let kind = step.live?.object.flatMap(KindDefinition.init)?.kind
            return [kind?.resource, kind?.guess, KindResolver.parse(change.name)]
                .contains { $0.map { paths.contains($0.path) } ?? false }
        }
    }

    /// The steps for all objects that the selector chooses, in order of keys. They have not passed the guards yet.
    mutating func deletions() async throws(ObjectStoreError) -> [Step] {
        guard let prune = options.prune else { return [] }

        let inputMatches = manifests.contains { prune.selector.matches($0.object.labels) }
        guard inputMatches || prune.isForced else {
            warnings.append(
                "nothing is pruned, because no object of the input matches the selector. Check the selector and the "
                    + "files; \(options.names.forcePrune) prunes anyway")
            return []
        }

        var siblings: SiblingNamespaces?
        if !prune.isForced {
            siblings = SiblingNamespaces(of: namespacedInput, root: store.root, selector: prune.selector)
        }

        let kept = Set(steps.compactMap { $0.live?.keyBytes } + steps.map { Array($0.change.key.utf8) })
        var found: [Step] = []
        var encrypted: [String] = []
        try await store.storage.forEach(store.root) { [self] record in
            guard !kept.contains(record.keyBytes) else { return }
            siblings?.add(record)
            if let step = deletion(of: record) { found.append(step) }
            guard Encryption(record.value) != nil else { return }
            let namespace = ObjectPlacement.parts(of: record.key, root: store.root).dropLast().last
            if options.namespace == nil || options.namespace == namespace { encrypted.append(record.key) }
        }

        if let first = encrypted.first {
            warnings.append(
                "the labels of encrypted objects cannot be read, so they are not pruned (use kubectl): \(first)"
                    + (encrypted.count > 1 ? " and \(encrypted.count - 1) more" : ""))
        }

        return withoutNamesakes(sparing(siblings?.examples ?? [:], among: found))
    }

    /// The objects that tell which namespaces the input is for.
    private var namespacedInput: [ObjectChange] {
        let namespaced = steps.filter { $0.change.namespace != nil }

        // An object without a definition and without a namespace is in `default` only by a guess.
        let certain = namespaced.filter { step in
            guard let object = step.index.map({ manifests[$0].object }) else { return false }
            return object.namespace != nil || resolver.kind(of: object).isKnown
        }
        return (certain.isEmpty ? namespaced : certain).map(\.change)
    }

    /// Drops the deletions in the sibling namespaces, with one warning for each namespace. If it spares one, it also
    /// spares the cluster-scoped objects, because nothing tells which pipeline they belong to.
    private mutating func sparing(_ siblings: [String: ObjectChange], among deletions: [Step]) -> [Step] {
        let affected = Set(deletions.compactMap(\.change.namespace))
        let spared = siblings.filter { affected.contains($0.key) }.sorted { $0.key < $1.key }
        guard !spared.isEmpty else { return deletions }

        for (namespace, example) in spared {
            warnings.append(
                "namespace \(namespace) is not pruned, because it may belong to another pipeline: the input is only "
                    + "for namespace \(example.namespace ?? ""), and both contain \(example.title). "
                    + "\(options.names.forcePrune) prunes it anyway")
        }

        for step in deletions where step.change.namespace == nil {
            warnings.append(
                "\(step.change.title) is not pruned, because it is cluster-scoped and may belong to the pipeline of "
                    + "namespace \(spared[0].key). \(options.names.forcePrune) prunes it anyway")
        }

        return deletions.filter { step in
            guard let namespace = step.change.namespace else { return false }
            return siblings[namespace] == nil
        }
    }

    /// Drops the deletions of objects that a manifest with a misspelt group or kind probably refers to, with a warning
    /// for each.
    private mutating func withoutNamesakes(_ deletions: [Step]) -> [Step] {
        let unknown = steps.filter { $0.index.map { !resolver.kind(of: manifests[$0].object).isKnown } ?? false }
        let byName = Dictionary(grouping: unknown.map(\.change), by: \.name)

        var remaining: [Step] = []
        for step in deletions {
            let old = step.change
            let namesake = byName[old.name]?.first { new in
                let group = new.resource.group
                let isSameKind =
                    new.kind.lowercased() == old.kind.lowercased()
                    || group == old.resource.group && KubernetesKinds.groups.contains(group)
                return isSameKind && (new.namespace == old.namespace || new.namespace == nil || old.namespace == nil)
            }

            guard let namesake else {
                remaining.append(step)
                continue
            }
            warnings.append(
                "\(old.key) is not pruned, because \(namesake.title) of the input has no definition and may mean "
                    + "this object: check its apiVersion and kind")
        }
        return remaining
    }

    /// The step that deletes a stored object; nil if it is not to be pruned.
    func deletion(of record: StorageClient.Record) -> Step? {
        guard let selector = options.prune?.selector, let header = ObjectHeader(record.value),
            selector.matches(header.labels), options.namespace == nil || options.namespace == header.namespace,
            LastApplied.isRecorded(in: header),
            let location = ObjectPlacement(key: record.key, header: header, root: store.root)
        else { return nil }

        let change = ObjectChange(
            action: .pruned, kind: header.kind, resource: location.resource, namespace: location.namespace,
            name: location.name,
            key: record.key, previousKey: nil)
        return Step(change: change, index: nil, live: record, value: nil)
    }

    /// Adds the deletions. Namespaces and definitions come last, and only if the plan leaves them without objects.
    mutating func add(_ deletions: [Step]) async throws(ObjectStoreError) {
        for step in deletions where !step.change.isOfContainer { addGuarded(step) }

        let containers = deletions.filter(\.change.isOfContainer)
        guard !containers.isEmpty else { return }

        let vacated = steps.compactMap { $0.change.action == .pruned ? $0.change.key : $0.change.previousKey }
        var occupancy = try await occupancy(without: Set(vacated))
        for step in steps where step.value != nil { occupancy.add(step.change.key, root: store.root) }

        for step in containers {
            if occupancy.spares(step) { warnings.append(Self.notPrunedWarning(for: step)) } else { addGuarded(step) }
        }
    }

    func occupancy(without vacated: Set<String> = []) async throws(ObjectStoreError) -> Occupancy {
        var occupancy = Occupancy()
        try await store.storage.forEach(store.root, keysOnly: true) { record in
            if !vacated.contains(record.key) { occupancy.add(record.key, root: store.root) }
        }
        return occupancy
    }

    static func notPrunedWarning(for step: Step) -> String {
        "\(step.change.title) is not pruned, because it still has objects"
    }

    /// The reason why `DeletionGuard` forbids the deletion; nil if it allows it.
    func objection(to step: Step) -> String? {
        var guards = DeletionGuard()
        guards.allowsProtobuf = options.prune?.allowsProtobuf == true || options.bypassesAPIServer
        guards.ignoresFinalizers = options.prune?.ignoresFinalizers == true
        return guards.objection(to: step.live?.value ?? [], in: step.change.resource, names: options.names)
            .map { "cannot prune: \(step.change.key)\($0)" }
    }

    private mutating func addGuarded(_ step: Step) {
        if let objection = objection(to: step) {
            if isPreview { warnings.append(objection) } else { refusals.append(objection) }
        }
        steps.append(step)
    }
}

extension ObjectChange {
    /// True for a Namespace or a definition, without which other objects cannot exist.
    var isOfContainer: Bool {
        namespace == nil && (resource.path == "namespaces" || resource == KindDefinition.resource)
    }
}
