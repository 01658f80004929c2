/// Finds other namespaces that contain objects with the same resource and name as the input's objects.
///
/// Such a namespace may be another deployment of the same manifests, as production is for staging. An apply does not
/// prune it unless it is forced.
struct SiblingNamespaces {
    private let root: String
    private let namespace: String
    private let selector: LabelSelector
    /// The input's objects by `PATH/NAME`, which is their key without the root and the namespace.
    private let input: [String: ObjectChange]
    /// For each sibling namespace, an object of the input that has a namesake there.
    private(set) var examples: [String: ObjectChange] = [:]

    /// Returns nil unless all objects are in one namespace.
    init?(of objects: [ObjectChange], root: String, selector: LabelSelector) {
        guard let namespace = objects.first?.namespace, objects.allSatisfy({ $0.namespace == namespace }) else {
            return nil
        }

        self.root = root
        self.namespace = namespace
        self.selector = selector
        input = Dictionary(objects.map { ("\($0.resource.path)/\($0.name)", $0) }) { first, _ in first }
    }

    /// Notes a stored object. An encrypted namesake counts, because its labels may match the selector.
    mutating func add(_ record: StorageClient.Record) {
        var parts = ObjectPlacement.parts(of: record.key, root: root)
        guard parts.count > 2 else { return }

        let other = parts.remove(at: parts.count - 2)
        guard other != namespace, examples[other] == nil else { return }
        guard let namesake = input[parts.joined(separator: "/")] else { return }

        let isUnrelated = ObjectHeader(record.value).map { !selector.matches($0.labels) } ?? false
        if !isUnrelated { examples[other] = namesake }
    }
}
