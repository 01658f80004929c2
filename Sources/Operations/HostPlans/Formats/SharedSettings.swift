import MartletPrimitives

/// The settings of k3s that all servers of a cluster must have alike. k3s itself compares some of them, but only with
/// its embedded etcd. Source: `CriticalControlArgs` in k3s' package `config`, and "Critical Configuration Values" in
/// its manual.
package struct SharedSettings: Equatable, Sendable {
    static let agentToken = "agent-token"
    package static let encryption = "secrets-encryption"
    package static let encryptionFile = "kube-apiserver-arg=encryption-provider-config"
    private static let auditLog = "kube-apiserver-arg=audit-log-path"

    /// The shared settings that take a value, with their defaults. An empty default depends on other settings.
    private static let values = [
        "cluster-cidr": "10.42.0.0/16", "service-cidr": "10.43.0.0/16", "cluster-dns": "",
        "cluster-domain": "cluster.local", "service-node-port-range": "30000-32767", "flannel-backend": "vxlan",
        "egress-selector-mode": "agent", "servicelb-namespace": "kube-system", "system-default-registry": "",
        "helm-job-image": "", "secrets-encryption-provider": "aescbc", agentToken: "",
    ]
    private static let switches = [
        encryption, "disable-cloud-controller", "disable-helm-controller", "disable-kube-proxy",
        "disable-network-policy", "embedded-registry", "flannel-external-ip", "flannel-ipv6-masq", "supervisor-metrics",
    ]
    private static let arguments = [
        "kube-apiserver-arg", "kube-controller-manager-arg", "kube-scheduler-arg", "kube-cloud-controller-manager-arg",
    ]
    /// The prefixes of the component arguments that belong to one machine or to Martlet, and so are not shared.
    private static let ownArguments = [
        "advertise-address", "bind-address", "external-hostname", "secure-port", "tls-cert-file",
        "tls-private-key-file",
        "tls-sni", "etcd-", "leader-elect", "log-",
    ]

    /// A list has one entry for each element: `disable=traefik`, or `kube-apiserver-arg=audit-policy-file`. The values
    /// of a repeated argument are separated by line feeds.
    package var entries: [String: String] = [:]

    /// Selects the shared settings from all settings of a server.
    package init(_ settings: [String: [String]] = [:]) {
        for (name, elements) in settings.sorted(by: { $0.key < $1.key }) {
            let parts = elements.flatMap { $0.split(separator: ",") }.map(\.trimmed)
            if name == "disable" {
                for component in parts { entries["disable=" + component] = "true" }
            } else if Self.switches.contains(name) {
                entries[name] = "\(K3sFacts.Setting(origin: "", name: name, values: elements).isOn)"
            } else if Self.values[name] != nil, !parts.isEmpty {
                entries[name] = name == Self.agentToken ? elements[0].trimmed : parts.joined(separator: ",")
            } else if Self.arguments.contains(name) {
                for element in elements where Self.isShared(element, of: name) { add(element, of: name) }
            }
        }
    }

    /// The entries, converted back to the form of k3s' configuration.
    var settings: [String: [String]] {
        var settings: [String: [String]] = [:]
        for (key, value) in entries.sorted(by: { $0.key < $1.key }) {
            let parts = key.split(separator: "=", maxSplits: 1).map { String($0) }
            let name = parts[0]

            if parts.count == 1 {
                settings[name, default: []].append(value)
            } else if name == "disable" {
                settings[name, default: []].append(parts[1])
            } else {
                let values = value.split(separator: "\n", omittingEmptySubsequences: false)
                settings[name, default: []] += values.map { "\(parts[1])=\($0)" }
            }
        }
        return settings
    }

    /// The directory of the audit log, without which an older API server does not start.
    var auditDirectory: String? {
        guard let path = entries[Self.auditLog], path.hasPrefix("/") else { return nil }
        return "/" + path.split(atByte: "/").dropLast().joined(separator: "/")
    }

    package static func isShared(_ element: String, of name: String) -> Bool {
        guard arguments.contains(name) else {
            return name == "disable" || switches.contains(name) || values[name] != nil
        }
        return !ownArguments.contains(where: element.drop { $0 == "-" }.hasPrefix)
    }

    static func isList(_ name: String) -> Bool { name == "disable" || name.hasSuffix("-arg") }

    /// Returns the keys of the entries whose values differ from the cluster's. An additional component argument is
    /// harmless, unless it configures encryption.
    package func contradictions(with cluster: SharedSettings) -> [String] {
        entries.keys.sorted().filter { key in
            let isFurtherArgument = cluster.entries[key] == nil && Self.arguments.contains(where: key.hasPrefix)
            return value(key) != cluster.value(key) && (!isFurtherArgument || key == Self.encryptionFile)
        }
    }

    /// Describes a difference without showing a secret, such as "service-cidr is 10.96.0.0/16 here, and 10.43.0.0/16 on
    /// pi2".
    package func difference(_ key: String, from other: SharedSettings, _ origin: String) -> String {
        func text(_ settings: SharedSettings) -> String {
            let value = settings.value(key)
            if key.hasPrefix("disable=") { return value.isEmpty ? "not set" : "set" }
            return value.isEmpty ? "not set" : value.split(separator: "\n").joined(separator: ",")
        }

        if key == Self.agentToken { return "\(key) is not the same here and \(origin)" }
        return "\(key) is \(text(self)) here, and \(text(other)) \(origin)"
    }

    /// Lists the settings for a plan's summary. It omits the values of component arguments and of the agent token.
    var summary: String {
        let words = entries.sorted { $0.key < $1.key }.map { key, value in
            key.contains("=") || key == Self.agentToken ? key : "\(key)=\(value)"
        }
        return words.joined(separator: ", ")
    }

    func value(_ key: String) -> String {
        entries[key] ?? Self.values[key] ?? (Self.switches.contains(key) ? "false" : "")
    }

    private mutating func add(_ argument: String, of name: String) {
        let parts = argument.drop { $0 == "-" }.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let key = "\(name)=\(parts[0])"
        let value = parts.count > 1 ? String(parts[1]) : "true"

        let earlier = entries[key]?.split(separator: "\n").map { String($0) } ?? []
        entries[key] = (earlier + [value]).distinct.joined(separator: "\n")
    }
}

