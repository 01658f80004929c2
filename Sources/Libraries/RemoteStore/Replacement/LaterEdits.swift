/// Tells the edits of people and their tools from the routine writes of Kubernetes' controllers.
package enum LaterEdits {
    /// True unless two versions differ only in their status, their finalizers, and fields that Kubernetes' own
    /// components have set. A removed field has no manager, so it counts as an edit.
    package static func exist(from earlier: [UInt8], to later: [UInt8], in resource: Resource) -> Bool {
        guard earlier != later else { return false }
        guard let before = ObjectContent(earlier), let after = ObjectContent(later) else { return true }

        let entries = (try? DecodedObject(later))?.object["metadata"]?["managedFields"]?.array ?? []
        let controllers = entries.filter { FieldManager.isKubernetes($0["manager"]?.string ?? "") }
        return after.changes(since: before, in: resource).contains { path in
            path.description != "metadata.finalizers" && !controllers.contains(where: path.isOwned(by:))
        }
    }
}
