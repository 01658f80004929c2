import Primitives

/// Hand-made settings that the commands cannot work with.
extension HostFindings {
    private static let foreignSettings = [
        "ETCD_CONFIG_FILE", "ETCD_WAL_DIR", "ETCD_CERT_FILE", "ETCD_KEY_FILE", "ETCD_TRUSTED_CA_FILE", "ETCD_AUTO_TLS",
        "ETCD_PEER_CERT_FILE", "ETCD_PEER_KEY_FILE", "ETCD_PEER_TRUSTED_CA_FILE", "ETCD_PEER_AUTO_TLS",
        "ETCD_DISCOVERY_SRV", "ETCD_DISCOVERY_TOKEN", "ETCD_LISTEN_CLIENT_HTTP_URLS", "ETCD_INITIAL_CLUSTER",
    ]
    private static let k3sLists = [
        "kube-apiserver-arg", "kube-controller-manager-arg", "kube-scheduler-arg", "kube-cloud-controller-manager-arg",
    ]

    /// Throws if a hand-made setting contradicts the commands' own files, and names all of them.
    func checkHandMadeSettings() throws(Refusal) {
        guard installed.contains(.martlet) else {
            throw Refusal("systemd has no unit martlet.service: install the package, or the tarball's units")
        }
        let all = serviceContradictions + k3sContradictions
        guard let first = all.first else { return }
        throw Refusal(all.count == 1 ? first : "these settings are in the way:" + all.map { "\n  " + $0 }.joined())
    }

    /// Throws if the user has given k3s another token than the cluster's.
    func checkHandMadeToken(against token: String) throws(Refusal) {
        guard let given = k3s.handMadeToken, !token.isEmpty, HostRecord.secret(ofK3sToken: given.value) != token else {
            return
        }
        throw Refusal("\(given.origin) gives k3s another token than that of this cluster: remove `\(given.name)` there")
    }

    private var serviceContradictions: [String] {
        let byHand = "Remove it, or go on by hand: \(HostPath.manual)"
        var found = extraArguments.prefix(1).map { "the unit martlet.service has the argument \($0). \(byHand)" }
        for (file, settings) in [("the unit martlet.service", unitSettings)] + handMade.map({ ($0.file, $0.settings) })
        {
            for name in Self.foreignSettings where settings[name] != nil {
                found.append("\(file) sets \(name), which does not suit a cluster with join tokens. \(byHand)")
            }
            if let folder = settings["ETCD_DATA_DIR"], folder.split(separator: "/") != ["var", "lib", "martlet"] {
                found.append("\(file) sets ETCD_DATA_DIR. Mount that disk at \(HostPath.data) and remove the setting")
            }
        }
        for (file, settings) in handMade {
            for name in Settings.urls {
                let urls = (settings[name] ?? "").split(separator: ",")
                guard let open = urls.first(where: { $0.hasPrefix("http://") }) else { continue }
                found.append("\(file) has \(open) in \(name), which is open to all users. \(byHand)")
            }
        }
        return found
    }

    private var k3sContradictions: [String] {
        if k3s.hasEmbeddedEtcd { return ["k3s uses its embedded etcd: see \(HostPath.moves)#from-embedded-etcd"] }
        if installed.contains(.k3sAgent), !installed.contains(.k3s) {
            return ["this host is an agent of k3s, which needs no store. To make it a server, uninstall the agent"]
        }
        if let unit = k3s.renamedUnit, k3s.token != nil, !installed.contains(.k3s) {
            return ["k3s runs as \(unit), and this command knows only k3s.service: see \(HostPath.manual)"]
        }
        return k3s.settings.compactMap { setting in
            let start = "\(setting.origin) sets \(setting.name)"
            if setting.name == "datastore-endpoint" {
                let isMartlet =
                    setting.value == HostPath.socket
                    || store != nil && isOwn(setting.value) && setting.value.hasSuffix(":2379")
                return isMartlet
                    ? "\(start): move that line to \(HostFile.k3sCluster.rawValue), which this command takes over"
                    : "\(start): to move that datastore, see \(HostPath.moves)#from-postgresql-or-mysql"
            }
            let isOn = setting.value != "false"
            if setting.name.hasPrefix("datastore-") || ["cluster-init", "server", "config"].contains(setting.name), isOn
            {
                return "\(start), which would keep k3s from using this store: remove it"
            }
            if setting.name == "data-dir", setting.value.split(separator: "/") != ["var", "lib", "rancher", "k3s"] {
                return "\(start): make /var/lib/rancher/k3s a link to that folder, and remove the setting"
            }
            // k3s adds the lists of its command line to those of its files.
            guard Self.k3sLists.contains(setting.name), setting.origin != K3sFindings.unitOrigin else { return nil }
            let isReadLater = setting.origin > HostFile.k3sOneServer.rawValue
            return isReadLater ? "\(start), which hides Martlet's arguments: write `\(setting.name)+:`" : nil
        }
    }
}
