import MartletPrimitives
import Testing

@testable import RemoteStore

private func varint(_ number: Int) -> [UInt8] {
    var rest = UInt(bitPattern: number)
    var bytes: [UInt8] = []
    while rest >= 0x80 {
        bytes.append(UInt8(rest & 0x7f) | 0x80)
        rest >>= 7
    }
    return bytes + [UInt8(rest)]
}

private func field(_ number: Int, _ parts: [UInt8]...) -> [UInt8] {
    let content = parts.flatMap { $0 }
    return varint(number << 3 | 2) + varint(content.count) + content
}

private func field(_ number: Int, text: String) -> [UInt8] { field(number, Array(text.utf8)) }
private func field(_ number: Int, value: Int) -> [UInt8] { varint(number << 3) + varint(value) }

private func stored(_ apiVersion: String, _ kind: String, _ parts: [UInt8]...) -> [UInt8] {
    let type = field(1, field(1, text: apiVersion), field(2, text: kind))
    return ObjectHeader.protobufMagic + type + field(2, parts.flatMap { $0 })
}

/// Draws a message of the table, as protobuf and as the JSON that it stands for.
private struct ObjectGenerator {
    var random: PRNG

    mutating func message(_ index: Int) -> (bytes: [UInt8], json: JSONValue) {
        let message = FieldTable.kubernetes.messages[index]
        var bytes: [UInt8] = []
        var json: JSONValue = [:]
        for name in message.nullableNames { json[name] = .null }

        for (number, known) in message.fields.sorted(by: { $0.key < $1.key }).shuffled(using: &random) {
            if random.chance(oneIn: 3) { continue }

            switch known.shape {
            case .map:
                let entry = value(2, known.type)
                bytes += field(number, field(1, text: "key"), entry.bytes)
                json[known.name] = ["key": entry.json]
            case .list:
                let elements = (0..<random.next(in: 1..<3)).map { _ in value(number, known.type) }
                bytes += elements.flatMap(\.bytes)
                json[known.name] = .array(elements.map(\.json))
            case .value, .pointer:
                let single = value(number, known.type)
                bytes += single.bytes
                if known.name.isEmpty {
                    for (name, member) in single.json.object ?? [:] { json[name] = member }
                } else {
                    json[known.name] = single.json
                }
            }
        }
        return (bytes, json)
    }

