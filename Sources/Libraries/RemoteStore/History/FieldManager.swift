/// An entry of `metadata.managedFields`: a client of an API server, and the time of its last change.
package struct FieldManager: Equatable {
    /// Kubernetes' components in k3s all have the name of its binary.
    private static let kubernetesNames: Set<String> = [
        "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "k3s",
        "clusterrole-aggregation-controller", "api-priority-and-fairness-config-producer-v1",
    ]
    /// The clocks of an API server and of the store may differ by this much.
    package static let skewSecondsMax = 60

    package let name: String
    package let seconds: Int64

    private init?(name: String?, seconds: Int64?) {
        guard let name, let seconds, 0..<1 << 36 ~= seconds else { return nil }
        self.name = name
        self.seconds = seconds
    }

    /// True for the name of one of Kubernetes' own components. k3s' `deploy@NODE` is none, because it applies the
    /// user's manifests.
    package static func isKubernetes(_ name: String) -> Bool {
        kubernetesNames.contains(name) || name.hasPrefix("k3s-supervisor@")
    }

    /// The entries of a stored value that have a time.
    package static func all(in bytes: [UInt8]) -> [FieldManager] {
        if ObjectHeader.isProtobuf(bytes) {
            // Source: `ObjectMeta` (17 managedFields) and `ManagedFieldsEntry` (1 manager, 4 time) in apimachinery.
            let metadata = ProtobufMessage(bytes: bytes[4...])[2][1]
            return metadata.all(17).compactMap { FieldManager(name: $0.text(1), seconds: $0[4].number(1)) }
        }

        return all(among: (try? ObjectFormat.parse(bytes))?["metadata"]?["managedFields"]?.array ?? [])
    }

    static func all(among entries: [JSONValue]) -> [FieldManager] {
        entries.compactMap { entry in
            FieldManager(
                name: entry["manager"]?.string, seconds: entry["time"]?.string.flatMap(ObjectHeader.seconds(parsing:)))
        }
    }

    /// The client that wrote a version; nil if the entries do not tell.
    ///
    /// A write that bypasses the API server keeps the entries, and a revert brings back older ones. So only an entry
    /// that is new, and not older than any entry of the version before, names the writer.
    package static func writer(among entries: [FieldManager], after earlier: [FieldManager]) -> FieldManager? {
        let newest = (entries + earlier).map(\.seconds).max()
        let candidates = entries.filter { $0.seconds == newest && !earlier.contains($0) }
        return Set(candidates.map(\.name)).count == 1 ? candidates.first : nil
    }

    /// The one manager that owns the changed fields; nil if the entries do not tell.
    ///
    /// This finds a writer whose entry has no new time: `kubectl scale` records none, and two writes can share a
    /// second.
    ///
    /// - Parameter seconds: The time of the write, if it is known.
    package static func owner(
        of paths: [ObjectContent.Path], in new: ParsedObject, after old: ParsedObject, at seconds: Int?
    ) -> String? {
        let newest = old.managers.map(\.seconds).max() ?? 0
        let isReverted = (new.object?.generation ?? 0) < (old.object?.generation ?? 0)
        guard !isReverted else { return nil }

        let owners = new.ownerships.filter { owner in
            guard paths.contains(where: { $0.isOwned(by: owner.entry) }) else { return false }
            guard let time = owner.seconds else { return true }

            // An old entry means that the write has bypassed the API server.
            return time >= newest && Int(time) >= (seconds ?? 0) - skewSecondsMax
        }

        let names = Set(owners.compactMap { $0.entry["manager"]?.string })
        guard names.count == 1 else { return nil }
        return names.first
    }
}
