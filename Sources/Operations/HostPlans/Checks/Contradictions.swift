import MartletPrimitives

/// Hand-made settings that martletctl cannot work with.
extension HostFacts {
    private static let foreignSettings = [
        "ETCD_CONFIG_FILE", "ETCD_CERT_FILE", "ETCD_KEY_FILE", "ETCD_TRUSTED_CA_FILE", "ETCD_AUTO_TLS",
        "ETCD_PEER_CERT_FILE", "ETCD_PEER_KEY_FILE", "ETCD_PEER_TRUSTED_CA_FILE", "ETCD_PEER_AUTO_TLS",
        "ETCD_DISCOVERY_SRV", "ETCD_DISCOVERY_TOKEN", "ETCD_LISTEN_CLIENT_HTTP_URLS", "ETCD_INITIAL_CLUSTER",
    ]

    /// Throws if a hand-made setting contradicts martletctl's own files, and names all of them.
    ///
    /// - Parameter role: Nil for the host's present role. The k3s of a store-only host does not matter.
    package func checkHandMadeSettings(as role: HostState.Role? = nil) throws(PlanRefusal) {
        guard installed.contains(.martlet) else {
            throw PlanRefusal("systemd has no unit martlet.service: install the package, or run install.sh")
        }

        // A host that is already set up keeps working, and k3s' unit does not run the unprotected binary.
        if record == nil, let path = installation.worldWritablePath {
            throw PlanRefusal(
                "systemd runs martletctl as root, but other users can write to \(path): install the binaries in a "
                    + "directory that only root can write")
        }

        let ignoresK3s = (role ?? state.role) == .storeOnly
        let all = serviceContradictions + (ignoresK3s ? [] : k3sContradictions)
        guard let first = all.first else { return }
        throw PlanRefusal(
            all.count == 1 ? first : "these settings conflict with this command:" + all.map { "\n  " + $0 }.joined())
    }

    /// Throws if the user has given k3s another token than the cluster's.
    package func checkHandMadeToken(against token: String) throws(PlanRefusal) {
        if let secret = k3s.handMadeSecret, !token.isEmpty, secret != token { throw refusalOfHandMadeToken }
    }

    var refusalOfHandMadeToken: PlanRefusal {
        let origin = k3s.handMadeToken?.origin ?? ""
        let name = k3s.handMadeToken?.name ?? ""
        return PlanRefusal("\(origin) gives k3s a token that differs from this cluster's: remove `\(name)` there")
    }

    /// Throws if k3s would not use its SQLite without martletctl's files.
    ///
    /// - Parameter isChosen: True if the user has asked for SQLite. `HostFile.k3sSQLite` then overrides those settings.
    func checkWayToSQLite(isChosen: Bool) throws(PlanRefusal) {
        let others = ["datastore-endpoint", "cluster-init", "server"].compactMap(k3s.handMade).filter(\.isOn)
        let conflicting = others.first { setting in
            guard isChosen else { return true }
            return k3s.overrides(setting, .k3sSQLite) && setting.name.hasPrefix("data")
        }
        guard let other = conflicting else { return }

        let choice = isChosen ? "" : ", or choose with --to sqlite or --to etcd"
        throw PlanRefusal(
            "\(other.origin) sets \(other.name), which would prevent k3s from using SQLite: remove it first\(choice)")
    }

    /// Throws if the data directory is a dangling symlink.
    func checkStoreDisk() throws(PlanRefusal) {
        guard disks.isStoreTargetMissing, let target = disks.storeTarget else { return }
        throw PlanRefusal(
            "\(HostPath.data) is a symlink to \(target), which is missing. Mount its disk. If that disk is lost, run "
                + "`rm \(HostPath.data)`, and then `martletctl restore`, or `martletctl join` with a new join code")
    }

    /// Returns whether an argument of the service conflicts with martletctl. A flag overrides the variables that
    /// martletctl sets, and martletctl does not read its value.
    private static func isInTheWay(_ argument: String) -> Bool {
        guard argument.hasPrefix("-") else { return false }

        let flag = argument.drop { $0 == "-" }.prefix { $0 != "=" }
        let name = "ETCD_" + flag.uppercased().split(separator: "-").joined(separator: "_")
        let own = [Settings.name, "ETCD_DATA_DIR", "ETCD_DEFAULT_DATA_DIR"]
        return name.hasPrefix("ETCD_BACKUP_")
            || (foreignSettings + Settings.urls + Settings.oneTime + own).contains(name)
    }

    private var serviceContradictions: [String] {
        let byHand = "Remove it, or continue by hand: \(installation.manual.byHand)"
        var found = extraArguments.filter(Self.isInTheWay).map {
            "the unit martlet.service has the argument \($0.prefix { $0 != "=" }). \(byHand)"
        }

        for (file, settings) in [("the unit martlet.service", unitSettings)] + handMade.map({ ($0.file, $0.settings) })
        {
            for name in Self.foreignSettings where settings[name] != nil {
                found.append("\(file) sets \(name), which is incompatible with a cluster with join tokens. \(byHand)")
            }
            if let directory = settings["ETCD_DATA_DIR"], directory.split(atByte: "/") != ["var", "lib", "martlet"] {
                found.append(
                    "\(file) sets ETCD_DATA_DIR. Make \(HostPath.data) a symlink to that directory, and "
                        + "remove the setting")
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
        if let role = k3s.partialRoles.first {
            return ["\(role.origin) sets \(role.name), which needs embedded etcd: remove it, and restart k3s"]
        }
        if installed.contains(.k3sAgent), !installed.contains(.k3s) {
            return ["this host is a k3s agent, which needs no store. To make it a server, uninstall the agent"]
        }
        if let unit = k3s.renamedUnit, k3s.token != nil, !installed.contains(.k3s) {
            return ["k3s runs as \(unit), and this command knows only k3s.service: see \(installation.manual.byHand)"]
        }

        // k3s ignores `cluster-init` and `server` if it has a datastore endpoint, so those two may stay.
        let names = ["datastore-endpoint", "datastore-cafile", "datastore-certfile", "datastore-keyfile"]
        return names.compactMap(k3s.handMade).compactMap { setting in
            let start = "\(setting.origin) sets \(setting.name)"
            let isEndpoint = setting.name == names[0]
            // Until `HostFile.k3sTLS` exists, the user's endpoint says where k3s' data is. Overriding it would hide
            // that data.
            let namesData = isEndpoint && setting.isOn && files[.k3sTLS] == nil
            guard namesData || k3s.overrides(setting, .k3sTLS) else { return nil }
            guard isEndpoint, setting.isOn else {
                return "\(start), which would prevent k3s from using this store: remove it"
            }

            let isMartlet =
                setting.value == HostPath.socket
                || store != nil && isOwn(setting.value) && setting.value.hasSuffix(":2379")
            let move = "\(installation.manual.k3sMigration)#from-postgresql-or-mysql"
            if files[.k3sTLS] != nil {
                let doubt = isMartlet ? "" : ". If that datastore has the cluster, first see \(move)"
                return "\(start), which overrides \(layout.path(.k3sTLS)): remove it\(doubt)"
            }

            return isMartlet
                ? "\(start): move that line to \(layout.path(.k3sCluster)), which this command takes over"
                : "\(start): to move that datastore, see \(move)"
        }
    }
}
