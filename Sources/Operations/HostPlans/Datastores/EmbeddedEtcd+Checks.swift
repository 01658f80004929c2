import MartletPrimitives

/// The checks of a move from embedded etcd.
extension HostFacts {
    /// The import needs a temporary copy of the store, the store, and a first backup.
    private static let importFactor: UInt64 = 3
    private static let logBytes: UInt64 = 64 << 20

    /// Throws unless the store can import k3s' etcd now. If etcd has several members, the refusal lists the commands
    /// that move all servers.
    ///
    /// - Parameter probes: The steps that test the request's flags. They must pass before the first server leaves.
    func checkImportOfEtcd(_ request: SetupRequest, probes: [Step]) throws(PlanRefusal) {
        guard let etcd = k3s.etcd else { return }
        if etcd.isRemoved {
            throw PlanRefusal("the other servers have removed this one from etcd: run `martletctl leave`")
        }
        if etcd.whereabouts == .elsewhere {
            throw PlanRefusal(
                "this disk is a copy of another server of k3s' etcd: `martletctl leave` moves only the "
                    + "copy's data aside")
        }

        // After an interrupted import, k3s may be in a restart loop, so that etcd cannot be read. The import step
        // checks again that etcd has only one member.
        if state.progress != .importing(.etcd) { try checkEtcdIsKnown(etcd) }

        let needed = Self.importFactor * etcd.sizeBytes + Self.logBytes
        let directory = disks.directoryBesideK3s ?? HostPath.data
        let lackOfSpace = Self.lackOfSpace(etcd.freeBytesForStore, needed, on: directory)
        try Self.check(obstacles(in: etcd) + lackOfSpace)

        guard !etcd.others.isEmpty else { return }

        let names = etcd.others.map(\.nodeName).sorted()
        var commands = names.reversed().map { "\($0)# martletctl leave" }
        commands.append("\(nodeName)# \(request.command)")
        commands += names.map { "\(nodeName)# martletctl invite    # and its command on \($0)" }
        if let address = request.address, let proven = provenAddress, address != proven {
            commands.append(
                "The other servers reach this one at \(proven). First make sure that they reach \(address) too, or "
                    + "leave out --address")
        }

        var refusal = PlanRefusal(
            "k3s' etcd has \(names.count + 1) members, and nothing was changed. It is ready for the move. "
                + "Install Martlet on every server, and run these commands without a break:"
                + commands.map { "\n  " + $0 }.joined())
        refusal.checks = probes
        throw refusal
    }

    /// Throws if `join` or `restore` would take a member from the embedded etcd of other servers.
    func checkNoMemberOfEtcd() throws(PlanRefusal) {
        if case .leavingEtcd = state.progress { throw Self.refusalOfInterruptedLeave }
        guard let etcd = k3s.etcd else { return }
        if let obstacle = etcd.obstacleOfMount { throw PlanRefusal(obstacle) }
        // If k3s is stopped, unreadable files of etcd are no obstacle, because they are only moved aside.
        if running.contains(.k3s) { try checkEtcdIsKnown(etcd) }

        guard !etcd.others.isEmpty else { return }
        let names = etcd.others.map(\.nodeName).joined(separator: ", ")
        throw PlanRefusal(
            "this server is in k3s' etcd together with \(names): run `martletctl leave` first. If that etcd is lost, "
                + "stop k3s, and move \(layout.etcd) away")
    }

    static let refusalOfInterruptedLeave = PlanRefusal("`martletctl leave` was interrupted: repeat it first")

    func checkEtcdIsKnown(_ etcd: EtcdFacts) throws(PlanRefusal) {
        guard let problem = etcd.problem else { return }
        let remedy = running.contains(.k3s) ? "Wait until k3s has started, or stop it" : "Start k3s"

        throw PlanRefusal(
            "k3s' etcd cannot be read: \(problem). \(remedy), and repeat the command. If k3s does not start because "
                + "etcd's files are damaged, see \(installation.manual.etcdTrouble)")
    }

