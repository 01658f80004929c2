import MartletPrimitives

/// Handles the stored objects that are not in the input, but whose CustomResourceDefinition is.
extension ApplyPlan {
    /// Plans a move for each object that is not at the key which its definition demands, and warns of objects whose
    /// version a definition has dropped. Objects also move if their definition is unchanged, so that a rerun completes
    /// an interrupted apply.
    mutating func followDefinitions(sparing deletions: [Step]) async throws(ObjectStoreError) {
        var handled = Set((steps + deletions).flatMap { [$0.change.key, $0.change.previousKey].compactMap { $0 } })
        for step in steps where step.change.resource == KindDefinition.resource {
            guard let manifest = step.index.map({ manifests[$0] }), let definition = KindDefinition(manifest.object)
            else { continue }

            let resource = definition.kind.resource
            // A definition that claims the storage path of a built-in kind must not move that kind's objects.
            guard resource.group.contains("."), KubernetesKinds.kind(path: resource.path) == nil else { continue }

            for location in try await store.misplacedObjects(of: definition.kind) where !handled.contains(location.key)
            {
                guard let live = try await store.storage.get(location.key).record,
                    live.object?.kind == definition.kind.name
                else { continue }

                let namespace = resource.isNamespaced ? location.namespace ?? options.namespace ?? "default" : nil
                let key = try store.key(resource, namespace: namespace, name: location.name)
                let isTaken: Bool
                do throws(ObjectStoreError) { isTaken = try await store.storage.get(key).record != nil } catch {
                    guard error.code == .forbidden else { throw error }
                    warnings.append(Self.forbiddenMove(from: live.key, to: key))
                    continue
                }

                if isTaken || handled.contains(key) {
                    let rival = steps.first { $0.change.key == key }?.change.previousKey
                    refuseMove(of: live, to: key, rival: rival ?? key)
                    continue
                }

                handled.formUnion([key, location.key])
                let change = ObjectChange(
                    action: .moved, kind: definition.kind.name, resource: resource, namespace: namespace,
                    name: location.name, key: key, previousKey: location.key)
                if let move = Self.move(live, change) { steps.append(move) }
            }

            let versionsChanged = step.live?.object.flatMap(KindDefinition.init)?.versions != definition.versions
            if versionsChanged {
                do throws(ObjectStoreError) {
                    try await checkVersions(definition, manifest, skipping: Set((steps + deletions).map(\.change.key)))
                } catch {
                    // The check only warns, so it must not require the right to read the definition's objects.
                    guard error.code == .forbidden else { throw error }
                }
            }
        }
    }

    static func forbiddenMove(from source: String, to key: String) -> String {
        "\(source) belongs at \(key) by its definition. To move it, apply the definition as a user who may write both"
    }

    /// The step that moves an object and changes nothing else; nil if the object cannot be read.
    static func move(_ live: StorageClient.Record, _ change: ObjectChange) -> Step? {
        guard var object = live.object else { return nil }
        LastApplied.move(&object, to: change.namespace)
        return Step(change: change, index: nil, live: live, value: object.fields.bytes)
    }

    /// Refuses a move because two objects would have the same key.
    ///
    /// - Parameter rival: the current key of the other object, which is at `key` already or moves there too.
    mutating func refuseMove(of live: StorageClient.Record, to key: String, rival: String) {
        let reason = rival == key ? "that key exists" : "\(rival) belongs there too"
        let example = shellCommand(["martletctl", "del", live.key]).map { ", for example with: " + $0 } ?? ""
        refusals.append(
            "\(live.key) belongs at \(key) by its definition, but \(reason). Compare the two objects, and delete one "
                + "of them\(example)")
    }

    /// Warns of stored objects whose kind or version the definition lacks.
    private mutating func checkVersions(
        _ definition: KindDefinition, _ manifest: ManifestObject, skipping planned: Set<String>
    ) async throws(ObjectStoreError) {
        var keys: [String] = []
        try await store.storage.forEach(store.root + definition.kind.resource.path + "/") { record in
            guard !planned.contains(record.key), let header = ObjectHeader(record.value) else { return }
            if header.kind != definition.kind.name || !definition.hasVersion(header.apiVersion) {
                keys.append(record.key)
            }
        }

        guard let first = keys.first else { return }
        let message =
            "\(first)\(keys.count > 1 ? " and \(keys.count - 1) more" : ""): stored with a version or kind that the "
            + "definition lacks, so an API server fails every list of \(definition.kind.resource.name)"
        warnings.append(manifest.problem("spec.versions", message))
    }
}
