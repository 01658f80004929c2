import ArgumentParser
import FoundationEssentials
import MartletToolSupport
import RemoteStore

/// Keys and values for `KubeSource` from manifests. Each object has its own name, namespace and uid. An annotation pads
/// the object to a randomly chosen size.
struct SampleObjects: Sendable {
    /// An object's JSON, split at the positions where its copies differ.
    private struct Template: Sendable {
        /// The path below the prefix of all objects.
        let path: String
        let isBuiltIn: Bool
        /// The namespace without its number; nil for objects without a namespace.
        let namespace: [UInt8]?
        let name: [UInt8]
        /// The fixed texts that precede the name's number, the namespace's number, the uid and the padding.
        var parts: [[UInt8]]
        let rest: [UInt8]
        /// The size of a value without its padding, in bytes.
        let bytes: Int
    }

    /// The default directory, which may be missing.
    static let defaultDirectory = "manifests/samples"
    private static let nameDigits = 8
    private static let namespaceDigits = 2
    private static let namespaces = 20
    private static let uidBytes = 36
    /// The minimum size of the padding, in bytes. The padding makes each update different.
    private static let fillingBytesMin = 16

    /// The directory of the manifests.
    let directory: String
    let count: Int
    /// The objects for each prefix.
    private let templates: [[Template]]

    /// Reads the manifests of a directory. A prefix gets the objects of its own kind. If there are none, a custom
    /// resource's prefix gets the custom objects, and any other prefix gets all objects.
    init(directory: String, prefixes: [String], root: String = "/registry/") throws(CommandError) {
        let objects = try Manifests.read([directory]).objects
        var resolver = KindResolver(resource: nil)
        resolver.learn(from: objects)
        let all = objects.map { Self.template($0, resolver.kind(of: $0).resource) }
        let custom = all.filter { !$0.isBuiltIn }

        self.directory = directory
        count = all.count
        templates = prefixes.map { prefix in
            let path = String(prefix.dropFirst(root.count).dropLast())
            let own = all.filter { $0.path == path }
            if !own.isEmpty { return own }
            return path.contains(".") && !custom.isEmpty ? custom : all
        }
    }

    /// Describes the values for a report.
    static func describe(_ samples: SampleObjects?) -> String {
        samples.map { "\($0.count) objects of \($0.directory), varied" } ?? "synthetic"
    }

    // MARK: Objects

    /// The key of an object.
    func key(_ prefix: [UInt8], index: Int, number: Int) -> [UInt8] {
        let template = template(index, number)
        var key = prefix
        if let namespace = template.namespace {
            key += namespace + [UInt8(ascii: "-")]
            Self.append(number % Self.namespaces, digits: Self.namespaceDigits, to: &key)
            key.append(UInt8(ascii: "/"))
        }
        key += template.name + [UInt8(ascii: "-")]
        Self.append(number, digits: Self.nameDigits, to: &key)
        return key
    }

    /// The value of an object, padded to `size` bytes.
    func value(index: Int, number: Int, size: Int, filling: inout ValuePool) -> [UInt8] {
        let template = template(index, number)
        var value: [UInt8] = []
        value.reserveCapacity(max(size, template.bytes + Self.fillingBytesMin))

        for (part, bytes) in template.parts.enumerated() {
            value += bytes
            switch part {
            case 0: Self.append(number, digits: Self.nameDigits, to: &value)
            case template.parts.count - 1: value += filling.next(size: max(Self.fillingBytesMin, size - template.bytes))
            case template.parts.count - 2: Self.append(uid: UInt64(number) << 6 | UInt64(index), to: &value)
            default: Self.append(number % Self.namespaces, digits: Self.namespaceDigits, to: &value)
            }
        }
        value += template.rest
        return value
    }

    private func template(_ index: Int, _ number: Int) -> Template {
        let own = templates[index]
        // Hashes the number, because the object numbers within one prefix follow a regular pattern.
        return own[(number &* 0x9e37_79b9 >> 16 & 0xffff) % own.count]
    }

    /// Appends the lowest `digits` decimal digits of a number.
    private static func append(_ number: Int, digits: Int, to bytes: inout [UInt8]) {
        let end = bytes.count + digits
        bytes.append(contentsOf: repeatElement(UInt8(ascii: "0"), count: digits))
        var rest = number
        for position in (end - digits..<end).reversed() where rest > 0 {
            bytes[position] += UInt8(rest % 10)
            rest /= 10
        }
    }

