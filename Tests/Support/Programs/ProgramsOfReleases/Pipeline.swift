// A program written against 0.7.0. It must compile and run unchanged, with this import alone.

import ResourceStore

/// Applies two manifests, and then compares, applies and prunes a changed input. Returns what it has seen.
public func runPipeline() async throws -> [String] {
    let store = try await ObjectStore.embedded()
    let first = try Manifests(text: configMap("web", colour: "red") + configMap("old", colour: "grey"), name: "first")
    let report: ApplyReport = try await store.apply(first, options: ApplyOptions(namespace: "shop"))
    var seen: [String] = report.changes.map(describe).sorted()

    let second = try Manifests(objects: try Manifests(text: configMap("web", colour: "blue")).objects)
    var options = ApplyOptions(namespace: "shop", prune: PruneOptions(selector: try LabelSelector("app=shop")))
    let difference: ManifestDiff = try await store.diff(second, options: options)
    seen.append("shows blue: \(difference.text.contains("blue"))")

    // The switches in this file have no default, so a new case in one of these enums would break the build.
    options.isAtomic = true
    let pruning = try await store.apply(second, options: options) { event in
        switch event {
        case .change, .warning: break
        }
    }
    seen += pruning.changes.map(describe)

    do {
        _ = try Manifests(paths: ["/nonexistent/manifests"])
    } catch {
        switch error.code {
        case .unreadable: seen.append("unreadable")
        case .invalid, .refused: seen += error.problems
        }
    }

    await store.close()
    return seen
}

private func describe(_ change: ObjectChange) -> String {
    switch change.action {
    case .created, .configured, .unchanged, .moved: change.description
    case .pruned: "pruned \(change.key)"
    }
}

private func configMap(_ name: String, colour: String) -> String {
    """
    ---
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: \(name), labels: {app: shop}}
    data: {colour: \(colour)}

    """
}
