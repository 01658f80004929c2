/// Computes what an API server would store if a client replaced an object with an earlier version of itself.
///
/// The earlier version keeps its format and its unknown fields. Only those fields that the API server does not take
/// from a client are spliced in from the live version, and so are the finalizers. `Tests/Undelete/test_twins.py`
/// compares the results with those of a real API server.
package struct ObjectReplacement {
    package enum Outcome {
        /// The object has that content already.
        case unchanged
        /// - Parameter generation: The new generation; nil if it does not rise.
        case replaced(value: [UInt8], keepsStatus: Bool, generation: Int64?)
        /// The text gives the reason, and says what to do instead.
        case refused(String)
    }

    /// The name under which a revert appears in `managedFields`.
    package static let manager = "martletctl"

    /// The API server counts the changes of a DaemonSet's template in this annotation.
    private static let templateGeneration = "deprecated.daemonset.template.generation"
    /// These kinds keep a part of their status in annotations.
    private static let statusAnnotations: [String: [String]] = [
        "deployments.apps": ["deployment.kubernetes.io/revision"],
        "daemonsets.apps": [templateGeneration],
        "horizontalpodautoscalers.autoscaling": [
            "autoscaling.alpha.kubernetes.io/conditions", "autoscaling.alpha.kubernetes.io/current-metrics",
        ],
    ]

    private struct Version {
        let bytes: [UInt8]
        let header: ObjectHeader
        /// Nil for protobuf of an unknown kind.
        let decoded: DecodedObject?

        init?(_ bytes: [UInt8]) {
            guard StoredForm(bytes) == .plain, let header = ObjectHeader(bytes) else { return nil }
            self.bytes = bytes
            self.header = header
            decoded = try? DecodedObject(bytes)
        }

        var fields: JSONValue { decoded?.object.fields ?? .null }
        var isProtobuf: Bool { header.encoding == .protobuf }
        var isDecodedWhole: Bool { decoded?.unknownFields.contains(where: \.hasValue) == false }
    }

    private let old: Version
    private let live: Version
    private let kind: ReplacedKind

    /// Returns nil if a version is encrypted, or cannot be read for another reason.
    package init?(old: [UInt8], live: [UInt8], kind: ReplacedKind) {
        guard let old = Version(old), let live = Version(live) else { return nil }
        self.old = old
        self.live = live
        self.kind = kind
    }

    /// True if one of the versions shows that an API server has stored it.
    package var isOfAPIServer: Bool {
        [old, live].contains { $0.isProtobuf || $0.fields[path: SplicedField.managers.names]?.array?.isEmpty == false }
    }

    /// - Parameter seconds: The present time, for `managedFields`.
    package func outcome(at seconds: Int) -> Outcome {
        if let harm = ReplacementHarm(old: old.fields, live: live.fields).reason(in: kind.resource) {
            return .refused(harm)
        }

        guard old.header.apiVersion == live.header.apiVersion || kind.hasInterchangeableVersions else {
            return Self.refusalToConvert(from: old.header.apiVersion, to: live.header.apiVersion)
        }
        if old.isProtobuf, live.isProtobuf {
            return splice(SplicedProtobuf(old.bytes), with: SplicedProtobuf(live.bytes), at: seconds)
        }

        // An API server reads JSON for every kind, so that is the format for two versions that differ in theirs.
        guard old.isDecodedWhole, live.isDecodedWhole else {
            return Self.refusalToConvert(from: old.header.encoding.rawValue, to: live.header.encoding.rawValue)
        }
        var fields = old.fields
        fields["apiVersion"] = live.fields["apiVersion"]
        return splice(SplicedJSON(fields), with: SplicedJSON(liveFieldsWithOldStorageVersion), at: seconds)
    }

    private func splice<Value: SplicedValue>(_ earlier: Value, with current: Value, at seconds: Int) -> Outcome {
        var result = earlier
        result.take(.finalizers, from: current)
        result.take(.generation, from: current)
        if name == "namespaces" { result.take(.namespaceFinalizers, from: current) }

        let keepsStatus = kind.hasSeparateStatus(in: old.header.apiVersion) ?? current.hasStatusManager
        if keepsStatus {
            result.take(.status, from: current)
            result.takeStatusManagers(from: current)
        }
        for annotation in Self.statusAnnotations[name] ?? [] {
            result.setAnnotation(annotation, to: live.header.annotations[annotation])
        }
        guard Self.differs(result, from: current, outside: .managers) else { return .unchanged }

        // A kind that does not count generations has none, or 0.
        var generation: Int64?
        let isNewGeneration = Self.differs(result, from: current, outside: .metadata) || changesCountedMetadata
        if isNewGeneration, let count = live.header.generation, count > 0 {
            generation = count &+ 1
            result.setGeneration(count &+ 1)
        }

        let changesTemplate = old.fields[path: ["spec", "template"]] != live.fields[path: ["spec", "template"]]
        if name == "daemonsets.apps", changesTemplate {
            let count = live.header.annotations[Self.templateGeneration].flatMap { Int64($0) } ?? 0
            result.setAnnotation(Self.templateGeneration, to: String(count &+ 1))
        }

        // Only a Service of the type LoadBalancer may have an address in its status, so the old version has none.
        if name == "services", old.fields[path: ["spec", "type"]]?.string != "LoadBalancer" {
            result.take(.loadBalancerStatus, from: earlier)
        }

        result.noteWrite(by: Self.manager, seconds: seconds)
        guard let value = result.stored else { return .refused("that version is damaged. Choose another one") }
        return .replaced(value: value, keepsStatus: keepsStatus, generation: generation)
    }

    private var name: String { kind.resource.fullName }

    /// True if the versions differ in metadata for which the API server raises this kind's generation.
    private var changesCountedMetadata: Bool {
        switch name {
        case "deployments.apps":
            let names = Set(old.header.annotations.keys).union(live.header.annotations.keys)
            return names.subtracting(Self.statusAnnotations[name] ?? [])
                .contains { old.header.annotations[$0] != live.header.annotations[$0] }
        case "endpointslices.discovery.k8s.io": return old.header.labels != live.header.labels
        default: return false
        }
    }

    /// The live fields. The status of a definition also gets the version in which its objects will be stored again.
    private var liveFieldsWithOldStorageVersion: JSONValue {
        let path = ["status", "storedVersions"]
        let versions = old.fields[path: ["spec", "versions"]]?.array ?? []
        guard name == KindDefinition.resource.fullName, let stored = live.fields[path: path]?.array,
            let storage = versions.first(where: { $0["storage"]?.bool == true })?["name"], !stored.contains(storage)
        else { return live.fields }

        var fields = live.fields
        fields[path: path] = .array(stored + [storage])
        return fields
    }

    private static func differs<Value: SplicedValue>(_ value: Value, from other: Value, outside field: SplicedField)
        -> Bool
    {
        var masked = value
        masked.take(field, from: other)

        // Two releases of Kubernetes may store the same content as different bytes.
        guard let first = try? DecodedObject(masked.stored ?? []), let second = try? DecodedObject(other.stored ?? [])
        else { return masked.stored != other.stored }
        return first.object.fields != second.object.fields
            || first.unknownFields.filter(\.hasValue) != second.unknownFields.filter(\.hasValue)
    }

    private static func refusalToConvert(from old: String, to live: String) -> Outcome {
        .refused(
            "that version is stored as \(old) and the object as \(live), and only the API server can convert it. Look "
                + "up the old values with `martletctl resource history`, and set them with `kubectl edit`")
    }
}
