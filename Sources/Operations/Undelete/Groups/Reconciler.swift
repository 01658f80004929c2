import MartletPrimitives
import RemoteStore

/// A tool that applies manifests by itself, with the application if the objects name it. It would overwrite a revert.
enum Reconciler: Hashable {
    case argo(application: String?)
    /// The source is a Kustomization or a HelmRelease, with its kind.
    case flux(source: String?)
    /// A file in k3s' directory of manifests.
    case k3s(addon: String?)
    /// A HelmChart, which k3s installs by running Helm in a Job.
    case k3sChart(String)

    /// Returns nil unless the manager is such a tool. A person's edit of the tool's object is not the tool's.
    init?(manager: String, of version: ReadVersion) {
        let object = version.parsed
        func fluxSource(_ kind: String, labels group: String) -> String? {
            guard let name = object.label(group + "/name") else { return nil }
            return "\(kind) \(object.label(group + "/namespace") ?? "")/\(name)"
        }

        switch manager {
        case "argocd-controller", "argocd-application-controller":
            let tracked = object.annotation("argocd.argoproj.io/tracking-id").map { String($0.prefix(beforeByte: ":")) }
            let labelled = object.label("argocd.argoproj.io/instance") ?? object.label("app.kubernetes.io/instance")
            self = .argo(application: tracked ?? labelled)
        case "kustomize-controller":
            self = .flux(source: fluxSource("Kustomization", labels: "kustomize.toolkit.fluxcd.io"))
        case "helm-controller": self = .flux(source: fluxSource("HelmRelease", labels: "helm.toolkit.fluxcd.io"))
        default:
            guard manager.hasPrefix("deploy@") else { return nil }
            var addon = object.annotation("objectset.rio.cattle.io/owner-name")
            if version.location.resource.path == ToolLog.addons { addon = version.location.name }
            self = .k3s(addon: addon)
        }
    }

    var name: String {
        switch self {
        case .argo: "Argo CD"
        case .flux: "Flux"
        case .k3s, .k3sChart: "k3s"
        }
    }

    /// - Parameter files: The file of each of k3s' Addons.
    func application(files: [String: String]) -> String? {
        switch self {
        case .argo(let application): application.map { "application \($0)" }
        case .flux(let source): source
        case .k3s(let addon): addon.map { files[$0] ?? "manifest \($0)" }
        case .k3sChart(let chart): "HelmChart \(chart)"
        }
    }

    var advice: String {
        let place =
            switch self {
            case .argo, .flux: "in its repository"
            case .k3s: "in k3s' directory server/manifests, on each server"
            case .k3sChart: "in that HelmChart or its HelmChartConfig"
            }
        return "Fix it \(place), because \(name) would apply it again."
    }
}
