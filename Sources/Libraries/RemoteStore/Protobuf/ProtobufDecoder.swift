import MartletKubernetesFields
import MartletPrimitives

/// Turns an API server's protobuf into the JSON that Go writes for the same object. No error quotes a field's value.
struct ProtobufDecoder {
    private typealias Wire = ProtobufFields.Field
    /// The values of a message's fields, in the order of the fields' numbers.
    private typealias Groups = [(number: Int, values: [Wire])]

    private static let depthMax = 64
    /// RFC 3339 has the years 0 to 9999.
    private static let validSeconds: ClosedRange<Int64> = -62_167_219_200...253_402_300_799

    private let table: FieldTable
    private let skipsBookkeeping: Bool
    private(set) var unknownFields: [DecodedObject.UnknownField] = []
    /// The names of the fields that are being read. An inlined field has an empty name.
    private var path: [String] = []

    init(table: FieldTable, skipsBookkeeping: Bool = false) {
        self.table = table
        self.skipsBookkeeping = skipsBookkeeping
    }

    /// Decodes a stored value. `ObjectHeader` describes its envelope.
    ///
    /// - Parameter version: The API version to read the content as; nil for its own.
    mutating func object(_ stored: [UInt8], as version: String? = nil) throws(ObjectStoreError) -> Unstructured {
        let form = StoredForm(stored)
        guard form == .plain else { throw ObjectStoreError(.undecodable, "the object is \(form)") }

        let envelope = try parts(of: .bytes(stored.dropFirst(ObjectHeader.protobufMagic.count)), count: 4)
        guard let content = envelope[2] else { throw damage("it has no content") }
        let type = try parts(of: envelope[1], count: 2)
        let ownVersion = try text(type[1])
        let apiVersion = version ?? ownVersion
        let kind = try text(type[2])

        guard let index = table.indices["\(apiVersion).\(kind)"] else {
            throw ObjectStoreError(
                .undecodable, "the kind \(kind) of \(apiVersion) is unknown in \(KubernetesFields.releases)")
        }
        var members = try message(index, try bytes(content))
        members["apiVersion"] = .string(apiVersion)
        members["kind"] = .string(kind)
        return Unstructured(fields: members)
    }

    private mutating func message(_ index: Int, _ content: ArraySlice<UInt8>) throws(ObjectStoreError)
        -> [String: JSONValue]
    {
        guard path.count < Self.depthMax else { throw damage("it is nested deeper than \(Self.depthMax)") }

        var members: [String: JSONValue] = [:]
        for name in table.messages[index].nullableNames { members[name] = .null }

        for (number, values) in try groups(content) {
            guard let field = table.messages[index].fields[number] else {
                noteUnknown(number, values)
                continue
            }
            if skipsBookkeeping, isBookkeeping(field) { continue }

            path.append(field.name)
            let value = try self.value(of: field, values)
            path.removeLast()

            if field.name.isEmpty {
                members.merge(value.object ?? [:]) { own, _ in own }
            } else if !Self.isOmitted(value, of: field) {
                members[field.name] = value
            }
        }
        return members
    }

    private func isBookkeeping(_ field: FieldTable.Field) -> Bool {
        path.isEmpty && field.name == "status" || path.count == 1 && field.name == "managedFields"
    }

    /// Go's `omitempty` never omits a pointer that is set, or a struct.
    private static func isOmitted(_ value: JSONValue, of field: FieldTable.Field) -> Bool {
        guard field.shape == .value else { return false }

        switch field.type {
        case .string, .bytes, .bool, .int:
            let isZero = value.string == "" || value.bool == false || value.integer == 0
            return isZero && (field.omitsEmpty || field.omitsZero)
        default:
            return field.omitsZero && (value == .null || value.object?.isEmpty == true)
        }
    }

    private mutating func value(of field: FieldTable.Field, _ values: [Wire]) throws(ObjectStoreError) -> JSONValue {
        switch field.shape {
        case .list:
            var elements: [JSONValue] = []
            for wire in values { elements.append(try value(field.type, wire)) }
            return .array(elements)

        case .map:
            var members: [(name: String, value: JSONValue)] = []
            for wire in values {
                let entry = try parts(of: wire, count: 2)
                members.append((try text(entry[1]), try value(field.type, entry[2])))
            }
            return .object(Dictionary(members: members))

        case .value, .pointer:
            // Protobuf merges the occurrences of a message, and takes the last one of any other field.
            guard case .message = field.type, values.count > 1 else { return try value(field.type, values.last) }
            var merged: ArraySlice<UInt8> = []
            for wire in values { merged += try bytes(wire) }
            return try value(field.type, .bytes(merged))
        }
    }