    /// A unique uid in the form of RFC 9562, version 4.
    private static func append(uid number: UInt64, to bytes: inout [UInt8]) {
        let digits = Array("0123456789abcdef".utf8)
        let (high, low) = (number &* 0x9e37_79b9_7f4a_7c15, number)
        for position in 0..<uidBytes {
            switch position {
            case 8, 13, 18, 23: bytes.append(UInt8(ascii: "-"))
            case 14: bytes.append(UInt8(ascii: "4"))
            case 19: bytes.append(UInt8(ascii: "8"))
            case ..<19: bytes.append(digits[Int(high >> UInt64(3 * position) & 15)])
            default: bytes.append(digits[Int(low >> UInt64(4 * (35 - position)) & 15)])
            }
        }
    }

    // MARK: Templates

    private static func template(_ object: Unstructured, _ resource: Resource) -> Template {
        var metadata = object["metadata"]?.object ?? [:]
        var annotations = metadata["annotations"]?.object ?? [:]
        for field in ["name", "namespace", "uid", "annotations", "creationTimestamp", "generation", "resourceVersion"] {
            metadata[field] = nil
        }
        annotations["example.com/filling"] = nil

        var others = object.fields.object ?? [:]
        for field in ["apiVersion", "kind", "metadata"] { others[field] = nil }

        let namespace = resource.isNamespaced ? object.namespace ?? "default" : nil
        let type = "{\"kind\":\(text(object.kind)),\"apiVersion\":\(text(object.apiVersion)),\"metadata\":{\"name\":"
        var parts = [type + open(object.name) + "-"]
        if let namespace { parts.append("\",\"namespace\":" + open(namespace) + "-") }
        parts.append("\",\"uid\":\"")
        parts.append(
            "\",\"creationTimestamp\":\"2026-01-31T12:00:00Z\",\"generation\":1,\"annotations\":{"
                + members(annotations).map { $0 + "," }.joined() + "\"example.com/filling\":\"")

        let endings: [String] = [metadata, others].map { members($0).map { "," + $0 }.joined() + "}" }
        let rest = "\"}" + endings.joined()

        let fixed = (parts + [rest]).reduce(nameDigits + uidBytes) { $0 + $1.utf8.count }
        return Template(
            path: resource.path, isBuiltIn: KubernetesKinds.kind(path: resource.path) != nil,
            namespace: namespace.map { Array($0.utf8) }, name: Array(object.name.utf8),
            parts: parts.map { Array($0.utf8) }, rest: Array(rest.utf8),
            bytes: fixed + (namespace == nil ? 0 : namespaceDigits))
    }

    private static func text(_ text: String) -> String { String(decoding: JSONValue.string(text).bytes, as: UTF8.self) }

    /// A JSON string without its closing quotation mark.
    private static func open(_ text: String) -> String { String(Self.text(text).dropLast()) }

    private static func members(_ object: [String: JSONValue]) -> [String] {
        object.sorted { $0.key < $1.key }.map { "\(text($0.key)):\(String(decoding: $0.value.bytes, as: UTF8.self))" }
    }
}

/// The source of the objects of the Kubernetes workload.
struct SampleOptions: ParsableArguments {
    @Option(
        help: """
            Directory of manifests for the stored objects; by default manifests/samples. With an empty name \
            or without that directory, values are random bytes.
            """)
    var samples: String?

    /// The objects; nil for synthetic values. An unusable directory is an error only if it was given explicitly.
    func load() throws(CommandError) -> SampleObjects? {
        let prefixes = KubeSource.prefixes.map { String(decoding: $0, as: UTF8.self) }
        if let samples { return samples.isEmpty ? nil : try SampleObjects(directory: samples, prefixes: prefixes) }
        let directory = SampleObjects.defaultDirectory
        guard FileManager.default.fileExists(atPath: directory) else { return nil }
        do throws(CommandError) { return try SampleObjects(directory: directory, prefixes: prefixes) } catch {
            Output.error("\(directory) cannot be used, values are synthetic: \(error.message)")
            return nil
        }
    }
}
