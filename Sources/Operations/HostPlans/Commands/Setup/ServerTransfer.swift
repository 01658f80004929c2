import MartletPrimitives

/// Gives this host the k3s settings and files that a server has saved. It overwrites no file, and installs no binary.
struct ServerTransfer {
    private static let directories = "/etc/martlet/servers/"

    let record: ServerRecord
    let host: HostFacts
    /// False for a server that joins others. With copies of their manifests, it would prune the objects that its copies
    /// lack.
    let takesManifests: Bool

    /// Throws if the host's shared settings or policy files differ from the cluster's.
    func check() throws(PlanRefusal) {
        let own = host.k3s.handMadeShared
        let cluster = record.shared

        // An outline contains no tokens, so the agent token cannot be compared with it.
        let keys = own.contradictions(with: cluster).filter {
            $0 != SharedSettings.agentToken || !record.tokens.isEmpty
        }
        var problems = keys.map { own.difference($0, from: cluster, "in the cluster") }
        problems += differing.filter { $0.role == .policy }.map { "\($0.path) differs from the cluster's" }

        guard !problems.isEmpty else { return }
        throw PlanRefusal(
            "all servers must share these k3s settings:" + problems.map { "\n  " + $0 }.joined()
                + "\nRemove them on this host, which then gets the cluster's. To keep them, give --keep-k3s-settings")
    }

    func describe(in plan: inout HostPlan) {
        var lacking = record.shared
        lacking.entries = lacking.entries.filter { host.k3s.handMadeShared.entries[$0.key] == nil }
        if !lacking.entries.isEmpty { plan.tell("k3s", "give it the cluster's settings: \(lacking.summary)") }

        for file in missing { plan.tell("file", "write \(file.path(on: host.layout))") }
        for file in differing where file.role != .manifest { plan.tell("file", "keep \(file.path), which differs") }
        for path in record.leftOut { plan.tell("warning", "the backups lack \(path)") }

        if !takesManifests, !ownManifests.isEmpty {
            let names = ownManifests.joined(separator: ", ")
            plan.tell("k3s", "move its manifests aside, because it would apply them to the cluster: \(names)")
        }
        if !directoryFiles.isEmpty {
            plan.tell("file", "put the files that are specific to \(record.name) into \(directory)")
        }
        if let versionAdvice { plan.tell("k3s", versionAdvice) }
    }

    var steps: [Step] {
        var steps: [Step] = takesManifests || ownManifests.isEmpty ? [] : [.moveAsideManifests(ownManifests)]
        let paths = missing.map { $0.path(on: host.layout) }

        // These directories will hold k3s' keys, and k3s does not change the mode of an existing one. So they are
        // created private.
        let keyDirectories = K3sServerFiles.ofCluster.map { "\(host.layout.k3sServer)/\($0)" }.filter { directory in
            paths.contains { $0.hasPrefix(directory + "/") }
        }
        steps += (keyDirectories + (missing.isEmpty ? [] : record.passedDirectories)).map { .makeDirectory($0) }

        steps += zip(missing, paths).compactMap { file, path in file.content.map { .install(path: path, $0) } }
        return steps + directorySteps + (record.shared.auditDirectory.map { [.makeDirectory($0)] } ?? [])
    }

    var directorySteps: [Step] { directoryFiles.map { .install(path: directory + "/" + $0.path, $0.content) } }

    /// What the user must know afterwards.
    var advice: [Line] {
        // With a datastore endpoint, k3s ignores the settings for its embedded etcd.
        let effective = record.machineSettings.filter { name, values in
            !["cluster-init", "server"].contains(name) && !name.hasPrefix("etcd-") && lacks(name, values)
        }

        let names = effective.keys.sorted().joined(separator: ", ")
        let own = "was not given these settings of \(record.name): \(names). They are in \(directory)/config.yaml"
        return (names.isEmpty ? [] : [Line("k3s", own)]) + (versionAdvice.map { [Line("k3s", $0)] } ?? [])
    }

