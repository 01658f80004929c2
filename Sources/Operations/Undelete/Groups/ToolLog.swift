import MartletBackups
import MartletPrimitives
import RemoteStore

/// Follows the objects in which Helm, Flux and k3s keep their state, to find the author of a change. It has no I/O.
struct ToolLog {
    static let addons = "k3s.cattle.io/addons"

    private(set) var helm = HelmLog()
    /// The file of each of k3s' Addons.
    private(set) var files: [String: String] = [:]
    /// The Helm releases that a tool manages, by the key of the object that orders each.
    private var managed: [Bytes: (release: String, tool: Reconciler)] = [:]

    mutating func add(_ version: ReadVersion) {
        helm.add(version)

        let location = version.location
        let key = version.record.key
        func setting(_ name: String) -> String? { version.parsed.object?["spec"]?[name]?.string }

        switch location.resource.path {
        case Self.addons: files[location.name] = files[location.name] ?? setting("source")
        case "helm.cattle.io/helmcharts":
            let namespace = setting("targetNamespace") ?? location.namespace ?? ""
            managed[key] = ("\(namespace)/\(location.name)", .k3sChart(location.fullName))
        case "helm.toolkit.fluxcd.io/helmreleases":
            let namespace = setting("storageNamespace") ?? location.namespace ?? ""
            let defaultName = setting("targetNamespace").map { "\($0)-\(location.name)" } ?? location.name
            let name = setting("releaseName") ?? defaultName
            managed[key] = ("\(namespace)/\(name)", .flux(source: "HelmRelease \(location.fullName)"))
        default: return
        }
        if version.record.value == nil { managed[key] = nil }
    }

    mutating func endPart() {
        helm.endPart()
        managed = [:]
    }

    /// Returns nil for a change that no run takes.
    ///
    /// - Parameter version: The version that the change wrote, or the one that it deleted.
    mutating func author(of change: ListedChange, _ version: ReadVersion, _ timeline: Timeline) -> ChangeAuthor? {
        if !change.isDeletion, let tool = change.manager.flatMap({ Reconciler(manager: $0, of: version) }) {
            return .tool(tool)
        }

        if let operation = helm.operation(of: change, version, timeline) {
            let order = managed.filter { $0.value.release == operation.release }.min { $0.key < $1.key }
            guard let tool = order?.value.tool else { return .helm(operation) }

            // Flux records its own manager, so this is somebody who ran Helm by hand.
            if case .flux = tool, change.manager != nil { return .helm(operation) }
            return .tool(tool)
        }

        guard change.fitsManagersGroup, !change.isOpaque else { return nil }
        return .manager(change.manager ?? ChangeAuthor.unknownManager)
    }
}