extension K3sFacts {
    private static let repeatable = [
        "cluster-cidr", "service-cidr", "cluster-dns", "node-ip", "node-external-ip", "node-label", "node-taint",
        "tls-san",
    ]

    /// Combines some of the settings as k3s does.
    func combined(where isWanted: (Setting) -> Bool) -> [String: [String]] {
        var result: [String: [String]] = [:]
        for setting in settings where isWanted(setting) {
            let isList = SharedSettings.isList(setting.name) || Self.repeatable.contains(setting.name)
            let earlier = isList && setting.appends ? result[setting.name] ?? [] : []
            result[setting.name] = (earlier + setting.values).distinct
        }

        // A token file overrides the token. The setting's value is already the file's content.
        if let secret = result.removeValue(forKey: "agent-token-file") { result[SharedSettings.agentToken] = secret }
        return result.filter { !$0.value.isEmpty }
    }

    private func isOfSharedFile(_ setting: Setting) -> Bool {
        setting.isOwn && setting.origin.hasSuffix("/martlet-shared.yaml")
    }

    /// The k3s settings that this server saves in the store. See `ServerRecord`.
    package var recordedSettings: [String: [String]] {
        combined { !$0.isOwn || isOfSharedFile($0) }.filter { !["token", "token-file", "config"].contains($0.key) }
    }

    package var handMadeShared: SharedSettings { SharedSettings(combined { !$0.isOwn }) }

    /// True if k3s creates and manages the key for the Secrets.
    package var encryptsSecrets: Bool { setting(SharedSettings.encryption)?.isOn == true }

    /// The shared settings that `join` or `restore` has given this server.
    package var inheritedShared: SharedSettings { SharedSettings(combined(where: isOfSharedFile)) }
}

extension ServerRecord {
    /// Returns the text of a `config.yaml`. Its lists extend those of earlier files.
    static func yaml(_ settings: [String: [String]]) -> String {
        let lines: [String] = settings.sorted { $0.key < $1.key }.map { name, values in
            guard SharedSettings.isList(name) || values.count != 1 else { return "\(name): \(yamlString(values[0]))\n" }
            return "\(name)+:\n" + values.map { "  - \(yamlString($0))\n" }.joined()
        }
        return lines.joined()
    }

    /// The settings that are not shared.
    package var machineSettings: [String: [String]] {
        var own: [String: [String]] = [:]
        for (name, values) in settings { own[name] = values.filter { !SharedSettings.isShared($0, of: name) } }
        return own.filter { !$0.value.isEmpty }
    }
}
