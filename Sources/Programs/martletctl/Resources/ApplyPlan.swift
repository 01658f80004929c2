import Client
import EtcdAPI
import FoundationEssentials
import RemoteStore
import ToolSupport

/// The changes that a set of manifests makes to the stored objects, computed before anything is written.
struct ApplyPlan: Sendable {
    enum Action: String, Sendable {
        case created
        case configured
        case unchanged
    }

    /// The change of one object.
    struct Step: Sendable {
        let manifest: ManifestObject
        let resource: Resource
        let key: String
        let action: Action
        /// The stored object; nil if there is none.
        let live: StorageClient.Record?
        /// The new object.
        let result: Unstructured

        /// The object's name in kubectl's form: `deployment.apps/web`.
        var name: String { ApplyPlan.name(resource, manifest.object.kind, result.name) }
    }

    private(set) var steps: [Step] = []
    /// The problems of the plan, one line each. Any problem prevents all writes.
    private(set) var refusals: [String] = []

    static func name(_ resource: Resource, _ kind: String, _ name: String) -> String {
        TerminalText.line("\(kind.lowercased())\(resource.group.isEmpty ? "" : "." + resource.group)/\(name)")
    }

    /// The options for the whole set.
    struct Options: Sendable {
        var namespace: String?
        /// True to overwrite fields that others have changed.
        var forcesConflicts = false

        init() {}
    }

    /// Computes the change of each object. Only reads the store.
    static func make(
        _ manifests: [ManifestObject], store: ObjectStore, resolver: KindResolver, options: Options
    ) async throws(ObjectStoreError) -> ApplyPlan {
        var plan = ApplyPlan()
        var seen: [[UInt8]: ManifestObject] = [:]
        for manifest in manifests {
            var object = manifest.object
            let resource = resolver.resource(of: object)
            if let problem = place(&object, resource, manifest, options.namespace) {
                plan.refusals.append(problem)
                continue
            }
            plan.refusals += FieldTypes.problems(of: object.fields, in: resource).map {
                manifest.problem($0.field, $0.message)
            }
            let key: String
            do throws(ObjectStoreError) {
                key = try store.key(resource, namespace: object.namespace, name: object.name)
            } catch {
                plan.refusals.append(manifest.problem("metadata", error.message))
                continue
            }
            if let other = seen.updateValue(manifest, forKey: Array(key.utf8)) {
                plan.refusals.append(
                    manifest.problem("metadata.name", "duplicate of \(other.problem("", "the same object"))"))
                continue
            }
            let live = try await store.storage.get(key).record
            plan.add(manifest, object, resource, key, live, options)
        }
        return plan
    }

    /// Sets the object's namespace, or reports a problem if the object cannot have it.
    private static func place(
        _ object: inout Unstructured, _ resource: Resource, _ manifest: ManifestObject, _ wanted: String?
    ) -> String? {
        guard resource.isNamespaced else {
            // Tools such as Helm give every object a namespace, and kubectl drops it.
            object.namespace = nil
            return nil
        }
        if let own = object.namespace, let wanted, own != wanted {
            return manifest.problem("metadata.namespace", "\"\(own)\" is not the \"\(wanted)\" of --namespace")
        }
        object.namespace = object.namespace ?? wanted ?? "default"
        return nil
    }

    private mutating func add(
        _ manifest: ManifestObject, _ object: Unstructured, _ resource: Resource, _ key: String,
        _ live: StorageClient.Record?, _ options: Options
    ) {
        var wanted = object
        let (uid, version) = (wanted.uid, wanted.resourceVersion)
        Self.removeServerFields(&wanted)
        var annotated = wanted
        annotated.annotations[ThreeWayMerge.annotation] = String(decoding: wanted.fields.bytes, as: UTF8.self) + "\n"
        guard let live else {
            // An exported object gets a new uid and version.
            annotated.fields = annotated.fields.withoutNulls
            annotated.prepareForCreation()
            steps.append(
                Step(
                    manifest: manifest, resource: resource, key: key, action: .created, live: nil, result: annotated))
            return
        }
        guard let stored = Self.decode(live) else {
            let form =
                Encryption(live.value)?.description
                ?? (ObjectHeader.isProtobuf(live.value) ? "as protobuf, by an API server" : "in a form not known here")
            refusals.append(manifest.problem("", "\(key) is stored \(form): apply does not change it"))
            return
        }
        if let uid, uid != stored.uid {
            refusals.append(manifest.problem("metadata.uid", "the stored object has the uid \(stored.uid ?? "?")"))
            return
        }
        if let version, version.rawValue != live.modRevision {
            refusals.append(
                manifest.problem(
                    "metadata.resourceVersion",
                    "the stored object has version \(live.modRevision): get it again, and repeat your change"))
            return
        }
        merge(manifest, wanted, annotated, stored, resource, key, live, options)
    }

