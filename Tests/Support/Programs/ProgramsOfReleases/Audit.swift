// A program written against 0.8.0. It must compile and run unchanged, with this import alone.

import ResourceStore

private struct Gauge: ResourceObject {
    static let resource = Resource(group: "example.com", name: "gauges")

    var apiVersion = "example.com/v1"
    var kind = "Gauge"
    var metadata = ObjectMetadata(name: "tank", namespace: "plant")
    var level = 3
}

/// Patches an object, reads its history, and exports its first version to `directory`. Returns what it has seen.
public func runAudit(exportingTo directory: String) async throws -> [String] {
    let store = try await ObjectStore.embedded()
    let gauges = store.objects(of: Gauge.self)
    try await gauges.create(Gauge())
    let created: ResourceVersion = try await store.currentResourceVersion()
    _ = try await gauges.patch("tank", namespace: "plant") { $0.level = 5 }
    let patched: ResourceVersion = try await store.currentResourceVersion()

    let history: ObjectHistory = try await gauges.history("tank", namespace: "plant")
    var seen: [String] = history.versions.map(describe)
    let difference: String = try history.difference(from: created, to: patched, showsSecrets: false)
    seen.append("shows the level: \(difference.contains("+level: 5"))")

    var events = gauges.watch(namespace: "plant", from: created).onRetry { _ in }.makeAsyncIterator()
    seen.append("watched: \(try await events.next()?.object?.level ?? 0)")

    do {
        let options = ExportOptions(namespace: "plant", selector: nil, resourceVersion: created)
        let report: ExportReport = try await store.export(to: directory, options: options)
        seen.append("exported: \(report.objectCount)")
    } catch let error as IncompleteExport {
        seen += error.failures.map(\.code.rawValue)
    }

    await store.close()
    return seen
}

/// The switch has no default, so a new case would break the build.
private func describe(_ version: ObjectVersion) -> String {
    switch version.action {
    case .created, .modified: "\(version.action.rawValue) by \(version.manager ?? "nobody")"
    case .deleted: "deleted"
    }
}
