import MartletPrimitives

/// A field of a stored object, by its names in JSON and its numbers in protobuf.
///
/// Source: `generated.proto` in Kubernetes' `api` and `apimachinery`. The envelope has the object in its field 2.
struct SplicedField {
    let names: [String]
    let numbers: [Int]

    static let metadata = SplicedField(names: ["metadata"], numbers: [2, 1])
    static let generation = SplicedField(names: ["metadata", "generation"], numbers: [2, 1, 7])
    static let annotations = SplicedField(names: ["metadata", "annotations"], numbers: [2, 1, 12])
    static let finalizers = SplicedField(names: ["metadata", "finalizers"], numbers: [2, 1, 14])
    static let managers = SplicedField(names: ["metadata", "managedFields"], numbers: [2, 1, 17])
    static let namespaceFinalizers = SplicedField(names: ["spec", "finalizers"], numbers: [2, 2, 1])
    /// Every stored kind that has a status has it in field 3.
    static let status = SplicedField(names: ["status"], numbers: [2, 3])
    static let loadBalancerStatus = SplicedField(names: ["status", "loadBalancer"], numbers: [2, 3, 1])
}

/// A stored object in one of the API server's two formats, with the few edits that a revert needs.
protocol SplicedValue {
    /// Nil if an edit has met a malformed part.
    var stored: [UInt8]? { get }
    /// True if `managedFields` shows a write to the subresource `status`.
    var hasStatusManager: Bool { get }

    mutating func take(_ field: SplicedField, from other: Self)
    mutating func setGeneration(_ generation: Int64)
    /// - Parameter value: Nil removes the annotation.
    mutating func setAnnotation(_ name: String, to value: String?)
    /// Replaces the entries of `managedFields` for the status with those of another version.
    mutating func takeStatusManagers(from other: Self)
    /// Records a write in `managedFields`, with an entry that owns no field. An object without entries gets none,
    /// because the API server would then begin to track its fields.
    mutating func noteWrite(by manager: String, seconds: Int)
}

struct SplicedJSON: SplicedValue {
    private var object: JSONValue

    init(_ object: JSONValue) { self.object = object }

    var stored: [UInt8]? { object.bytes }
    var hasStatusManager: Bool { managers.contains(where: Self.isForStatus) }

    private var managers: [JSONValue] { object[path: SplicedField.managers.names]?.array ?? [] }

    mutating func take(_ field: SplicedField, from other: SplicedJSON) {
        object[path: field.names] = other.object[path: field.names]
    }

    mutating func setGeneration(_ generation: Int64) {
        object[path: SplicedField.generation.names] = .integer(generation)
    }

    mutating func setAnnotation(_ name: String, to value: String?) {
        object[path: SplicedField.annotations.names + [name]] = value.map(JSONValue.string)
    }

    mutating func takeStatusManagers(from other: SplicedJSON) {
        guard hasStatusManager || other.hasStatusManager else { return }
        let entries = managers.filter { !Self.isForStatus($0) } + other.managers.filter(Self.isForStatus)
        object[path: SplicedField.managers.names] = .array(entries)
    }

    mutating func noteWrite(by manager: String, seconds: Int) {
        guard !managers.isEmpty else { return }

        let entry: JSONValue = [
            "manager": .string(manager), "operation": "Update", "apiVersion": object["apiVersion"] ?? .null,
            "time": .string(UTCTime.text(seconds)), "fieldsType": "FieldsV1", "fieldsV1": [:],
        ]
        let others = managers.filter { $0["manager"]?.string != manager }
        object[path: SplicedField.managers.names] = .array(others + [entry])
    }

    private static func isForStatus(_ entry: JSONValue) -> Bool { entry["subresource"]?.string == "status" }
}

/// An entry of `managedFields` has the fields 1 manager, 2 operation, 3 apiVersion, 4 time, 6 fieldsType, 7 fieldsV1
/// and 8 subresource. An entry of a map has 1 key and 2 value.
struct SplicedProtobuf: SplicedValue {
    private var envelope: ProtobufMessage
    private var isMalformed = false

    init(_ stored: [UInt8]) { envelope = ProtobufMessage(bytes: stored.dropFirst(ObjectHeader.protobufMagic.count)) }

    var stored: [UInt8]? {
        guard !isMalformed else { return nil }
        return ObjectHeader.protobufMagic + envelope.bytes
    }

    var hasStatusManager: Bool { entries(of: .managers).contains(where: Self.isForStatus) }

    mutating func take(_ field: SplicedField, from other: SplicedProtobuf) {
        set(field, to: other.envelope.values(at: field.numbers))
    }

    mutating func setGeneration(_ generation: Int64) { set(.generation, to: [.number(UInt64(bitPattern: generation))]) }

    mutating func setAnnotation(_ name: String, to value: String?) {
        var values = entries(of: .annotations, without: name)
        if let value { values.append(.message([1: .string(name), 2: .string(value)])) }
        set(.annotations, to: values)
    }

    mutating func takeStatusManagers(from other: SplicedProtobuf) {
        let own = entries(of: .managers).filter { !Self.isForStatus($0) }
        let taken = other.entries(of: .managers).filter(Self.isForStatus)
        set(.managers, to: (own + taken).map { .bytes($0.bytes) })
    }

    mutating func noteWrite(by manager: String, seconds: Int) {
        guard !entries(of: .managers).isEmpty else { return }

        let entry = ProtobufFields.Field.message([
            1: .string(manager), 2: .string("Update"), 3: .string(envelope[1].text(1)), 4: .time(seconds: seconds),
            6: .string("FieldsV1"), 7: .message([1: .string("{}")]),
        ])
        set(.managers, to: entries(of: .managers, without: manager) + [entry])
    }

    private mutating func set(_ field: SplicedField, to values: [ProtobufFields.Field]) {
        if let changed = envelope.replacing(field.numbers, with: values) {
            envelope = changed
        } else {
            isMalformed = true
        }
    }

    private func entries(of field: SplicedField) -> [ProtobufMessage] {
        envelope.values(at: field.numbers).compactMap { value in
            guard case .bytes(let bytes) = value else { return nil }
            return ProtobufMessage(bytes: bytes)
        }
    }

    private func entries(of field: SplicedField, without name: String) -> [ProtobufFields.Field] {
        entries(of: field).filter { $0.text(1) != name }.map { .bytes($0.bytes) }
    }

    private static func isForStatus(_ entry: ProtobufMessage) -> Bool { entry.text(8) == "status" }
}

extension JSONValue {
    /// The value below some nested members. Setting one creates the objects above it, and removing one does not.
    subscript(path names: [String]) -> JSONValue? {
        get {
            guard names.count > 1 else { return self[names[0]] }
            return self[names[0]]?[path: Array(names.dropFirst())]
        }
        set {
            guard names.count > 1 else {
                self[names[0]] = newValue
                return
            }

            if case .some = newValue, case .none = self[names[0]] { self[names[0]] = .object([:]) }
            self[names[0]]?[path: Array(names.dropFirst())] = newValue
        }
    }
}
