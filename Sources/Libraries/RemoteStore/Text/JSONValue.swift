import MartletPrimitives

/// A JSON document as a value. Numbers keep the distinction that Kubernetes makes: whole numbers are 64-bit integers,
/// all others doubles.
///
/// Texts and names are equal only if they have the same bytes. A dictionary cannot hold two names that Unicode calls
/// equivalent, so an object with both keeps them under substitute keys, and writes them back unchanged.
public enum JSONValue: Sendable, Hashable {
    case null
    case bool(Bool)
    case integer(Int64)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object([String: JSONValue])
}

extension JSONValue {
    /// Parses one JSON document. Throws an `invalid` error that names line and column.
    public init(parsing text: some Sequence<UInt8>) throws(ObjectStoreError) {
        try self.init(parsing: text, allowsRepeats: false)
    }

    /// - Parameter allowsRepeats: The later of two members with the same name counts, as in Go.
    package init(parsing text: some Sequence<UInt8>, allowsRepeats: Bool) throws(ObjectStoreError) {
        var json = JSONScanner(Array(text))
        do throws(JSONError) {
            self = try json.value(allowsRepeats)
            if json.peek() != nil { throw json.failure("unexpected text after the document") }
        } catch {
            throw .invalid(error.description)
        }
    }

    /// The value without blanks and with sorted keys, so that equal values have equal bytes.
    public var bytes: [UInt8] {
        var json = JSONText()
        json.value(self)
        return json.bytes
    }

    /// The value on several lines, with sorted keys.
    public var prettyPrinted: String {
        var json = JSONText(indentation: 4)
        json.value(self)
        return json.text
    }

    /// The member of an object; nil for other values and missing members. Setting a member turns other values into
    /// objects; setting nil removes the member.
    public subscript(key: String) -> JSONValue? {
        get {
            guard case .object(let members) = self else { return nil }
            return members[key]
        }
        set {
            var members: [String: JSONValue] = [:]
            if case .object(let existing) = self { members = existing }
            members[key] = newValue
            self = .object(members)
        }
    }

    /// The string, if the value is one.
    public var string: String? {
        if case .string(let value) = self { return value }
        return nil
    }

    /// The integer, if the value is one.
    public var integer: Int64? {
        if case .integer(let value) = self { return value }
        return nil
    }

    /// The boolean, if the value is one.
    public var bool: Bool? {
        if case .bool(let value) = self { return value }
        return nil
    }

    /// The elements, if the value is an array.
    public var array: [JSONValue]? {
        if case .array(let value) = self { return value }
        return nil
    }

    /// The members, if the value is an object.
    public var object: [String: JSONValue]? {
        if case .object(let value) = self { return value }
        return nil
    }
}

extension JSONScanner {
    /// Reads the next value with all its members and elements.
    fileprivate mutating func value(_ allowsRepeats: Bool) throws(JSONError) -> JSONValue {
        switch peek() {
        case UInt8(ascii: "{"):
            var members: [String: JSONValue] = [:]
            var isASCII = true
            try object { (json, name) throws(JSONError) in
                isASCII = isASCII && name.isASCII
                let earlier = members.updateValue(try json.value(allowsRepeats), forKey: MemberKey.exact(name))
                if case .some = earlier, !allowsRepeats { throw json.failure("\"\(name)\" is given twice") }
            }
            return .object(isASCII ? members : Dictionary(members: members.sortedMembers))
        case UInt8(ascii: "["):
            var elements: [JSONValue] = []
            try array { (json) throws(JSONError) in elements.append(try json.value(allowsRepeats)) }
            return .array(elements)
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .bool(try bool())
        case UInt8(ascii: "n"):
            try null()
            return .null
        case nil: throw failure("the document ends too early")
        default:
            let text = try number()
            return Int64(text).map { .integer($0) } ?? .number(Double(text) ?? .nan)
        }
    }
}

extension JSONText {
    /// Writes a whole document, with sorted keys.
    mutating func value(_ document: JSONValue) {
        switch document {
        case .null: null()
        case .bool(let value): self.value(value)
        case .integer(let value): self.value(value)
        case .number(let value): self.value(value)
        case .string(let value): self.value(value)
        case .array(let elements): array { json in for element in elements { json.value(element) } }
        case .object(let members):
            object { json in
                for (name, value) in members.sortedMembers {
                    json.name(name)
                    json.value(value)
                }
            }
        }
    }
}

extension JSONValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByFloatLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral, ExpressibleByNilLiteral
{
    public init(stringLiteral value: String) { self = .string(value) }
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(booleanLiteral value: Bool) { self = .bool(value) }
    public init(floatLiteral value: Double) { self = .number(value) }
    public init(arrayLiteral elements: JSONValue...) { self = .array(elements) }
    public init(dictionaryLiteral elements: (String, JSONValue)...) {
        self = .object(Dictionary(members: elements.map { (name: $0.0, value: $0.1) }))
    }
    public init(nilLiteral: ()) { self = .null }
}

extension JSONValue: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(Bool.self) {
            self = .bool(value)
        } else if let value = try? container.decode(Int64.self) {
            self = .integer(value)
        } else if let value = try? container.decode(Double.self) {
            self = .number(value)
        } else if let value = try? container.decode(String.self) {
            self = .string(value)
        } else if let value = try? container.decode([JSONValue].self) {
            self = .array(value)
        } else {
            self = .object(try container.decode([String: JSONValue].self))
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .bool(let value): try container.encode(value)
        case .integer(let value): try container.encode(value)
        case .number(let value): try container.encode(value)
        case .string(let value): try container.encode(value)
        case .array(let value): try container.encode(value)
        case .object(let value):
            // An encoder collects members in a dictionary of its own, which would merge Unicode-equivalent names.
            guard !value.keys.contains(where: MemberKey.isMarked) else {
                let reason = "two names differ only in their Unicode form; store the object as Unstructured"
                throw EncodingError.invalidValue(self, .init(codingPath: encoder.codingPath, debugDescription: reason))
            }
            try container.encode(value)
        }
    }
}
