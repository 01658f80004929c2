import MartletPrimitives

/// The type and metadata of a stored object of any kind. The object is JSON, or the protobuf envelope in which API
/// servers store built-in kinds. Source: Kubernetes' `runtime.Unknown` (fields: 1 type { 1 apiVersion, 2 kind }, 2
/// raw), whose raw message has its `ObjectMeta` in field 1 (fields: 1 name, 3 namespace, 5 uid, 7 generation, 8 created
/// { 1 seconds }, 11 labels, 12 annotations).
public struct ObjectHeader: Sendable, Hashable {
    /// The object's encoding.
    public enum Encoding: String, Sendable, Hashable {
        case json
        case protobuf
    }

    public let encoding: Encoding
    public private(set) var apiVersion = ""
    public private(set) var kind = ""
    public private(set) var name = ""
    public private(set) var namespace: String?
    public private(set) var uid: String?
    public private(set) var generation: Int64?
    /// Creation time, seconds since 1970; nil if the object has none.
    public private(set) var creationSeconds: Int64?
    public private(set) var labels: [String: String] = [:]
    public private(set) var annotations: [String: String] = [:]

    /// The first bytes of every value that API servers store as protobuf: `k8s` and a zero byte.
    package static let protobufMagic: [UInt8] = [0x6b, 0x38, 0x73, 0]

    /// True if an API server stored these bytes as protobuf.
    package static func isProtobuf(_ bytes: [UInt8]) -> Bool { bytes.starts(with: protobufMagic) }

    /// Returns nil if the bytes are neither a JSON object nor an API server's protobuf.
    public init?(_ bytes: [UInt8]) {
        if Self.isProtobuf(bytes) {
            encoding = .protobuf
            guard readEnvelope(bytes[4...]) else { return nil }
        } else {
            guard let value = try? JSONValue(parsing: bytes), value.object != nil else { return nil }
            encoding = .json
            read(Unstructured(fields: value.object ?? [:]))
        }
    }

    private mutating func read(_ object: Unstructured) {
        apiVersion = object.apiVersion
        kind = object.kind
        name = object.name
        namespace = object.namespace
        uid = object.uid
        generation = object.generation
        labels = object.labels
        annotations = object.annotations
        creationSeconds = object.creationTimestamp.flatMap(Self.seconds(parsing:))
    }

    private mutating func readEnvelope(_ bytes: ArraySlice<UInt8>) -> Bool {
        var raw: ArraySlice<UInt8> = []
        let isWellFormed = ProtobufFields.forEach(in: bytes) { number, field in
            guard case .bytes(let content) = field else { return true }
            if number == 2 { raw = content }
            guard number == 1 else { return true }
            return ProtobufFields.forEach(in: content) { number, field in
                if number == 1 { apiVersion = field.text ?? apiVersion }
                if number == 2 { kind = field.text ?? kind }
                return true
            }
        }
        guard isWellFormed else { return false }

        return ProtobufFields.forEach(in: raw) { number, field in
            // Messages without metadata in field 1, such as Status, have no header fields.
            if number == 1, case .bytes(let content) = field { _ = readMetadata(content) }
            return number != 1
        }
    }

    private mutating func readMetadata(_ bytes: ArraySlice<UInt8>) -> Bool {
        ProtobufFields.forEach(in: bytes) { number, field in
            switch (number, field) {
            case (1, .bytes): name = field.text ?? name
            case (3, .bytes): namespace = field.text.flatMap { $0.isEmpty ? nil : $0 }
            case (5, .bytes): uid = field.text.flatMap { $0.isEmpty ? nil : $0 }
            case (7, .number(let value)): generation = Int64(bitPattern: value)
            case (8, .bytes(let time)):
                _ = ProtobufFields.forEach(in: time) { number, field in
                    if number == 1, case .number(let value) = field { creationSeconds = Int64(bitPattern: value) }
                    return true
                }
            case (11, .bytes(let entry)): Self.readEntry(entry, into: &labels)
            case (12, .bytes(let entry)): Self.readEntry(entry, into: &annotations)
            default: break
            }
            return true
        }
    }

    private static func readEntry(_ bytes: ArraySlice<UInt8>, into map: inout [String: String]) {
        var key = ""
        var value = ""
        _ = ProtobufFields.forEach(in: bytes) { number, field in
            if number == 1 { key = field.text ?? "" }
            if number == 2 { value = field.text ?? "" }
            return true
        }
        map[key] = value
    }

    /// Seconds since 1970 of a time in RFC 3339; nil for another form.
    static func seconds(parsing text: String) -> Int64? { UTCTime.parse(text).map { Int64($0) } }
}

/// Reads the fields of a protobuf message without its schema.
package enum ProtobufFields {
    package enum Field {
        case number(UInt64)
        case bytes(ArraySlice<UInt8>)

        /// The bytes as text; nil for a number, or if the bytes are not UTF-8.
        package var text: String? {
            if case .bytes(let bytes) = self { return String(validating: bytes, as: UTF8.self) }
            return nil
        }
    }

    /// Calls `body` for each field until it returns false. Returns false if the message is malformed.
    package static func forEach(in message: ArraySlice<UInt8>, _ body: (Int, Field) -> Bool) -> Bool {
        var rest = message
        while !rest.isEmpty {
            guard let (number, field) = next(&rest) else { return false }
            if !body(number, field) { return true }
        }
        return true
    }

    /// Removes the first field from a message. Returns nil if that field is malformed.
    @inline(__always)
    static func next(_ rest: inout ArraySlice<UInt8>) -> (number: Int, field: Field)? {
        guard let tag = varint(&rest), tag >> 3 > 0, tag >> 3 < 1 << 29 else { return nil }

        // The tag's low three bits are the wire type: 0 is a varint, 1 and 5 have a fixed width, and 2 has a length.
        let field: Field
        switch tag & 7 {
        case 0:
            guard let value = varint(&rest) else { return nil }
            field = .number(value)
        case 1, 5:
            let width = tag & 7 == 1 ? 8 : 4
            guard rest.count >= width else { return nil }
            field = .number(rest.prefix(width).reversed().reduce(0) { $0 << 8 | UInt64($1) })
            rest = rest.dropFirst(width)
        case 2:
            guard let length = varint(&rest), length <= UInt64(rest.count) else { return nil }
            field = .bytes(rest.prefix(Int(length)))
            rest = rest.dropFirst(Int(length))
        default: return nil
        }
        return (Int(tag >> 3), field)
    }

    private static func varint(_ bytes: inout ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), through: 63, by: 7) {
            guard let byte = bytes.popFirst() else { return nil }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
        }
        return nil
    }
}
