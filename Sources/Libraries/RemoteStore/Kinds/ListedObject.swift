/// An object that a user has asked for by its kind. It may be misplaced: stored at a key that an API server would not
/// use for it.
package struct ListedObject: Sendable {
    package let object: OpaqueObject
    /// A resource whose path and scope fit the object's key.
    package let resource: Resource
    /// The key of a misplaced object; nil for others.
    let wrongKey: String?

    /// Names the misplaced objects; nil if there are none.
    package static func warning(about objects: [ListedObject], of kind: ObjectKind) -> String? {
        let keys = objects.compactMap(\.wrongKey)
        // A kind without a definition has no prescribed path, so its objects need no warning.
        guard let first = keys.first, kind.source != .stored else { return nil }

        let remedy =
            kind.source == .defined
            ? "Apply the definition again to move such objects"
            : "Delete such objects, and apply them with the right apiVersion"
        let more = keys.count > 1 ? " and \(keys.count - 1) more" : ""
        return "\(first)\(more): not where an API server looks for \(kind.resource.fullName). \(remedy)"
    }
}

extension ObjectStore {
    /// The objects of a kind in one namespace or in all, followed by the misplaced ones.
    package func listing(
        of kind: ObjectKind, namespace: String?, pageSize: Int = 500, where isIncluded: (OpaqueObject) -> Bool
    ) async throws(ObjectStoreError) -> [ListedObject] {
        var found: [ListedObject] = []
        var token: String?
        repeat {
            let page = try await objects(kind.resource, codec: OpaqueCodec())
                .list(namespace: namespace, limit: pageSize, continueToken: token)
            for object in page.items where isIncluded(object) {
                let identity = object.identity
                let resource = kind.resource.scoped(isNamespaced: identity.namespace != nil)
                let isMisplaced = resource != kind.resource && kind.source != .given
                let key = isMisplaced ? try? key(resource, namespace: identity.namespace, name: identity.name) : nil
                found.append(ListedObject(object: object, resource: resource, wrongKey: key))
            }
            token = page.continueToken
        } while token != nil

        for location in try await misplacedObjects(of: kind) {
            let isListed = namespace == nil && location.resource.path == kind.resource.path
            let matchesNamespace = namespace == nil || location.namespace == nil || location.namespace == namespace
            guard !isListed, matchesNamespace else { continue }

            guard let listed = try await listed(location), isIncluded(listed.object) else { continue }
            found.append(listed)
        }

        return found
    }

    /// The objects with these names. A misplaced one counts only if the proper key is free. Throws `notFound`.
    ///
    /// - Parameter namespace: the namespace that the user has named, if any.
    package func listing(
        of kind: ObjectKind, names: [String], namespace: String?
    ) async throws(ObjectStoreError) -> [ListedObject] {
        let expectedNamespace = kind.resource.isNamespaced ? namespace ?? "default" : nil
        var misplaced = MisplacedObjects(in: self)
        var found: [ListedObject] = []

        for name in names {
            do throws(ObjectStoreError) {
                let object = try await objects(kind.resource, codec: OpaqueCodec()).get(
                    name, namespace: expectedNamespace)
                found.append(ListedObject(object: object, resource: kind.resource, wrongKey: nil))
            } catch {
                guard error.code == .notFound,
                    let location = try await misplaced.only(
                        kind, name: name, namespace: expectedNamespace ?? namespace),
                    let listed = try await listed(location)
                else { throw error }
                found.append(listed)
            }
        }
        return found
    }

    private func listed(_ location: ObjectPlacement) async throws(ObjectStoreError) -> ListedObject? {
        guard let record = try await storage.get(location.key).record else { return nil }
        let object = try objects(location.resource, codec: OpaqueCodec()).decode(record)
        return ListedObject(object: object, resource: location.resource, wrongKey: location.key)
    }
}
