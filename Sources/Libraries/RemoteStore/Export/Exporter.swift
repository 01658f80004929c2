/// Turns stored values into manifest files, one at a time, so that an export needs little memory.
package struct Exporter {
    /// The API server and kine keep their own data under these names below the root.
    private static let internalNames: Set<String> = ["masterleases", "peerserverleases", "ranges", "health"]

    private let root: String
    private let options: ExportOptions
    private var directory: ExportDirectory
    /// Knows the exported definitions, as an apply of the directory to an empty store would.
    private var resolver = KindResolver(resource: nil)
    /// The type of the first exported object of each resource.
    private var types: [Resource: Unstructured] = [:]
    private var count = 0
    private var warnings: [String] = []
    private var failures: [ObjectStoreError] = []

    package init(to path: String, root: String, options: ExportOptions) throws(ObjectStoreError) {
        guard (options.resourceVersion ?? 1) > 0 else { throw .invalid("the revision must be at least 1") }
        guard options.namespace != "" else { throw .invalid("the namespace is empty") }

        self.root = root
        self.options = options
        directory = try ExportDirectory(path)
    }

    /// Writes the object if the options choose it. Throws only if the directory cannot be written.
    package mutating func add(key: String, value: [UInt8]) throws(ObjectStoreError) {
        let parts = ObjectPlacement.parts(of: key, root: root)
        guard !Self.internalNames.contains(parts[0]), isInNamespace(parts) else { return }

        let object = (try? ObjectFormat.parse(value)).map(Self.manifest)
        let header = ObjectHeader(object?.fields.bytes ?? value)
        // An object whose labels cannot be read may match, so it counts as a failure.
        if let selector = options.selector, let header, !selector.matches(header.labels) { return }

        guard let object, let header else { return fail(key, Self.reasonAgainstDecoding(value)) }
        guard !object.kind.isEmpty, !object.apiVersion.isEmpty else {
            return fail(key, "it has no kind or no apiVersion")
        }
        guard let placement = ObjectPlacement(key: key, header: header, root: root) else {
            return fail(key, "its name and namespace do not match its key")
        }
        try write(object, at: placement)
    }

    /// Completes the directory. Throws `IncompleteExport` if objects were left out.
    package mutating func finish(at revision: Int64) throws -> ExportReport {
        try directory.finish()

        warnings += types.compactMap { warning(about: $0.value, in: $0.key) }.sorted()
        if count == 0, failures.isEmpty { warnings.append("no object was found, so the directory is empty") }
        if !failures.isEmpty {
            warnings.append("the export is incomplete, so pruning with it can delete the objects that it lacks")
        }

        let report = ExportReport(
            resourceVersion: ResourceVersion(rawValue: revision), objectCount: count, warnings: warnings)
        guard failures.isEmpty else { throw IncompleteExport(report: report, failures: failures) }
        return report
    }

    private func isInNamespace(_ keyParts: [String]) -> Bool {
        guard let namespace = options.namespace else { return true }

        let pathLength = keyParts[0].contains(".") ? 2 : 1
        return keyParts.dropFirst(pathLength).dropLast().last == namespace
    }

    private mutating func write(_ object: Unstructured, at placement: ObjectPlacement) throws(ObjectStoreError) {
        let resource = placement.resource
        let text = YAMLWriter.text(of: object.fields)
        let isSecret = SecretMask.applies(to: object, in: resource)
        guard let file = try directory.write(text, for: placement, isSecret: isSecret) else {
            return fail(placement.key, "another key holds an object of the same resource and name")
        }

        count += 1
        resolver.learn(from: [object])
        if types[resource] == nil {
            types[resource] = Unstructured(apiVersion: object.apiVersion, kind: object.kind, name: "")
        }

        // Other clients can store what `apply` refuses. The user should learn that before the files are needed.
        var problems = FieldTypes.problems(of: object.fields, in: resource).map {
            "\(file): \($0.field): \($0.message)"
        }
        do { _ = try Manifests(text: text, name: file) } catch { problems = error.problems }
        warnings += problems.map { "apply will refuse \($0)" }
    }

    /// Says why an empty store would not get the objects of a type under their present keys; nil if it would.
    private func warning(about type: Unstructured, in resource: Resource) -> String? {
        let kind = resolver.kind(of: type)
        if let remark = resolver.remark(on: kind, apiVersion: type.apiVersion), remark.isRefusal {
            return "apply will refuse the \(resource.fullName): \(remark.field): \(remark.message)"
        }
        guard !kind.isKnown, kind.resource != resource else { return nil }

        let spelling = resource.fullName + (resource.isNamespaced ? "" : ":cluster")
        return "the export has no definition of \(type.kind). In another store, apply the definition first, or apply "
            + "these objects with --resource \(spelling)"
    }

    private mutating func fail(_ key: String, _ reason: String) {
        failures.append(ObjectStoreError(.undecodable, reason, key: key))
    }

    private static func manifest(_ fields: [String: JSONValue]) -> Unstructured {
        var object = Unstructured(fields: fields)
        ApplyPlan.removeServerFields(&object)
        if object.namespace == "" { object.namespace = nil }
        return object
    }

    /// The parser's own message is left out, because it could quote a Secret.
    private static func reasonAgainstDecoding(_ value: [UInt8]) -> String {
        if ObjectHeader.isProtobuf(value) { return "it is an API server's protobuf (use kubectl)" }

        let form = StoredForm(value)
        return form == .plain ? "it is not a JSON or YAML object" : "it is \(form)"
    }
}
