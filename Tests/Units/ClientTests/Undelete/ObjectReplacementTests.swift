import Testing

@testable import RemoteStore

/// The cases that one release of the API server cannot produce. `test_twins.py` has all others.
@Suite("revert: unknown fields, and versions in different formats") struct ObjectReplacementTests {
    private typealias Field = ProtobufFields.Field

    private static let deployments = ReplacedKind(Resource(apiVersion: "apps/v1", kind: "Deployment"), definition: nil)
    /// Field 15, with a fixed width of four bytes.
    private static let unknownField: [UInt8] = [15 << 3 | 5, 1, 2, 3, 4]

    /// A Deployment whose generation, replicas and observed generation all have this number.
    private func deployment(_ number: UInt64, apiVersion: String = "apps/v1", more: [UInt8] = []) throws -> [UInt8] {
        var message = ProtobufMessage(bytes: [])
        let fields: [(path: [Int], value: Field)] = [
            ([1, 1], .string(apiVersion)), ([1, 2], .string("Deployment")), ([2], .bytes(more[...])),
            ([2, 1, 7], .number(number)), ([2, 2, 1], .number(number)), ([2, 3, 1], .number(number)),
        ]
        for (path, value) in fields { message = try #require(message.replacing(path, with: [value])) }
        return ObjectHeader.protobufMagic + message.bytes
    }

    /// Returns nil for a refusal.
    private func replace(_ live: [UInt8], with old: [UInt8], as kind: ReplacedKind = deployments) throws -> [UInt8]? {
        switch try #require(ObjectReplacement(old: old, live: live, kind: kind)).outcome(at: 0) {
        case .unchanged: live
        case .replaced(let value, _, _): value
        case .refused: nil
        }
    }

    @Test("an unknown field keeps its bytes")
    func unknown() throws {
        let value = try #require(try replace(deployment(2), with: deployment(1, more: Self.unknownField)))

        #expect(Array(value.suffix(5)) == Self.unknownField)
    }

    @Test("JSON and protobuf are spliced in either order", arguments: [false, true])
    func formats(oldIsJSON: Bool) throws {
        var old = try deployment(1)
        var live = try deployment(2)
        if oldIsJSON {
            old = try DecodedObject(old).object.fields.bytes
        } else {
            live = try DecodedObject(live).object.fields.bytes
        }

        let object = try DecodedObject(try #require(try replace(live, with: old))).object

        #expect(object["spec"]?["replicas"]?.integer == 1)
        #expect(object["status"]?["observedGeneration"]?.integer == 2)
        #expect(object.generation == 3)
    }

    @Test("what only an API server can convert is refused")
    func conversions() throws {
        let json = try DecodedObject(deployment(2)).object.fields.bytes

        #expect(try replace(deployment(2), with: deployment(1, apiVersion: "apps/v1beta2")) == nil)
        #expect(try replace(json, with: deployment(1, more: Self.unknownField)) == nil)
    }

    @Test("a custom object stays in its present API version, unless a webhook converts it")
    func customVersions() throws {
        func replaced(strategy: JSONValue) throws -> [UInt8]? {
            let definition: JSONValue = ["spec": ["conversion": ["strategy": strategy]]]
            let old: JSONValue = ["apiVersion": "example.com/v1", "spec": "good"]
            let live: JSONValue = ["apiVersion": "example.com/v2", "spec": "bad"]
            let kind = ReplacedKind(Resource(apiVersion: "example.com/v2", kind: "Feed"), definition: definition.bytes)
            return try replace(live.bytes, with: old.bytes, as: kind)
        }

        let expected: JSONValue = ["apiVersion": "example.com/v2", "spec": "good"]
        #expect(try replaced(strategy: "None") == expected.bytes)
        #expect(try replaced(strategy: "Webhook") == nil)
    }
}