    /// Returns the problems that could stop the move halfway, each with its remedy.
    func obstacles(in etcd: EtcdFacts) -> [String] {
        if etcd.whereabouts == .unknown {
            return [
                "etcd knows this server at \(etcd.ownAddress ?? ""), which is not this host's address. If this disk is "
                    + "a copy, start the original. If this host has moved, remove it on another server: k3s kubectl "
                    + "delete node \(nodeName)"
            ]
        }

        if !etcd.others.isEmpty, !etcd.hasQuorum { return [adviceOnLostMajority(without: etcd.others)] }

        var found = etcd.others.filter { $0.isLearner || etcd.silent.contains($0.id) }.map {
            "\($0.nodeName) \($0.isLearner ? "does not vote in etcd yet" : "does not respond in etcd"). Wait for its "
                + "k3s, or remove it: k3s kubectl delete node \(shellWord($0.nodeName))"
        }

        // Martlet's members will use etcd's addresses and ports, so those must be reachable.
        found += etcd.others.filter { etcd.unreached.contains($0.id) && !etcd.silent.contains($0.id) }.map {
            "this host cannot connect to \($0.nodeName) at \($0.peerURL). Open the ports 2379 and 2380 in both "
                + "directions"
        }

        // A full etcd can still be read and lose members, and the store has a quota of its own.
        found += etcd.alarms.filter { $0 != EtcdFacts.fullAlarm }.map {
            "etcd has the alarm \($0). Fix its cause and restart k3s, or see \(installation.manual.etcdTrouble)"
        }

        found += [etcd.obstacleOfMount].compactMap { $0 }
        return found
            + etcd.partialServers.map {
                "\($0.node) runs with \($0.setting), which needs embedded etcd. Remove that setting there, and restart "
                    + "k3s. If the machine is gone: k3s kubectl delete node \(shellWord($0.node))"
            }
    }

    private func adviceOnLostMajority(without others: [StoreFacts.Member]) -> String {
        let server = k3s.handMade("server").map { ", remove `server` from \($0.origin)" } ?? ""
        return
            "k3s' etcd has no majority: start k3s on all servers. If "
            + "\(others.map(\.nodeName).joined(separator: " or ")) is permanently lost, make this server the only "
            + "member. Stop k3s on all servers\(server), and run this here:\n    systemctl stop k3s; "
            + "\(k3s.clusterReset); systemctl start k3s\n  Then repeat this command. Writes that this server has "
            + "not received are lost"
    }

    static func lackOfSpace(_ free: UInt64, _ needed: UInt64, on directory: String) -> [String] {
        guard free < needed else { return [] }
        return ["the disk of \(directory) has \(free >> 20) MiB free, and needs \((needed >> 20) + 1) MiB"]
    }

    static func check(_ obstacles: [String]) throws(PlanRefusal) {
        guard !obstacles.isEmpty else { return }
        throw PlanRefusal(
            "nothing was changed, because the move could stop halfway:" + obstacles.map { "\n  " + $0 }.joined())
    }

    /// The address that k3s gives its member of etcd. It takes `node-ip` even if no interface has that address.
    var etcdAddress: String? {
        k3s.list("node-ip").flatMap { $0.split(separator: ",") }.first?.trimmed ?? nodeAddress
    }

    /// The address at which the other servers reach this host's etcd today; nil without one, or if it is outdated.
    var provenAddress: String? { k3s.etcd?.ownAddress.flatMap { addresses.contains($0) ? $0 : nil } }
}

extension EtcdFacts {
    fileprivate var obstacleOfMount: String? {
        innerMount.map {
            "a disk is mounted at \($0), so etcd's data cannot be moved aside in one step. Stop k3s, and move the data "
                + "so that the disk is mounted at the directory `etcd` or above it"
        }
    }
}
