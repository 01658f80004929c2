import Primitives

/// The checks of a move from embedded etcd.
extension HostFindings {
    /// The import needs a temporary copy of the store, the store, and a first backup.
    private static let importFactor: UInt64 = 3
    private static let logBytes: UInt64 = 64 << 20

    /// Throws unless the store can take the data of k3s' etcd now. With several members, the refusal has the commands.
    func checkImportOfEtcd(_ request: SetupRequest, location: Step?) throws(Refusal) {
        guard let etcd = k3s.etcd else { return }
        if etcd.isRemoved { throw Refusal("the other servers have removed this one from etcd: run `martletctl leave`") }
        // An interrupted import may keep k3s restarting. The step itself refuses several members.
        if state.progress != .importing(.etcd) { try checkEtcdIsKnown(etcd) }
        let needed = Self.importFactor * etcd.sizeBytes + Self.logBytes
        let room = Self.lackOfRoom(etcd.freeBytesForStore, needed, on: disks.folderBesideK3s ?? HostPath.data)
        try Self.check(obstacles(in: etcd) + room)
        guard !etcd.others.isEmpty else { return }
        let setup = ["martletctl", "setup"] + (request.backupLocation.map { ["--backup-to", $0] } ?? [])
        let names = etcd.others.map(\.nodeName).sorted()
        var commands = names.reversed().map { "\($0)# martletctl leave" }
        commands.append("\(nodeName)# " + setup.map(Settings.shellWord).joined(separator: " "))
        commands += names.map { "\(nodeName)# martletctl invite    # and its command on \($0)" }
        var refusal = Refusal(
            "k3s' etcd has \(names.count + 1) members, and nothing was changed. It is ready for the move. "
                + "Install Martlet on every server, and run these commands without a break:"
                + commands.map { "\n  " + $0 }.joined())
        refusal.checks = location.map { [$0] } ?? []
        throw refusal
    }

    /// Throws if `join` or `restore` would take a member from the embedded etcd of other servers.
    func checkNoMemberOfEtcd() throws(Refusal) {
        if case .leavingEtcd = state.progress { throw Self.refusalOfInterruptedLeave }
        guard let etcd = k3s.etcd else { return }
        // Files that cannot be read are only set aside.
        if running.contains(.k3s) { try checkEtcdIsKnown(etcd) }
        guard !etcd.others.isEmpty else { return }
        let names = etcd.others.map(\.nodeName).joined(separator: ", ")
        throw Refusal(
            "this server is in k3s' etcd beside \(names): run `martletctl leave` first. "
                + "If that etcd is lost, stop k3s, and move \(layout.etcd) away")
    }

    static let refusalOfInterruptedLeave = Refusal("`martletctl leave` was interrupted: repeat it first")

    func checkEtcdIsKnown(_ etcd: EtcdFindings) throws(Refusal) {
        guard let problem = etcd.problem else { return }
        let remedy = running.contains(.k3s) ? "Wait until k3s has started, or stop it" : "Start k3s"
        throw Refusal("k3s' etcd cannot be read: \(problem). \(remedy), and repeat the command")
    }

    /// What could stop the move halfway.
    func obstacles(in etcd: EtcdFindings) -> [String] {
        if !etcd.others.isEmpty, !etcd.hasQuorum { return ["k3s' etcd has no majority: start k3s on all servers"] }
        var found = etcd.others.filter { $0.isLearner || etcd.silent.contains($0.id) }.map {
            "\($0.nodeName) \($0.isLearner ? "does not vote in etcd yet" : "does not answer in etcd"). "
                + "Wait for its k3s, or take it out: k3s kubectl delete node \($0.nodeName)"
        }
        found += etcd.alarms.map { "etcd has the alarm \($0). Mend its cause, and restart k3s" }
        return found
            + etcd.partialServers.map {
                "\($0.node) runs with \($0.setting), which needs embedded etcd. Remove that setting there, and restart "
                    + "k3s. If the machine is gone: k3s kubectl delete node \($0.node)"
            }
    }

    static func lackOfRoom(_ free: UInt64, _ needed: UInt64, on folder: String) -> [String] {
        free < needed ? ["the disk of \(folder) has \(free >> 20) MiB free, and needs \((needed >> 20) + 1) MiB"] : []
    }

    static func check(_ obstacles: [String]) throws(Refusal) {
        guard !obstacles.isEmpty else { return }
        throw Refusal(
            "nothing was changed, because the move could stop halfway:" + obstacles.map { "\n  " + $0 }.joined())
    }

    /// The address that k3s gives its member of etcd.
    var etcdAddress: String? {
        let given = k3s.list("node-ip").flatMap { $0.split(separator: ",") }.map(\.trimmed)
        return given.first ?? k3s.interfaceAddress ?? addresses.first
    }
}
