import Glibc

/// The replacements that an API server refuses, and that would do harm.
///
/// The API server has accepted both versions, so neither needs validation. Only the changes that it allows in one
/// direction matter here.
struct ReplacementHarm {
    let old: JSONValue
    let live: JSONValue

    private static let alternative = "Choose a later version, or undo the other changes with `kubectl edit`"

    /// The harm, and what to do instead; nil if there is none.
    func reason(in resource: Resource) -> String? {
        switch resource.fullName {
        case KindDefinition.resource.fullName where !lostStoredVersions.isEmpty:
            "that version lacks \(lostStoredVersions.joined(separator: " and ")), in which objects are stored, so "
                + "every list of the kind would fail. Keep the definition's versions, and undo the other changes with "
                + "`kubectl edit`"
        case "persistentvolumeclaims" where loses("volumeName"):
            "that version is from before the claim was bound, so it would lose its volume. \(Self.alternative)"
        case "persistentvolumeclaims" where shrinksClaim:
            "that version requests less storage, but a volume cannot shrink. \(Self.alternative)"
        case "persistentvolumes" where loses("nodeAffinity"):
            "that version has no node affinity, so pods could start on a node without the data. \(Self.alternative)"
        case "pods" where loses("nodeName"):
            "that version is from before the Pod had a node, so it could run twice. \(Self.alternative)"
        case "pods" where loses("tolerations") || loses("ephemeralContainers"):
            "that version lacks a toleration or a container that the Pod runs with. \(Self.alternative)"
        case "nodes" where loses("podCIDR") || loses("providerID"):
            "that version is from before the Node had its pod range or provider ID. \(Self.alternative)"
        case "services" where changesClusterIP:
            "that version has another cluster IP than the one that clients use now. \(Self.alternative)"
        case "configmaps" where changesImmutableData, "secrets" where changesImmutableData:
            "the object is immutable, so no kubelet would notice the change. Create it again with `kubectl replace "
                + "--force`, and restart its pods"
        default: nil
        }
    }

    /// True if the old `spec` lacks a field of the live one, or has a shorter list in it.
    private func loses(_ name: String) -> Bool {
        guard let current = live["spec"]?[name] else { return false }
        guard let earlier = old["spec"]?[name] else { return true }
        return (earlier.array ?? []).count < (current.array ?? []).count
    }

    private var lostStoredVersions: [String] {
        let versions = KindDefinition(Unstructured(fields: old.object ?? [:]))?.versions ?? []
        let stored = live[path: ["status", "storedVersions"]]?.array ?? []
        return stored.compactMap(\.string).filter { !versions.contains($0) }
    }

    /// After a failed expansion, Kubernetes accepts a smaller request that is still above the volume's size.
    private var shrinksClaim: Bool {
        let request = ["spec", "resources", "requests", "storage"]
        guard let earlier = Self.bytes(old[path: request]), let current = Self.bytes(live[path: request]) else {
            return false
        }
        let capacity = Self.bytes(live[path: ["status", "capacity", "storage"]]) ?? 0
        return earlier < current && earlier <= capacity
    }

    private var changesClusterIP: Bool {
        let addresses = [old, live].compactMap { $0["spec"]?["clusterIP"]?.string }
        return Set(addresses).count > 1
    }

    private var changesImmutableData: Bool {
        live["immutable"]?.bool == true && ["immutable", "data", "binaryData"].contains { old[$0] != live[$0] }
    }

    /// The value of a quantity, such as `10Gi`, `500M` or `1e9`.
    private static func bytes(_ quantity: JSONValue?) -> Double? {
        guard let text = quantity?.string else { return quantity?.integer.map { Double($0) } }
        if let plain = Double(text) { return plain }

        let digits = text.prefix { !$0.isLetter }
        let suffix = String(text[digits.endIndex...])
        guard let number = Double(digits) else { return nil }

        if let power = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].firstIndex(of: suffix) {
            return number * pow(1024, Double(power))
        }
        guard let power = ["m", "", "k", "M", "G", "T", "P", "E"].firstIndex(of: suffix) else { return nil }
        return number * pow(1000, Double(power - 1))
    }
}