    private mutating func merge(
        _ manifest: ManifestObject, _ wanted: Unstructured, _ annotated: Unstructured, _ stored: Unstructured,
        _ resource: Resource, _ key: String, _ live: StorageClient.Record, _ options: Options
    ) {
        let text = stored.annotations[ThreeWayMerge.annotation]
        let last = text.flatMap { try? JSONValue(parsing: $0.utf8) }
        let isBuiltIn = KubernetesKinds.kind(group: resource.group, plural: resource.name) != nil
        var bare = stored
        bare.annotations[ThreeWayMerge.annotation] = nil
        let merge = ThreeWayMerge(last: last, wanted: wanted.fields, live: bare.fields, mergesLists: isBuiltIn)
        if !options.forcesConflicts, !merge.conflicts.isEmpty {
            refusals += merge.conflicts.map { conflict in
                manifest.problem(conflict.field, "conflict: \(conflict.message) (--force-conflicts overwrites it)")
            }
            return
        }
        var result = Unstructured(fields: merge.result.object ?? [:])
        result.annotations[ThreeWayMerge.annotation] = annotated.annotations[ThreeWayMerge.annotation]
        result.prepareForUpdate(from: stored)
        steps.append(
            Step(
                manifest: manifest, resource: resource, key: key, action: result == stored ? .unchanged : .configured,
                live: live, result: result))
    }

    /// Removes the fields that the store and controllers set.
    private static func removeServerFields(_ object: inout Unstructured) {
        object["status"] = nil
        var metadata = object["metadata"] ?? [:]
        let fields = [
            "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp",
            "deletionGracePeriodSeconds", "managedFields", "selfLink",
        ]
        for field in fields {
            metadata[field] = nil
        }
        // Removes only this annotation. Annotations with the value null must stay, because null requests their removal.
        if var annotations = metadata["annotations"]?.object {
            annotations[ThreeWayMerge.annotation] = nil
            metadata["annotations"] = annotations.isEmpty ? nil : .object(annotations)
        }
        object["metadata"] = metadata
    }

    /// The stored object as a tree; nil unless it is JSON or YAML.
    static func decode(_ record: StorageClient.Record) -> Unstructured? {
        guard !ObjectHeader.isProtobuf(record.value), let value = try? JSONValue(parsing: record.value) else {
            return nil
        }
        return value.object.map { Unstructured(fields: $0) }
    }

    // MARK: Writing

    /// Writes one object. Returns false if the stored object has changed since the plan was made.
    static func write(_ step: Step, store: ObjectStore) async throws(ObjectStoreError) -> Bool {
        let outcome = try await store.storage.put(
            step.key, step.result.fields.bytes, expected: step.live?.modRevision ?? 0)
        if case .done = outcome { return true }
        return false
    }

    /// Writes all changes in one transaction. Returns false if any object of the set has changed since the plan was
    /// made.
    func writeAtomically(_ client: EtcdClient) async throws(ClientError) -> Bool {
        try await client.txn(atomicRequest).succeeded
    }

    /// The transaction that writes all changes.
    var atomicRequest: Etcdserverpb_TxnRequest {
        var request = Etcdserverpb_TxnRequest()
        for step in steps {
            var compare = Etcdserverpb_Compare()
            compare.key = Data(step.key.utf8)
            compare.target = .mod
            compare.modRevision = step.live?.modRevision ?? 0
            request.compare.append(compare)
            guard step.action != .unchanged else { continue }
            var operation = Etcdserverpb_RequestOp()
            operation.requestPut.key = compare.key
            operation.requestPut.value = Data(step.result.fields.bytes)
            request.success.append(operation)
        }
        return request
    }
}
