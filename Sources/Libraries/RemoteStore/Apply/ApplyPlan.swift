/// The changes that a set of manifests makes to the stored objects, computed before anything is written.
struct ApplyPlan: Sendable {
    /// The change of one object.
    struct Step: Sendable {
        let change: ObjectChange
        /// The index of the object's manifest; nil if the input lacks the object.
        let index: Int?
        /// The stored object, at its old key if it moves; nil if there is none.
        let live: StorageClient.Record?
        /// The bytes to store; nil if the object is unchanged or pruned.
        let value: [UInt8]?
    }

    /// The objects of the input that have the same `apiVersion` and `kind`.
    private struct Batch {
        let kind: ObjectKind
        let remark: KindResolver.Remark?
        let firstIndex: Int
        var count = 0
    }

    let store: ObjectStore
    let manifests: [ManifestObject]
    let options: ApplyOptions
    /// True for a diff. A diff also shows the changes that an apply would refuse without an option that forces them.
    let isPreview: Bool
    let resolver: KindResolver

    /// First the objects of the input, then other objects that move, and last the deletions.
    var steps: [Step] = []
    /// The problems of the plan, one line each. Any problem prevents all writes.
    var refusals: [String] = []
    var warnings: [String]
    private var missingDefinitionWarnings: Set<String> = []

    /// Computes the change of each object. Only reads the store.
    init(
        _ input: Manifests, store: ObjectStore, options: ApplyOptions, isPreview: Bool = false
    ) async throws(ObjectStoreError) {
        self.store = store
        self.options = options
        self.isPreview = isPreview
        manifests = input.entries
        warnings = input.warnings
        resolver = try await KindResolver(for: input.objects, in: store, resource: options.resource)

        if options.prune?.selector.isEmpty == true {
            refusals.append("an empty selector would prune all objects that were ever applied")
            return
        }
        try await addManifests()
        guard refusals.isEmpty else { return }

        let deletions = try await deletions()
        try await followDefinitions(sparing: deletions)
        try await add(deletions)

        // The run that stored the objects has warned already, and cron mails every line on standard error.
        if changesNothing { warnings = warnings.filter { !missingDefinitionWarnings.contains($0) } }
    }

    /// Adds a step for each object of the input, or a refusal if the object cannot be applied.
    private mutating func addManifests() async throws(ObjectStoreError) {
        var batches: [String: Batch] = [:]
        var indexByKey: [[UInt8]: Int] = [:]
        var misplaced = MisplacedObjects(in: store)
        var moving: Set<String> = []
        // The kind of the objects at each path that no definition describes.
        var owners = Dictionary(resolver.stored.map { ($0.resource.path, $0.name) }) { first, _ in first }

        for (index, manifest) in manifests.enumerated() {
            let apiVersion = manifest.object.apiVersion
            let type = "\(apiVersion) \(manifest.object.kind)"
            if batches[type] == nil {
                let kind = resolver.kind(of: manifest.object)
                let remark = resolver.remark(on: kind, apiVersion: apiVersion)
                batches[type] = Batch(kind: kind, remark: remark, firstIndex: index)
            }
            batches[type]?.count += 1

            guard let batch = batches[type], let (object, key) = check(manifest, batch) else { continue }
            let resource = batch.kind.resource
            if let first = indexByKey[Array(key.utf8)] {
                if withResolvedNamespace(manifests[first].object, in: resource) == object { continue }
                let other = manifests[first].problem("", "the same object")
                refusals.append(manifest.problem("metadata.name", "duplicate of \(other), with other content"))
                continue
            }
            indexByKey[Array(key.utf8)] = index

            let live = try await storedRecord(of: object, batch.kind, at: key, misplaced: &misplaced, moving: &moving)
            if !batch.kind.isKnown, live == nil {
                // The kind of a path without a definition is read from its first object, so two kinds cannot share a
                // path.
                let owner = owners[resource.path] ?? object.kind
                owners[resource.path] = owner
                guard owner.isEmpty || owner.lowercased() == object.kind.lowercased() else {
                    let message = "\(object.kind) cannot share \(resource.fullName) with the kind \(owner)"
                    refusals.append(manifest.problem("kind", message))
                    continue
                }
            }

            if let step = step(index, resource, key, live) { steps.append(step) }
        }

        addWarnings(for: batches)
    }