    private mutating func value(_ type: FieldTable.FieldType, _ wire: Wire?) throws(ObjectStoreError) -> JSONValue {
        switch type {
        case .message(let index): return .object(try message(index, try bytes(wire)))
        case .string: return .string(try text(wire))
        case .bytes: return .string(String(decoding: Base64.standard.encode(try bytes(wire)), as: UTF8.self))
        case .bool: return .bool(try integer(wire) != 0)
        case .int: return .integer(try integer(wire))
        case .time, .microTime: return try time(wire, hasMicroseconds: type == .microTime)

        case .quantity:
            let wrapper = try parts(of: wire, count: 1)
            return .string(try text(wrapper[1]))

        case .intOrString:
            let choice = try parts(of: wire, count: 3)
            if try integer(choice[1]) == 0 { return .integer(try integer(choice[2])) }
            return .string(try text(choice[3]))

        case .json:
            let wrapper = try parts(of: wire, count: 1)
            let raw = try bytes(wrapper[1])
            if raw.isEmpty { return .null }
            guard let parsed = try? JSONValue(parsing: raw, allowsRepeats: true) else {
                throw damage("its JSON is malformed, or nested too deeply")
            }
            return parsed

        case .strings:
            _ = try parts(of: wire, count: 1)
            var elements: [JSONValue] = []
            for (number, values) in try groups(try bytes(wire)) where number == 1 {
                for element in values { elements.append(.string(try text(element))) }
            }
            return .array(elements)
        }
    }

    private mutating func time(_ wire: Wire?, hasMicroseconds: Bool) throws(ObjectStoreError) -> JSONValue {
        guard try !bytes(wire).isEmpty else { return .null }

        let stamp = try parts(of: wire, count: 2)
        let seconds = try integer(stamp[1])
        let nanoseconds = try integer(stamp[2])
        guard Self.validSeconds ~= seconds, 0..<1_000_000_000 ~= nanoseconds else {
            throw damage("the time is out of range")
        }

        guard hasMicroseconds else { return .string(UTCTime.text(Int(seconds))) }
        return .string(UTCTime.preciseText(Int(seconds), microseconds: Int(nanoseconds / 1000)))
    }

    // MARK: The wire format

    private func groups(_ content: ArraySlice<UInt8>) throws(ObjectStoreError) -> Groups {
        var fields: [(number: Int, value: Wire)] = []
        let isWellFormed = ProtobufFields.forEach(in: content) { number, value in
            fields.append((number, value))
            return true
        }
        guard isWellFormed else { throw damage("a field is malformed or cut short") }
        fields.sort { $0.number < $1.number }

        var groups: Groups = []
        for (number, value) in fields {
            if groups.last?.number != number { groups.append((number, [])) }
            groups[groups.count - 1].values.append(value)
        }
        return groups
    }

    /// The fields 1 to `count` of a message that is not in the table, at the indices of their numbers.
    private mutating func parts(of wire: Wire?, count: Int) throws(ObjectStoreError) -> [Wire?] {
        var parts = [Wire?](repeating: nil, count: count + 1)
        for (number, values) in try groups(try bytes(wire)) {
            if number <= count {
                parts[number] = values.last
            } else {
                noteUnknown(number, values)
            }
        }
        return parts
    }

    private func bytes(_ wire: Wire?) throws(ObjectStoreError) -> ArraySlice<UInt8> {
        guard case .bytes(let bytes) = wire ?? .bytes([]) else { throw damage("it must not be a number") }
        return bytes
    }

    private func text(_ wire: Wire?) throws(ObjectStoreError) -> String {
        String(decoding: try bytes(wire), as: UTF8.self)
    }

    private func integer(_ wire: Wire?) throws(ObjectStoreError) -> Int64 {
        guard case .number(let number) = wire ?? .number(0) else { throw damage("it must be a number") }
        return Int64(bitPattern: number)
    }

    private mutating func noteUnknown(_ number: Int, _ values: [Wire]) {
        var content: [UInt8] = []
        for value in values {
            switch value {
            case .number(0): break
            case .number(let number): content += withUnsafeBytes(of: number) { Array($0) }
            case .bytes(let bytes): content += bytes
            }
        }
        unknownFields.append(.init(path: path.filter { !$0.isEmpty }, number: number, bytes: content))
    }

    private func damage(_ reason: String) -> ObjectStoreError {
        var message = "the protobuf is damaged"
        if !path.isEmpty { message += " in " + path.filter { !$0.isEmpty }.joined(separator: ".") }
        return ObjectStoreError(.undecodable, "\(message): \(reason)")
    }
}
