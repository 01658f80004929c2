import MartletPrimitives

/// The types of the fields in which people most often write a number for a text, or the reverse. An API server cannot
/// decode such an object, and then fails every list of its kind. Source: Kubernetes' API reference.
enum FieldTypes {
    private indirect enum Shape: Sendable, ExpressibleByDictionaryLiteral {
        case text
        case base64
        case integer
        case bool
        case list(Shape)
        case map(Shape)
        /// A mapping, of which only these members are checked.
        case fields([(name: String, shape: Shape)])

        init(dictionaryLiteral fields: (String, Shape)...) { self = .fields(fields.map { (name: $0.0, shape: $0.1) }) }

        var requirement: String {
            switch self {
            case .text: "must be a string: put it in quotes"
            case .base64: "must be a string in base64"
            case .integer: "must be a whole number, without quotes"
            case .bool: "must be true or false, without quotes"
            case .list: "must be a list"
            case .map, .fields: "must be a mapping"
            }
        }
    }

    private static let metadata: Shape = [
        "name": .text, "namespace": .text, "labels": .map(.text), "annotations": .map(.text),
        "finalizers": .list(.text),
    ]
    private static let container: Shape = [
        "name": .text, "image": .text, "command": .list(.text), "args": .list(.text),
        "env": .list(["name": .text, "value": .text]), "ports": .list(["containerPort": .integer, "name": .text]),
    ]
    private static let podSpec: Shape = [
        "containers": .list(container), "initContainers": .list(container), "nodeSelector": .map(.text),
        "volumes": .list([:]), "hostNetwork": .bool, "terminationGracePeriodSeconds": .integer,
    ]
    private static let template: Shape = ["metadata": metadata, "spec": podSpec]
    private static let workload: Shape = [
        "spec": ["replicas": .integer, "selector": ["matchLabels": .map(.text)], "template": template]
    ]
    private static let role: Shape = [
        "rules": .list(["apiGroups": .list(.text), "resources": .list(.text), "verbs": .list(.text)])
    ]
    private static let kinds: [String: Shape] = [
        "ConfigMap": ["data": .map(.text), "binaryData": .map(.base64), "immutable": .bool],
        "Secret": ["data": .map(.base64), "stringData": .map(.text), "immutable": .bool, "type": .text],
        "Service": ["spec": ["selector": .map(.text), "ports": .list(["port": .integer, "nodePort": .integer])]],
        "Pod": ["spec": podSpec], "PodTemplate": ["template": template],
        "Deployment": workload, "ReplicaSet": workload, "StatefulSet": workload, "DaemonSet": workload, "Job": workload,
        "CronJob": ["spec": ["schedule": .text, "suspend": .bool, "jobTemplate": workload]],
        "StorageClass": ["parameters": .map(.text)], "Role": role, "ClusterRole": role,
    ]

    /// The fields of a built-in kind that have the wrong type. Other kinds have no fixed types.
    static func problems(of object: JSONValue, in resource: Resource) -> [(field: String, message: String)] {
        guard let kind = KubernetesKinds.kind(group: resource.group, plural: resource.name)?.kind else { return [] }

        var problems: [(field: String, message: String)] = []
        if let own = object["kind"]?.string, !own.isEmpty, !own.hasSameBytes(as: kind) {
            problems.append(("kind", "must be \(kind)"))
        }

        check(object, ["metadata": metadata], "", &problems)
        check(object, kinds[kind] ?? [:], "", &problems)
        return problems
    }

    private static func check(
        _ value: JSONValue, _ shape: Shape, _ path: String, _ problems: inout [(field: String, message: String)]
    ) {
        switch (shape, value) {
        case (_, .null), (.text, .string), (.integer, .integer), (.bool, .bool): break
        case (.base64, .string(let text)) where isBase64(text): break
        case (.list(let shape), .array(let elements)):
            for (index, element) in elements.enumerated() { check(element, shape, "\(path)[\(index)]", &problems) }
        case (.map(let shape), .object(let members)):
            for (name, value) in members.sortedMembers { check(value, shape, FieldPath.member(path, name), &problems) }
        case (.fields(let fields), .object(let members)):
            for (name, shape) in fields {
                check(members[name] ?? .null, shape, FieldPath.member(path, name), &problems)
            }
        default: problems.append((path, shape.requirement))
        }
    }

    /// Ignores line breaks, as the API server's base64 decoder does.
    private static func isBase64(_ text: String) -> Bool {
        Base64.standard.decode(text.utf8.filter { $0 != 0x0a && $0 != 0x0d }) != nil
    }
}
