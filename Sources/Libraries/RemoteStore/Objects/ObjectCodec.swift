import FoundationEssentials

/// Encodes objects for the store, and decodes them.
public protocol ObjectCodec<Object>: Sendable {
    associatedtype Object: Sendable

    /// Encodes an object without its resource version, which is the revision of the write itself.
    func encode(_ object: Object) throws -> [UInt8]

    /// Decodes the object that is stored at `identity`, and sets its resource version to that of `identity`.
    func decode(_ bytes: [UInt8], at identity: ObjectIdentity) throws -> Object

    /// The namespace, name, version and uid of an object.
    func identity(of object: Object) -> ObjectIdentity

    /// Fills in the fields that the store sets in a new object. The default does nothing.
    func prepareForCreation(_ object: inout Object)

    /// Restores the fields that an update may not change. The default does nothing.
    func prepareForUpdate(_ object: inout Object, from stored: Object)
}

extension ObjectCodec {
    public func prepareForCreation(_ object: inout Object) {}
    public func prepareForUpdate(_ object: inout Object, from stored: Object) {}
}

/// The text format in which a codec writes objects. Codecs read both formats.
public enum ObjectFormat: Sendable, Hashable {
    /// The format in which API servers store custom resources.
    case json
    case yaml

    /// Parses stored bytes, which are JSON or YAML.
    static func parse(_ bytes: [UInt8]) throws(ObjectStoreError) -> [String: JSONValue] {
        if ObjectHeader.isProtobuf(bytes) {
            throw ObjectStoreError(.undecodable, "the object is stored as protobuf, which only OpaqueCodec accepts")
        }
        if let encryption = Encryption(bytes) {
            throw ObjectStoreError(.undecodable, "the object is \(encryption), which only an API server can read")
        }
        if case let form = StoredForm(bytes), form != .plain { throw .invalid("the object is \(form)") }

        let value: JSONValue
        if bytes.first == UInt8(ascii: "{") {
            value = try JSONValue(parsing: bytes)
        } else {
            do throws(YAMLDocument.Failure) {
                value = try YAMLDocument.single(String(decoding: bytes, as: UTF8.self)).value
            } catch { throw .invalid(error.description) }
        }

        guard case .object(let fields) = value else { throw .invalid("the stored value is not an object") }
        return fields
    }

    func write(_ value: JSONValue) -> [UInt8] {
        switch self {
        case .json: value.bytes
        case .yaml: Array(YAMLWriter.text(of: value).utf8)
        }
    }
}

/// Stores values of a type as JSON or YAML.
public struct TypedCodec<Object: ResourceObject>: ObjectCodec {
    /// The format for writing.
    public let format: ObjectFormat

    public init(_ type: Object.Type = Object.self, format: ObjectFormat = .json) { self.format = format }

    public func encode(_ object: Object) throws -> [UInt8] {
        var object = object
        object.metadata.resourceVersion = nil

        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let json = Array(try encoder.encode(object))
        return format == .json ? json : format.write(try JSONValue(parsing: json))
    }

    public func decode(_ bytes: [UInt8], at identity: ObjectIdentity) throws -> Object {
        var json = bytes
        if bytes.first != UInt8(ascii: "{") { json = JSONValue.object(try ObjectFormat.parse(bytes)).bytes }

        var object = try JSONDecoder().decode(Object.self, from: Data(json))
        object.metadata.resourceVersion = identity.resourceVersion
        return object
    }

    public func identity(of object: Object) -> ObjectIdentity {
        let metadata = object.metadata
        return ObjectIdentity(
            namespace: metadata.namespace, name: metadata.name, uid: metadata.uid,
            resourceVersion: metadata.resourceVersion)
    }

    public func prepareForCreation(_ object: inout Object) { object.metadata.prepareForCreation() }

    public func prepareForUpdate(_ object: inout Object, from stored: Object) {
        object.metadata.prepareForUpdate(from: stored.metadata)
    }
}

/// Stores objects of any kind as JSON or YAML, with all their fields.
public struct UnstructuredCodec: ObjectCodec {
    /// The format for writing.
    public let format: ObjectFormat

    public init(format: ObjectFormat = .json) { self.format = format }

    public func encode(_ object: Unstructured) throws -> [UInt8] {
        var object = object
        object.resourceVersion = nil
        return format.write(object.fields)
    }

    public func decode(_ bytes: [UInt8], at identity: ObjectIdentity) throws -> Unstructured {
        var object = Unstructured(fields: try ObjectFormat.parse(bytes))
        object.resourceVersion = identity.resourceVersion
        return object
    }

    public func identity(of object: Unstructured) -> ObjectIdentity {
        ObjectIdentity(
            namespace: object.namespace, name: object.name, uid: object.uid, resourceVersion: object.resourceVersion)
    }

    public func prepareForCreation(_ object: inout Unstructured) { object.prepareForCreation() }

    public func prepareForUpdate(_ object: inout Unstructured, from stored: Unstructured) {
        object.prepareForUpdate(from: stored)
    }
}

/// Passes stored bytes through, whatever their format.
public struct OpaqueCodec: ObjectCodec {
    public init() {}

    public func encode(_ object: OpaqueObject) throws -> [UInt8] { object.bytes }

    public func decode(_ bytes: [UInt8], at identity: ObjectIdentity) throws -> OpaqueObject {
        OpaqueObject(identity: identity, bytes: bytes)
    }

    public func identity(of object: OpaqueObject) -> ObjectIdentity {
        var identity = object.identity
        identity.uid = identity.uid ?? object.header?.uid
        return identity
    }
}
