import MartletPrimitives
import RemoteStore

/// Finds the volumes whose data Kubernetes is about to erase. It has no I/O.
struct VolumeDanger {
    private let registry: Registry
    private var erasable: [StoredObject] = []
    private var hasOpaqueVolumes = false

    init(in registry: Registry) { self.registry = registry }

    /// The command that makes Kubernetes keep the data of a volume.
    static func retainCommand(_ name: String) -> String {
        #"kubectl patch pv \#(shellWord(name)) -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#
    }

    /// Adds a volume of the target.
    mutating func add(_ volume: StoredObject) {
        if volume.isOpaque { hasOpaqueVolumes = true }
        if volume.relations?.erasesData == true, volume.relations?.claimUID != nil { erasable.append(volume) }
    }

    /// The claims and namespaces whose values `warning` needs.
    var relatedKeys: [Bytes] { Set(erasable.flatMap(holders)).sorted() }

    /// Returns nil if no volume is in danger.
    func warning(live: [Bytes: StoredObject]) -> String? {
        let doomed = erasable.filter { volume in
            let keys = holders(of: volume)
            guard let claim = keys.first.flatMap({ live[$0] }), claim.mayHave(uid: volume.relations?.claimUID)
            else { return true }
            return volume.isTerminating || keys.contains { live[$0]?.isTerminating == true }
        }
        guard !doomed.isEmpty else { return nil }

        let commands = doomed.map {
            "  \(Self.retainCommand($0.location?.name ?? ""))  # claim \($0.relations?.claim ?? "")"
        }
        let heading =
            "Kubernetes erases the data of \(counted(doomed.count, "volume")) as soon as the claim is gone. "
            + "To keep the data, run this NOW:"
        return ([heading] + commands).joined(separator: "\n")
    }

    /// The advice to protect volumes, which must precede any advice to wait for a deletion. It may be empty.
    func precaution(hasWarned: Bool) -> String {
        if hasOpaqueVolumes {
            return "The volumes cannot be read here, and may be erased with their claims. First find them with "
                + "`kubectl get pv`, and keep each with `\(Self.retainCommand("NAME"))`. "
        }
        return hasWarned ? "First keep the volumes that are named above. " : ""
    }

    /// The advice to protect volumes, which must precede any advice to remove finalizers. Once the finalizers are gone,
    /// the garbage collector deletes the object's dependents, which may include claims.
    func precautionForDependents(live: [Bytes: StoredObject]) -> String {
        let owned = erasable.filter { volume in
            holders(of: volume).first.flatMap { live[$0]?.relations?.ownerUIDs.isEmpty } == false
        }
        guard !owned.isEmpty else { return "" }

        let commands = owned.map { "  \(Self.retainCommand($0.location?.name ?? ""))\n" }
        return "A claim goes with its owner, so keep the volumes of the claims that have one:\n" + commands.joined()
    }

    /// The key of the volume's claim, followed by the key of the claim's namespace.
    private func holders(of volume: StoredObject) -> [Bytes] {
        guard let key = volume.relations?.claim.map(registry.claimKey) else { return [] }
        return [key] + registry.containers(of: registry.location(of: key))
    }
}
