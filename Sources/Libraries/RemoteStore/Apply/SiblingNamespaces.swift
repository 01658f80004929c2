/// Finds other namespaces that contain objects with the same resource and name as the input's objects.
///
/// Such a namespace may be another deployment of the same manifests, as production is for staging. An apply does not
/// prune it unless it is forced.
struct SiblingNamespaces {
    private let root: String
    private let namespace: String
    /// The input's objects by `PATH/NAME`, which is their key without the root and the namespace.
    private let input: [String: ObjectChange]
    /// For each sibling namespace, an object of the input that has a namesake there.
    private(set) var examples: [String: ObjectChange] = [:]

    /// Returns nil unless all objects are in one namespace.
    init?(of objects: [ObjectChange], root: String) {
        guard let namespace = objects.first?.namespace, objects.allSatisfy({ $0.namespace == namespace }) else {
            return nil
        }

        self.root = root
        self.namespace = namespace
        input = Dictionary(objects.map { ("\($0.resource.path)/\($0.name)", $0) }) { first, _ in first }
    }

    /// Notes a stored object. Only its key is needed, so encrypted objects count too.
    mutating func add(_ key: String) {
        var parts = ObjectPlacement.parts(of: key, root: root)
        guard parts.count > 2 else { return }

        let other = parts.remove(at: parts.count - 2)
        guard other != namespace, examples[other] == nil else { return }
        examples[other] = input[parts.joined(separator: "/")]
    }
}
