import MartletPrimitives

/// The part of a stored object that people and their tools decide: all but the status and the bookkeeping.
package struct ObjectContent {
    /// The way from an object to one of its fields.
    package struct Path: CustomStringConvertible {
        enum Step {
            case member(String)
            /// The element of a list that has this `name`.
            case element(String)
        }

        /// The keys of labels, annotations and ConfigMaps are shorter than this.
        private static let nameScalarsMax = 400

        let steps: [Step]
        let isRemoved: Bool

        /// The path as in `spec.containers[web].image`.
        package var description: String {
            var text = ""
            for step in steps {
                switch step {
                case .member(let name): text += "." + Self.shortened(name)
                case .element(let name): text += "[\(Self.shortened(name))]"
                }
            }
            return String(text.unicodeScalars.dropFirst())
        }

        private static func shortened(_ name: String) -> String {
            let start = name.unicodeScalars.prefix(nameScalarsMax)
            guard start.endIndex < name.endIndex else { return name }
            return String(start) + "..."
        }
    }

    /// The paths of the fields that differ, up to a budget for their names. The other fields are only counted.
    package struct Difference {
        package private(set) var paths: [Path] = []
        package private(set) var omittedCount = 0
        private var freeBytes: Int

        fileprivate init(bytesMax: Int) { freeBytes = bytesMax }

        fileprivate var count: Int { paths.count + omittedCount }

        fileprivate mutating func add(_ steps: [Path.Step], isRemoved: Bool) {
            guard freeBytes > 0 else {
                omittedCount += 1
                return
            }

            paths.append(Path(steps: steps, isRemoved: isRemoved))
            for step in steps {
                switch step {
                case .member(let name), .element(let name): freeBytes -= name.utf8.count + 1
                }
            }
        }
    }

    private static let bookkeeping = ["generation", "resourceVersion", "managedFields", "deletionGracePeriodSeconds"]
    /// These annotations are a status in all but name, or repeat the other fields.
    private static let statusAnnotations =
        LastApplied.annotations + [
            "deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation",
            "control-plane.alpha.kubernetes.io/leader", "autoscaling.alpha.kubernetes.io/conditions",
            "autoscaling.alpha.kubernetes.io/current-metrics",
        ]

    private var fields: JSONValue
    private let unknownFields: [DecodedObject.UnknownField]

    /// Returns nil if the value cannot be decoded.
    package init?(_ bytes: [UInt8]) {
        guard let decoded = try? DecodedObject(bytes, skipsBookkeeping: true) else { return nil }
        self.init(decoded: decoded)
    }

    init(decoded: DecodedObject) {
        unknownFields = decoded.unknownFields.filter(\.hasValue)
        fields = decoded.object.fields

        var metadata = fields["metadata"]?.object ?? [:]
        var annotations = metadata["annotations"]?.object ?? [:]
        for name in Self.bookkeeping { metadata.removeValue(forKey: name) }
        for name in Self.statusAnnotations { annotations.removeValue(forKey: name) }
        metadata["annotations"] = .object(annotations)
        fields["metadata"] = .object(metadata)
        fields["status"] = .none

        // These taints mirror a Node's conditions.
        guard decoded.object.kind == "Node", let taints = fields["spec"]?["taints"]?.array else { return }
        let chosen = taints.filter { $0["key"]?.string?.hasPrefix("node.kubernetes.io/") != true }
        fields["spec"]?["taints"] = .array(chosen)
        if chosen.isEmpty { fields["spec"]?["taints"] = .none }
    }

    /// Equal for equal contents, within one process.
    package var fingerprint: Int {
        var hasher = Hasher()
        fields.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        hasher.combine(unknownFields)
        return hasher.finalize()
    }

    /// The fields that differ from an older version, in the order of their names.
    package func changes(since old: ObjectContent, in resource: Resource) -> [Path] {
        difference(since: old, in: resource, bytesMax: .max).paths
    }

    /// Like `changes`, within a budget. Each path repeats the names above it, so all may be far larger than the object.
    package func difference(since old: ObjectContent, in resource: Resource, bytesMax: Int = 256 << 10) -> Difference {
        var paths = Difference(bytesMax: bytesMax)

        // The mask decides which names inside a Secret may be shown.
        let objects = [old.fields, fields].map { Unstructured(fields: $0.object ?? [:]) }
        if objects.contains(where: { SecretMask.applies(to: $0, in: resource) }) {
            let before = SecretMask.masked(old.fields, against: fields, note: "before")
            Self.compare(before, SecretMask.masked(fields, against: old.fields, note: "after"), at: [], into: &paths)
        } else {
            Self.compare(old.fields, fields, at: [], into: &paths)
        }

        let unknown = Set(unknownFields).symmetricDifference(old.unknownFields).map(\.description)
        for name in Set(unknown).sorted() { paths.add([.member(name)], isRemoved: false) }
        return paths
    }

    private static func compare(_ old: JSONValue, _ new: JSONValue, at steps: [Path.Step], into paths: inout Difference)
    {
        // Objects with the same names differ only where their members do. Comparing them whole would visit a large
        // member again at each level above it.
        let hasSameNames = old.object.flatMap { new.object?.hasSameMembers(as: $0) { _, _ in true } } == true
        guard hasSameNames || old != new else { return }
        let countBefore = paths.count

        if let before = members(of: old), let after = members(of: new) {
            for key in Set(before.keys).union(after.keys).sorted() {
                let step = Path.Step.member(MemberKey.name(key))
                compare(before[key] ?? .null, after[key] ?? .null, at: steps + [step], into: &paths)
            }
        } else if let before = elements(of: old), let after = elements(of: new) {
            for name in Set(before.keys).union(after.keys).sorted() {
                guard let first = before[name], let second = after[name] else {
                    paths.add(steps + [.element(name)], isRemoved: !after.keys.contains(name))
                    continue
                }
                compare(first, second, at: steps + [.element(name)], into: &paths)
            }
        }

        if paths.count == countBefore, !hasSameNames { paths.add(steps, isRemoved: new == .null) }
    }

    private static func members(of value: JSONValue) -> [String: JSONValue]? {
        if value == .null { return [:] }
        return value.object
    }

    /// The elements of a list by their names; nil unless each has a name of its own.
    private static func elements(of value: JSONValue) -> [String: JSONValue]? {
        if value == .null { return [:] }
        guard let list = value.array else { return nil }

        var named: [String: JSONValue] = [:]
        for element in list {
            guard let name = element["name"]?.string, !named.keys.contains(name) else { return nil }
            named[name] = element
        }
        return named
    }
}

extension ObjectContent.Path {
    /// True if an entry of `managedFields` covers this field. A node without children covers all below it.
    func isOwned(by entry: JSONValue) -> Bool {
        guard !isRemoved, var node = entry["fieldsV1"] else { return false }

        for step in steps {
            let key =
                switch step {
                case .member(let name): "f:" + name
                case .element(let name): "k:{\"name\":\(JSONText.quoted(name))}"
                }
            guard let next = node[key] else { return false }
            if next.object?.isEmpty == true { return true }
            node = next
        }
        return false
    }
}
