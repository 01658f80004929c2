import MartletPrimitives

/// The service's settings after a command, and the steps that write them.
struct MemberSettings {
    private static let backupDefaults = Settings([
        "ETCD_BACKUP_CHANGES_INTERVAL": "10s", "ETCD_BACKUP_KEEP_DAILY": "7", "ETCD_BACKUP_KEEP_WEEKLY": "6",
    ])

    let name: String
    /// The address for the other members; nil for a member that listens only on loopback.
    let address: String?
    /// The content of `HostFile.settings`.
    private(set) var own: Settings
    let metrics: MetricsPort?
    private let host: HostFacts
    /// The present or planned target of `HostPath.data`, if that is a symlink.
    private var storeTarget: String?
    /// The names that no hand-made file may set any longer.
    private var claimed: [String] = Settings.urls + Settings.oneTime + [Settings.name, Settings.storeOnly]

    /// - Parameter isShared: True if other hosts must reach the member, even if they could not so far.
    init(_ request: SetupRequest, isShared: Bool, role: HostState.Role = .server, on host: HostFacts)
        throws(PlanRefusal)
    {
        self.host = host
        storeTarget = host.disks.storeTarget
        name = request.name ?? host.settings[Settings.name] ?? host.hostName
        guard !name.isEmpty, name.allSatisfy({ $0.isLetter || $0.isNumber || "-_.".contains($0) }) else {
            throw PlanRefusal("a member's name may contain only letters, digits, dots and dashes: give one with --name")
        }

        address = try Self.address(request.address, isShared: isShared, on: host)
        metrics = role == .server ? MetricsPort(on: host) : nil

        own = host.ownSettings
        own[MetricsPort.setting] = metrics.map { _ in MetricsPort.memberURL }
        own[Settings.name] = name
        own[Settings.storeOnly] = role == .storeOnly ? address : nil

        let listened = address.map { $0.contains(":") ? "::" : "0.0.0.0" } ?? "localhost"
        own["ETCD_LISTEN_CLIENT_URLS"] = MemberURL.make(listened, port: 2379) + "," + HostPath.socket
        own["ETCD_ADVERTISE_CLIENT_URLS"] = MemberURL.make(address ?? "localhost", port: 2379)
        own["ETCD_LISTEN_PEER_URLS"] = MemberURL.make(listened, port: 2380)
        own[Settings.peerURL] = peerURL

        own.values = own.values.filter { Settings.clusterTimers[$0.key] != $0.value }
        // If the user has set one of the two timers, martletctl's value for the other might not suit it.
        let hasOwnTimers = host.handMade.contains { file in
            Settings.clusterTimers.keys.contains { file.settings[$0] != nil }
        }
        if address != nil, !hasOwnTimers, role == .server { own = Settings(Settings.clusterTimers).overridden(by: own) }
    }

    var peerURL: String { MemberURL.make(address ?? "localhost", port: 2380) }

    /// The settings with which the member will start.
    var effective: Settings {
        host.handMade.reduce(own) { result, file in
            result.overridden(by: Settings(file.settings.values.filter { !claimed.contains($0.key) }))
        }
    }

    /// Sets values that override hand-made ones.
    mutating func claim(_ settings: Settings) {
        if let location = settings[Settings.location] { own.moveBackups(to: location) }
        own = own.overridden(by: settings)
        claimed += settings.values.keys
    }

    mutating func backUp(to location: String, for recipients: [String]) {
        claim(Settings([Settings.location: location, Settings.recipients: recipients.joined(separator: ",")]))
        own = Self.backupDefaults.overridden(by: own)
    }

    /// Removes the backup settings of a member that joins. A server gets those of its new cluster later.
    mutating func forgetBackups() {
        claimed += [Settings.location, Settings.recipients, "ETCD_BACKUP_CHANGES_INTERVAL"]
        own.values = own.values.filter { !$0.key.hasPrefix("ETCD_BACKUP_") }
    }

    /// Returns the steps that put a new store on the disk of k3s' data, and says so in the plan.
    mutating func placeNewStore(in plan: inout HostPlan) -> [Step] {
        guard let k3sDirectory = host.disks.k3sDirectory else { return [] }
        guard let directory = host.disks.directoryBesideK3s else {
            plan.tell(
                "store",
                "keep its data on this disk, although k3s has \(k3sDirectory) on another. To use that disk, first make "
                    + "\(HostPath.data) a symlink to an empty directory there, outside of k3s' own")
            return []
        }

        storeTarget = directory
        plan.tell("store", "keep its data in \(directory), on the disk of k3s' data")
        return [.placeStore(directory)]
    }

