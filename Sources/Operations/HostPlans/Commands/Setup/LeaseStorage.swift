/// The values of `setup --leases`: where a single server keeps Kubernetes' Leases.
package enum LeaseStorage: String, CaseIterable, Sendable {
    case disk, memory

    /// Returns the user's choice, from this command or an earlier one; nil if there is none.
    ///
    /// - Parameter restored: The saved settings of the server that this host replaces.
    static func choice(_ request: SetupRequest, restored: ServerRecord?, on host: HostFacts) throws(PlanRefusal)
        -> LeaseStorage?
    {
        guard let text = request.leases else { return host.leaseStorage ?? restored?.leases }
        guard let given = LeaseStorage(rawValue: text) else { throw PlanRefusal("--leases takes disk or memory") }
        return given
    }
}

extension HostFacts {
    /// The choice that the user has made on this host, with `--leases` or by turning the volatile store off.
    package var leaseStorage: LeaseStorage? {
        // A reinstallation of k3s removes both files, and leaves the unit enabled.
        let hadLeasesInMemory = record != nil && files[.k3sOneServer] != nil && k3s.canKeepLeasesInMemory
        let isTurnedOff = files[.k3sVolatile] == nil && !enabled.contains(.volatileStore)
        if hadLeasesInMemory, isTurnedOff { return .disk }
        return record?.leases
    }
}

extension HostGoal {
    /// Throws if this command asks for Leases in memory, and the host cannot keep them there.
    func checkLeases() throws(PlanRefusal) {
        guard given.leases == LeaseStorage.memory.rawValue, !keepsLeasesInMemory else { return }

        switch service {
        case .nothing: throw PlanRefusal("--leases memory needs k3s, but this store serves another API server")
        case .shared:
            throw PlanRefusal(
                "--leases memory is for a single server, because no other server would see those Leases. If this "
                    + "member is to stay alone, add --address localhost")
        case .single:
            throw PlanRefusal(
                "--leases memory conflicts with your kube-apiserver-arg of k3s. Move that setting into k3s' "
                    + "config.yaml. Before k3s 1.24, also remove its etcd-servers-overrides")
        }
    }
}