    /// Reads the stored record of an object; nil if the object is new.
    ///
    /// - Parameter moving: the keys of the misplaced objects that a manifest has already claimed.
    private mutating func storedRecord(
        of object: Unstructured, _ kind: ObjectKind, at key: String, misplaced: inout MisplacedObjects,
        moving: inout Set<String>
    ) async throws(ObjectStoreError) -> StorageClient.Record? {
        var live = try await store.storage.get(key).record

        // An object that was stored before its definition may have another key, from which it must move.
        if kind.source == .defined {
            for location in try await misplaced.find(kind, name: object.name, namespace: object.namespace)
            where moving.insert(location.key).inserted {
                guard let record = try await store.storage.get(location.key).record,
                    record.object?.kind == object.kind
                else { continue }
                if let live { refuseMove(of: record, to: key, rival: live.key) } else { live = record }
            }
        }
        return live
    }

    /// Adds one warning for each batch with a remark, instead of one for each of its objects.
    private mutating func addWarnings(for batches: [String: Batch]) {
        for batch in batches.values.sorted(by: { $0.firstIndex < $1.firstIndex }) {
            guard let remark = batch.remark, !remark.isRefusal else { continue }
            let count = batch.count > 1 ? " (\(batch.count) objects)" : ""
            let warning = manifests[batch.firstIndex].problem(remark.field, remark.message + count)
            warnings.append(warning)
            if remark.isAboutMissingDefinition { missingDefinitionWarnings.insert(warning) }
        }
    }

    /// Records the problems that are visible without the stored object. Returns the object with its namespace, and its
    /// key; nil if the kind, the namespace or the name is refused.
    private mutating func check(_ manifest: ManifestObject, _ batch: Batch) -> (object: Unstructured, key: String)? {
        if let remark = batch.remark, remark.isRefusal {
            refusals.append(manifest.problem(remark.field, remark.message))
            return nil
        }

        let resource = batch.kind.resource
        let object = withResolvedNamespace(manifest.object, in: resource)
        if let own = object.namespace, let wanted = options.namespace, own != wanted {
            let message = "\"\(own)\" is not the \"\(wanted)\" of \(options.names.namespace)"
            refusals.append(manifest.problem("metadata.namespace", message))
            return nil
        }

        refusals += FieldTypes.problems(of: object.fields, in: resource).map { manifest.problem($0.field, $0.message) }
        if resource == KindDefinition.resource, let remark = KindDefinition.remark(on: object) {
            warnings.append(manifest.problem(remark.field, remark.message))
        }

        do throws(ObjectStoreError) {
            return (object, try store.key(resource, namespace: object.namespace, name: object.name))
        } catch {
            refusals.append(manifest.problem("metadata", error.message))
            return nil
        }
    }

    private func withResolvedNamespace(_ object: Unstructured, in resource: Resource) -> Unstructured {
        var object = object
        // Tools such as Helm give every object a namespace, and kubectl drops it.
        object.namespace = resource.isNamespaced ? object.namespace ?? options.namespace ?? "default" : nil
        return object
    }

    /// The change for one manifest; nil after a refusal. `live` has another key if the object moves.
    mutating func step(_ index: Int, _ resource: Resource, _ key: String, _ live: StorageClient.Record?) -> Step? {
        let manifest = manifests[index]
        var wanted = withResolvedNamespace(manifest.object, in: resource)
        Self.removeServerFields(&wanted)

        var stored: Unstructured?
        var result: Unstructured
        if let live {
            guard var object = storedObject(live, for: manifest) else { return nil }
            if !live.key.hasSameBytes(as: key) { LastApplied.move(&object, to: wanted.namespace) }
            guard let merged = merge(manifest, wanted, into: object, resource) else { return nil }
            stored = object
            result = merged
            result.prepareForUpdate(from: object)
        } else {
            // An exported object gets a new uid and version.
            result = Unstructured(fields: wanted.fields.withoutNulls.object ?? [:])
            result.prepareForCreation()
        }

        if !LastApplied.record(wanted.fields, in: &result) {
            let message =
                "have \(LastApplied.annotationBytes(of: result)) bytes. An API server refuses every change of an "
                + "object with more than \(LastApplied.annotationBytesMax)"
            warnings.append(manifest.problem("metadata.annotations", message))
        }

        let previousKey = live.flatMap { $0.key.hasSameBytes(as: key) ? nil : $0.key }
        let action: ObjectChange.Action
        if live == nil {
            action = .created
        } else if previousKey != nil {
            action = .moved
        } else if result == stored {
            action = .unchanged
        } else {
            action = .configured
        }

        let change = ObjectChange(
            action: action, kind: wanted.kind, resource: resource, namespace: wanted.namespace, name: wanted.name,
            key: key, previousKey: previousKey)
        return Step(change: change, index: index, live: live, value: action == .unchanged ? nil : result.fields.bytes)
    }