    private var dropIn: String {
        let directories = [storeTarget, host.layout.log].compactMap { $0 }.filter { !$0.isEmpty }
        // systemd refuses a symlink as a state directory.
        let link = storeTarget == nil ? "" : "StateDirectory=\n"
        let mounts = directories.map { "RequiresMountsFor=\(unitWord($0))\n" }.joined()
        let needs = mounts + (metrics == nil ? "" : "Wants=\(Unit.metricsSocket.rawValue)\n")
        return HostFile.dropIn.fixedText + link + (needs.isEmpty ? "" : "[Unit]\n" + needs)
    }

    /// The hand-made lines that become comments.
    var takenOver: [(file: String, names: [String])] {
        host.handMade.map { (file: $0.file, names: $0.settings.values.keys.filter(claimed.contains).sorted()) }
            .filter { !$0.names.isEmpty }
    }

    /// The steps that write the settings; empty if nothing changes. A value is written to the new file before it is
    /// commented out in the old one.
    var steps: [Step] {
        let head = "# Written by martletctl. Put your own settings into /etc/default/martlet, which overrides these.\n"
        return host.writing(.settings, head + own.text) + host.writing(.dropIn, dropIn) + metricsSteps
            + takenOver.map { Step.takeOver(names: $0.names, file: $0.file) }
    }

    private var metricsSteps: [Step] {
        guard let metrics else { return host.removingMetricsPort }
        // systemd keeps the sockets of a running unit, so a changed unit is stopped. The member's next start opens the
        // new sockets.
        let writing: [Step] = host.writing(.metricsSocket, metrics.socketUnit)
        return host.writing(.metricsProxy, MetricsPort.proxyUnit)
            + (writing.isEmpty ? [] : host.stopping([.metricsSocket]) + writing)
    }

    /// Returns the address for the other members, or nil if the member listens only on loopback.
    private static func address(_ given: String?, isShared: Bool, on host: HostFacts) throws(PlanRefusal) -> String? {
        if let given {
            if MemberURL.isLoopback(given) {
                guard isShared else { return nil }
                throw PlanRefusal(
                    "the other members cannot connect to \(given): give --address an address that they can reach")
            }

            let isName = !given.isEmpty && given.allSatisfy { $0.isLetter || $0.isNumber || "-.:".contains($0) }
            guard isName, host.mayHave(given) else {
                throw PlanRefusal(
                    "--address takes a name of this host, or one of \(host.addresses.joined(separator: ", "))")
            }
            return given
        }

        let before = host.settings[Settings.peerURL].flatMap(MemberURL.host).flatMap {
            MemberURL.isLoopback($0) ? nil : $0
        }
        guard isShared || before != nil else { return nil }
        if let before, host.mayHave(before) { return before }
        guard let address = host.provenAddress ?? host.nodeAddress ?? before else {
            throw PlanRefusal("this host has no network address: connect it, or give its name with --address")
        }
        return address
    }
}

/// These helpers return only the steps that would change something on this host.
extension HostFacts {
    /// Returns the step that gives a file this content, unless the file has it already.
    func writing(_ file: HostFile, _ text: String) -> [Step] { files[file] == text ? [] : [.write(file, text)] }

    func removing(_ some: [HostFile]) -> [Step] { some.filter { files[$0] != nil }.map { .remove($0) } }

    func stopping(_ units: [Unit]) -> [Step] { units.filter(running.contains).map { .stop($0) } }

    var removingMetricsPort: [Step] { stopping([.metricsSocket]) + removing([.metricsSocket, .metricsProxy]) }

    func enabling(_ unit: Unit) -> [Step] { installed.contains(unit) && !enabled.contains(unit) ? [.enable(unit)] : [] }

    var startingDoctor: [Step] {
        enabling(.doctorTimer)
            + (installed.contains(.doctorTimer) && !running.contains(.doctorTimer) ? [.start(.doctorTimer)] : [])
    }

    func disabling(_ units: [Unit]) -> [Step] {
        units.filter { enabled.contains($0) || running.contains($0) }.map { .disable($0) }
    }
}
