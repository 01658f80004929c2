import ResourceStore

/// Makes the store match the manifests. Objects with the label `app=web` that they lack are deleted.
func deploy(_ paths: [String], to store: ObjectStore) async throws -> [ObjectChange] {
    let manifests = try Manifests(paths: paths)
    let options = ApplyOptions(prune: PruneOptions(selector: try LabelSelector("app=web")))

    let diff = try await store.diff(manifests, options: options)
    if diff.changes.isEmpty { return [] }

    let report = try await store.apply(manifests, options: options)
    for warning in report.warnings {
        print("warning:", warning)
    }
    return report.changes
}
