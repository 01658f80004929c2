/// A stored value that is parsed at most once, and only when one of its parts is needed.
package final class ParsedObject {
    private let bytes: [UInt8]
    private lazy var decoded = try? DecodedObject(bytes, skipsBookkeeping: true)

    /// Nil if the value cannot be decoded.
    package private(set) lazy var content = decoded.map { ObjectContent(decoded: $0) }
    /// The entries of `managedFields` that have a time.
    package private(set) lazy var managers = readManagers()

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// The fields; nil if the value cannot be decoded. Those of protobuf lack the status and `managedFields`.
    package var object: Unstructured? { decoded?.object }

    package var relations: ObjectRelations? {
        if isProtobuf { return ObjectRelations(bytes) }
        return object.map { ObjectRelations(fields: $0.fields) }
    }

    package func label(_ name: String) -> String? { object?["metadata"]?["labels"]?[name]?.string }

    package func annotation(_ name: String) -> String? { object?["metadata"]?["annotations"]?[name]?.string }

    /// All entries of `managedFields`, each with at least its `manager` and its `fieldsV1`.
    var ownerships: [(entry: JSONValue, seconds: Int64?)] {
        guard isProtobuf else { return entries.map { ($0, FieldManager.all(among: [$0]).first?.seconds) } }

        // Source: `ManagedFieldsEntry` (1 manager, 4 time, 7 fieldsV1) in apimachinery.
        return ProtobufMessage(bytes: bytes[4...])[2][1].all(17).map { entry in
            let fields = (try? JSONValue(parsing: entry[7][1].bytes)) ?? .null
            return (.object(["manager": .string(entry.text(1)), "fieldsV1": fields]), entry[4].number(1))
        }
    }

    private var isProtobuf: Bool { ObjectHeader.isProtobuf(bytes) }
    private var entries: [JSONValue] { object?["metadata"]?["managedFields"]?.array ?? [] }

    private func readManagers() -> [FieldManager] {
        if isProtobuf { return FieldManager.all(in: bytes) }
        return FieldManager.all(among: entries)
    }
}