    /// The stored object, if the manifest may change it.
    private mutating func storedObject(_ live: StorageClient.Record, for manifest: ManifestObject) -> Unstructured? {
        guard let stored = live.object else {
            let form =
                Encryption(live.value)?.description
                ?? (ObjectHeader.isProtobuf(live.value) ? "as protobuf, by an API server" : "in an unknown format")
            refusals.append(manifest.problem("", "\(live.key) is stored \(form): apply does not change it"))
            return nil
        }

        func type(_ object: Unstructured) -> String {
            "\(Resource.group(ofAPIVersion: object.apiVersion))/\(object.kind.lowercased())"
        }
        let isOtherKind = type(stored) != type(manifest.object) && !stored.kind.isEmpty && !stored.apiVersion.isEmpty
        if isOtherKind, resolver.kind(of: manifest.object).source != .builtIn {
            let message = "\(live.key) holds an object of another kind, \(stored.kind) of \(stored.apiVersion)"
            refusals.append(manifest.problem("kind", message))
            return nil
        }

        if let uid = manifest.object.uid, uid != stored.uid {
            refusals.append(manifest.problem("metadata.uid", "the stored object has the uid \(stored.uid ?? "?")"))
            return nil
        }

        if let version = manifest.object.resourceVersion, version.rawValue != live.modRevision {
            refusals.append(
                manifest.problem(
                    "metadata.resourceVersion",
                    "the stored object has version \(live.modRevision): get it again, and repeat your change"))
            return nil
        }

        return stored
    }

    /// The merged object, without a last-applied annotation; nil after a conflict.
    private mutating func merge(
        _ manifest: ManifestObject, _ wanted: Unstructured, into stored: Unstructured, _ resource: Resource
    ) -> Unstructured? {
        let last = LastApplied.manifest(of: stored, wanted: wanted.fields)
        if last?.isComplete == false {
            let message =
                "has too many fields to record them all, and another client has changed it since the last apply. "
                + "Fields that the manifest has dropped may stay"
            warnings.append(manifest.problem("", "\(resource.title(kind: wanted.kind, name: wanted.name)) \(message)"))
        }

        let merge = ThreeWayMerge(
            last: last?.value, wanted: wanted.fields, live: LastApplied.removed(from: stored).fields,
            mergesLists: KubernetesKinds.kind(path: resource.path) != nil,
            hidesValues: hidesValues(of: [wanted, stored], in: resource))
        guard options.forcesConflicts || isPreview || merge.conflicts.isEmpty else {
            let remedy = "\(options.names.forceConflicts) overwrites it"
            refusals += merge.conflicts.map { manifest.problem($0.field, "conflict: \($0.message) (\(remedy))") }
            return nil
        }
        return Unstructured(fields: merge.result.object ?? [:])
    }

    func hidesValues(of versions: [Unstructured], in resource: Resource) -> Bool {
        !options.showsSecrets && versions.contains { SecretMask.applies(to: $0, in: resource) }
    }

    /// Removes the fields that the store and controllers set.
    static func removeServerFields(_ object: inout Unstructured) {
        object["status"] = nil

        var metadata = object["metadata"]?.object ?? [:]
        let fields = [
            "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp",
            "deletionGracePeriodSeconds", "managedFields", "selfLink",
        ]
        for field in fields { metadata.removeValue(forKey: field) }

        // Annotations with the value null must stay, because null requests their removal.
        if var annotations = metadata["annotations"]?.object {
            for key in LastApplied.annotations { annotations.removeValue(forKey: key) }
            metadata["annotations"] = annotations.isEmpty ? nil : .object(annotations)
        }
        object["metadata"] = .object(metadata)
    }
}