    private mutating func value(_ number: Int, _ type: FieldTable.FieldType) -> (bytes: [UInt8], json: JSONValue) {
        let integer = Int(truncatingIfNeeded: random.next()) | 1
        let text = "é\(integer)"
        let time = field(number, field(1, value: 951_782_461), field(2, value: 42_000))

        switch type {
        case .string: return (field(number, text: text), .string(text))
        case .bytes: return (field(number, [0xff, 0xfe]), "//4=")
        case .bool: return (field(number, value: 1), true)
        case .int: return (field(number, value: integer), .integer(Int64(integer)))
        case .time: return (time, "2000-02-29T00:01:01Z")
        case .microTime: return (time, "2000-02-29T00:01:01.000042Z")
        case .quantity: return (field(number, field(1, text: "5Gi")), "5Gi")
        case .intOrString where integer < 0: return (field(number, field(1, value: 0), field(2, value: 80)), 80)
        case .intOrString: return (field(number, field(1, value: 1), field(3, text: "25%")), "25%")
        case .json: return (field(number, field(1, text: #"{"a":[1]}"#)), ["a": [1]])
        case .strings: return (field(number, field(1, text: "a"), field(1, text: "b")), ["a", "b"])
        case .message(let index):
            let inner = message(index)
            return (field(number, inner.bytes), inner.json)
        }
    }
}

@Suite("an API server's protobuf") struct ProtobufDecoderTests {
    private static let secrets = Resource(name: "secrets")

    @Test("a drawn object of each kind decodes to its JSON, and damage never causes another error", arguments: 1...3)
    func drawnObjects(seed: Int) throws {
        var generator = ObjectGenerator(random: PRNG(seed: UInt64(seed)))
        var refusalCount = 0

        // The kinds whose path has a group are stored as JSON.
        for entry in KubernetesKinds.all where !entry.resource.path.contains(".") {
            guard let apiVersion = entry.apiVersions.first else { continue }
            let index = try #require(FieldTable.kubernetes.indices["\(apiVersion).\(entry.kind)"])
            var (bytes, json) = generator.message(index)
            json["apiVersion"] = .string(apiVersion)
            json["kind"] = .string(entry.kind)
            bytes = stored(apiVersion, entry.kind, bytes)

            let decoded = try DecodedObject(bytes)
            #expect(decoded.object.fields == json)
            #expect(decoded.unknownFields.isEmpty)

            let cut = Array(bytes.prefix(generator.random.next(in: 4..<bytes.count)))
            #expect(throws: ObjectStoreError.self) { try DecodedObject(cut) }

            for _ in 0..<8 {
                bytes[generator.random.next(in: 4..<bytes.count)] = UInt8(generator.random.next(in: 0..<256))
                do throws(ObjectStoreError) {
                    _ = try DecodedObject(bytes)
                } catch {
                    #expect(error.code == .undecodable)
                    refusalCount += 1
                }
            }
        }
        #expect(refusalCount > 0)
    }

    @Test("a zero is shown for a pointer, and not for a field that Go omits when it is empty")
    func zeros() throws {
        let spec = field(2, field(1, value: 0), field(4), field(5, value: 0), field(7, value: 0))
        let object = try DecodedObject(stored("apps/v1", "Deployment", field(1, field(2), field(8)), spec)).object

        #expect(object["metadata"]?.object?.isEmpty == true)
        #expect(object["spec"] == ["replicas": 0, "selector": .null, "strategy": [:]])
    }

    @Test("a field that a later release has removed is still read")
    func removedField() throws {
        let object = try DecodedObject(stored("v1", "ConfigMap", field(1, field(15, text: "east")))).object

        #expect(object["metadata"]?["clusterName"] == "east")
    }

    @Test("an unknown field is named, and neither its value nor a Secret's is shown")
    func unknownField() throws {
        func secret(_ value: String) -> [UInt8] {
            let data = field(2, field(1, text: "password"), field(2, text: value))
            return stored("v1", "Secret", field(1, field(98, value: 0)), data, field(99, text: value))
        }

        let decoded = try DecodedObject(secret("old"))
        #expect(decoded.unknownFields.map(\.description) == ["metadata.#98", "#99"])
        #expect(decoded.unknownFields.map(\.hasValue) == [false, true])

        let diff = VersionDiff(resource: Self.secrets, showsSecrets: false)
        let hunks = diff.hunks(from: secret("old"), to: secret("new"))
        #expect(hunks.contains("+  password: (3 bytes, after)"))
        #expect(hunks.contains("(#99, metadata.#98): 3 bytes, after"))
        #expect(!hunks.contains("new"))

        let old = try #require(ObjectContent(secret("old")))
        let paths = ObjectContent(secret("new"))?.changes(since: old, in: Self.secrets)
        #expect(paths?.map(\.description) == ["data.password", "#99"])
    }

    @Test("an error names its cause")
    func errors() {
        let deep = String(repeating: "[", count: 100_000)
        let cases = [
            (stored("v9", "Pod"), "the kind Pod of v9 is unknown"),
            (stored("v1", "Pod", field(2, field(3, value: 1))), "in spec.restartPolicy: it must not be a number"),
            (stored("v1", "Pod", field(1, field(8, field(1, value: .max)))), "the time is out of range"),
            (stored("apps/v1", "ControllerRevision", field(2, field(1, text: deep))), "nested too deeply"),
            (Array("k8s:enc:aescbc:v1:key:x".utf8), "encrypted"),
        ]

        for (bytes, cause) in cases {
            let error = #expect(throws: ObjectStoreError.self) { try DecodedObject(bytes) }
            #expect(error?.message.contains(cause) == true, "\(cause)")
        }
    }

    @Test("a message that contains itself cannot exhaust the stack")
    func nesting() {
        var decoder = ProtobufDecoder(table: FieldTable("v1.Tree 1:child:*Tree?"))
        let tree = (0..<1000).reduce([UInt8]()) { inner, _ in field(1, inner) }

        let error = #expect(throws: ObjectStoreError.self) { try decoder.object(stored("v1", "Tree", tree)) }
        #expect(error?.message.hasSuffix("nested deeper than 64") == true)
    }

    @Test("the codecs that can write still refuse protobuf")
    func codecs() throws {
        let object = OpaqueObject(name: "a", bytes: stored("v1", "ConfigMap", field(1, field(1, text: "a"))))
        #expect(try object.decoded().object.name == "a")

        let error = #expect(throws: ObjectStoreError.self) {
            try UnstructuredCodec().decode(object.bytes, at: object.identity)
        }
        #expect(error?.code == .undecodable)
    }
}
