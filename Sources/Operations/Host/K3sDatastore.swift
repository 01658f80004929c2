import Primitives
import RemoteStore

/// Where the settings of this host's k3s server send its data. As in k3s, a flag in the unit wins over the files, and
/// the files win over the environment. The lists of the unit add to those of the files.
package struct K3sDatastore: Equatable {
    private static let defaultFile = "/etc/rancher/k3s/config.yaml"

    /// Empty for k3s' own SQLite or etcd. The URL of a database may have a password.
    package var endpoints: [String] = []
    /// Names the setting's origin; empty without endpoints.
    package var origin = ""
    package var apiServerArguments: [String] = []

    /// Returns nil on a host without a k3s server, and if one of its files cannot be read.
    package static func read(root: String) -> K3sDatastore? {
        let unit = ServiceSettings("k3s.service", root: root)
        guard unit.hasUnit, unit.isComplete, unit.command.dropFirst().first != "agent" else { return nil }
        var settings = K3sDatastore()
        settings.adopt(unit.variables["K3S_DATASTORE_ENDPOINT"], from: "K3S_DATASTORE_ENDPOINT in the unit k3s")
        let given = (unit.values(of: "--config") + unit.values(of: "-c")).last
        let main = unit.variables["K3S_CONFIG_FILE"] ?? given ?? defaultFile
        let more = SettingsFile.names(in: root + main + ".d").filter { $0.hasSuffix(".yaml") || $0.hasSuffix(".yml") }
        for path in [main] + more.map({ "\(main).d/\($0)" }) {
            guard let text = SettingsFile.text(at: root + path), let documents = try? YAMLDocument.documents(in: text)
            else { return nil }
            guard let file = documents.first?.value else { continue }
            settings.adopt(file["datastore-endpoint"]?.string, from: path)
            if let list = file["kube-apiserver-arg"] { settings.apiServerArguments = texts(list) }
            if let list = file["kube-apiserver-arg+"] { settings.apiServerArguments += texts(list) }
        }
        settings.adopt(unit.values(of: "--datastore-endpoint").last, from: "--datastore-endpoint in the unit k3s")
        settings.apiServerArguments += unit.values(of: "--kube-apiserver-arg")
        return settings
    }

    /// True if the API server keeps some resources in the store with this URL.
    package func hasOverride(to url: String) -> Bool {
        apiServerArguments.contains { $0.split { $0 == "#" || $0 == "," }.dropFirst().contains(url[...]) }
    }

    private mutating func adopt(_ list: String?, from source: String) {
        guard let list else { return }
        endpoints = list.split(separator: ",").map(\.trimmed)
        origin = endpoints.isEmpty ? "" : source
    }

    private static func texts(_ value: JSONValue) -> [String] { (value.array ?? [value]).compactMap(\.string) }
}