    /// Returns whether this host lacks a machine-specific setting, whatever its value. Each argument of a component
    /// counts as one setting.
    private func lacks(_ name: String, _ values: [String]) -> Bool {
        let own = host.k3s.list(name)
        guard name.hasSuffix("-arg") else { return own.isEmpty }
        func flag(_ argument: String) -> Substring { argument.drop { $0 == "-" }.prefix { $0 != "=" } }
        return !values.map(flag).allSatisfy(own.map(flag).contains)
    }

    /// The directory for the files that are not installed. Its name contains the record's checksum, so that two records
    /// never share one.
    var directory: String {
        Self.directories + record.name.replacing(bytes: ["/": ""]) + "-"
            + ServerRecord.File.checksum(Array(record.text.utf8))
    }

    /// The manifests that were changed or added since the record was saved.
    var changedManifests: [String] {
        let recorded = record.files.filter { $0.role == .manifest }.map(\.path)
        let further = host.k3s.manifests.filter {
            !recorded.contains($0) && !record.leftOut.contains(host.layout.manifests + "/" + $0)
        }
        return (differing.filter { $0.role == .manifest }.map(\.path) + further).sorted()
    }

    /// The files that this host has with another content.
    var differing: [ServerRecord.File] {
        record.files.filter { file in
            file.role != .machine && host.checksums[file.path(on: host.layout)].map { $0 != file.checksum } == true
        }
    }

    /// The files that this host should have, and lacks.
    var missing: [ServerRecord.File] {
        record.files.filter { file in
            let isWanted = file.role != .machine && (file.role != .manifest || takesManifests || file.isSkip)
            return isWanted && host.checksums[file.path(on: host.layout)] == nil
        }
    }

    private var ownManifests: [String] {
        host.k3s.manifests.filter { !$0.hasSuffix(".skip") }.map { String($0.prefix(beforeByte: "/")) }.distinct
    }

    private var directoryFiles: [(path: String, content: [UInt8])] {
        let files = record.files.filter { $0.role == .machine } + differing
        var entries: [(path: String, content: [UInt8])] = files.compactMap { file in
            file.content.map { (file.role == .manifest ? "manifests/" + file.path : "files" + file.path, $0) }
        }
        let settings = record.machineSettings
        if !settings.isEmpty { entries.append(("config.yaml", Array(ServerRecord.yaml(settings).utf8))) }
        return entries
    }

    private var versionAdvice: String? {
        let version = record.version
        guard !version.isEmpty, version != host.k3s.version else { return nil }

        let install = "INSTALL_K3S_VERSION=\(record.release)"
        return host.installed.contains(.k3s)
            ? "is \(host.k3s.version) here, and \(version) in the cluster. Its installer takes \(install)"
            : "install it with \(install)"
    }
}

extension HostFacts {
    /// Notes the content of a file that a record names.
    package mutating func note(file path: String, _ content: [UInt8]?) {
        checksums[path] = content.map(ServerRecord.File.checksum)
    }

    /// Returns the steps that give k3s exactly these shared settings through martletctl's file.
    func inheriting(_ shared: SharedSettings) -> [Step] {
        var settings: [String: [String]] = shared.settings
        guard !settings.isEmpty else { return removing([.k3sShared, .k3sAgentToken]) }

        let secret: [String]? = settings.removeValue(forKey: SharedSettings.agentToken)
        if secret != nil { settings["agent-token-file"] = [HostFile.k3sAgentToken.rawValue] }
        let head: String =
            "# Written by martletctl: all servers of this cluster need these settings. You may change them here.\n"
        return (secret.map { writing(.k3sAgentToken, $0[0] + "\n") } ?? [])
            + writing(.k3sShared, head + ServerRecord.yaml(settings))
    }

    /// The steps before the first start of a k3s that was installed after `join` or `restore`. They drop the inherited
    /// settings that its installer has repeated, because k3s exits if it gets a list of networks twice.
    package var droppingRepeatedSettings: [Step] {
        var inherited: SharedSettings = k3s.inheritedShared
        let isFirstStart: Bool = k3s.token == nil
        let hasUsersAdditions: Bool = !inheriting(inherited).isEmpty
        guard isFirstStart, !hasUsersAdditions else { return [] }

        let handMade: [String: String] = k3s.handMadeShared.entries
        inherited.entries = inherited.entries.filter { handMade[$0.key] != $0.value }
        return inheriting(inherited)
    }
}
