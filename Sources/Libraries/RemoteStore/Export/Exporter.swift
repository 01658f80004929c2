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
    private var secretCount = 0
    private var omittedCounts: [String: Int] = [:]
    /// The number of files that still have owner references.
    private var ownedCount = 0
    private var hasProtobuf = false
    /// The unknown fields that had no value.
    private var emptyFields: Set<DecodedObject.UnknownField> = []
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
        let isProtobuf = ObjectHeader.isProtobuf(value)
        let isOwnNamespace = isProtobuf && parts == ["namespaces", options.namespace ?? ""]
        guard !Self.internalNames.contains(parts[0]), isInNamespace(parts) || isOwnNamespace else { return }

        let object = (try? ObjectFormat.parse(value)).map(Self.manifest)
        let header = ObjectHeader(object?.fields.bytes ?? value)
        // An object whose labels cannot be read may match, so it counts as a failure.
        if let selector = options.selector, let header, !selector.matches(header.labels) { return }

        if isProtobuf { return try addProtobuf(value, key: key, header: header) }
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
        if count == 0, failures.isEmpty, omittedCounts.isEmpty {
            warnings.append("no object was found, so the directory is empty")
        }
        if hasProtobuf, ownedCount > 0 {
            warnings.append(
                "\(ownedCount) of the objects were stored as JSON, and keep their ownerReferences. Another cluster "
                    + "deletes them, unless you remove those")
        }
        if !emptyFields.isEmpty {
            warnings.append("the files lack \(DecodedObject.describe(Array(emptyFields))), which were empty or zero")
        }
        if !failures.isEmpty {
            warnings.append("the export is incomplete, so pruning with it can delete the objects that it lacks")
        }

        let report = ExportReport(
            resourceVersion: ResourceVersion(rawValue: revision), objectCount: count, warnings: warnings,
            secretCount: secretCount, omittedCounts: omittedCounts)
        guard failures.isEmpty else { throw IncompleteExport(report: report, failures: failures) }
        return report
    }

    private func isInNamespace(_ keyParts: [String]) -> Bool {
        guard let namespace = options.namespace else { return true }

        let pathLength = keyParts[0].contains(".") ? 2 : 1
        return keyParts.dropFirst(pathLength).dropLast().last == namespace
    }

    private mutating func addProtobuf(_ value: [UInt8], key: String, header: ObjectHeader?) throws(ObjectStoreError) {
        hasProtobuf = true
        let decoded: DecodedObject
        do throws(ObjectStoreError) {
            decoded = try DecodedObject(value)
        } catch {
            return fail(key, error.message)
        }
        guard let header, let placement = ObjectPlacement(key: key, header: header, root: root) else {
            return fail(key, "its name and namespace do not match its key")
        }

        // Pruning with the export would delete an applied object that it lacks.
        var portable = PortableObject(decoded.object, in: placement.resource)
        if portable.isGenerated, !options.includesGenerated, !LastApplied.isRecorded(in: header) {
            omittedCounts[placement.resource.fullName, default: 0] += 1
            return
        }

        let unknown = decoded.unknownFields.filter { $0.path.first != "status" }
        let lost = unknown.filter(\.hasValue)
        emptyFields.formUnion(unknown.filter { !$0.hasValue })
        var heading = ""
        if !lost.isEmpty {
            fail(key, "its file lacks \(DecodedObject.describe(lost))")
            heading = "# Incomplete: this file lacks \(DecodedObject.describe(lost)).\n"
        }

        if let warning = portable.warning { warnings.append("\(key): \(warning)") }
        portable.adoptVersionOfClients(bytes: value)
        try write(portable.manifest, at: placement, heading: heading)
    }

    private mutating func write(_ object: Unstructured, at placement: ObjectPlacement, heading: String = "")
        throws(ObjectStoreError)
    {
        let resource = placement.resource
        let text = heading + YAMLWriter.text(of: object.fields)
        let isSecret = SecretMask.applies(to: object, in: resource)
        guard let file = try directory.write(text, for: placement, isSecret: isSecret) else {
            return fail(placement.key, "another key holds an object of the same resource and name")
        }

        count += 1
        if isSecret { secretCount += 1 }
        if object["metadata"]?["ownerReferences"]?.array?.isEmpty == false { ownedCount += 1 }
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
        if hasProtobuf, kind.source == .builtIn, type.apiVersion.contains("beta") {
            return "the \(resource.fullName) are stored as \(type.apiVersion), which another cluster may not serve. "
                + "If kubectl refuses them, install them from their original manifests"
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
        let form = StoredForm(value)
        return form == .plain ? "it is not a JSON or YAML object" : "it is \(form)"
    }
}
