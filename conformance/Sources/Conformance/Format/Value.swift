import FoundationEssentials
import MartletPrimitives
import MartletYAML

/// A tree of values from a case file or a response.
package indirect enum Value: Sendable, Equatable {
    case null
    case bool(Bool)
    case integer(Int128)
    case text(String)
    case bytes([UInt8])
    case list([Value])
    /// The fields keep their order in the file.
    case map([Field])

    package struct Field: Sendable, Equatable {
        package var name: String
        package var value: Value
    }

    /// The value of a field; nil if this is not a map or has no such field.
    package subscript(name: String) -> Value? {
        guard case .map(let fields) = self else { return nil }
        return fields.first { $0.name == name }?.value
    }

    package var list: [Value]? { if case .list(let items) = self { items } else { nil } }
    package var fields: [Field]? { if case .map(let fields) = self { fields } else { nil } }
    package var integer: Int128? { if case .integer(let number) = self { number } else { nil } }
    package var bool: Bool? { if case .bool(let flag) = self { flag } else { nil } }

    /// The value as text. Numbers are in decimal form.
    package var text: String? {
        switch self {
        case .text(let text): text
        case .integer(let number): String(number)
        case .bool(let flag): String(flag)
        default: nil
        }
    }

    /// The value at a path such as `kvs.0.mod_revision`. The index `-1` is the last element of a list.
    package func at(path: String) -> Value? {
        var value = self
        for part in path.split(separator: ".") {
            if case .list(let items) = value, let index = Int(part) {
                let position = index < 0 ? items.count + index : index
                guard items.indices.contains(position) else { return nil }
                value = items[position]
            } else {
                guard let next = value[String(part)] else { return nil }
                value = next
            }
        }
        return value
    }
}

// MARK: YAML

extension Value {
    /// Reads one YAML document. Throws `SuiteError` with the file's name.
    package init(yaml text: String, file: String) throws {
        let documents: [YAMLNode]
        do { documents = try YAMLNode.documents(in: text) } catch { throw SuiteError("\(file): \(error)") }
        guard let node = documents.first else { throw SuiteError("\(file): the file is empty") }
        guard documents.count == 1 else { throw SuiteError("\(file): the file has several documents") }

        try self.init(node, file: file)
    }

    private init(_ node: YAMLNode, file: String) throws {
        switch node.content {
        case .plain(let text): self.init(plain: text)
        case .string(let text): self = .text(text)
        case .sequence(let items): self = .list(try items.map { try Value($0, file: file) })
        case .mapping(let entries):
            let fields = try entries.map { Field(name: $0.key.text ?? "", value: try Value($0.value, file: file)) }
            guard Set(fields.map(\.name)).count == fields.count else {
                throw SuiteError("\(file): line \(node.position.line): a key is given twice")
            }
            self = .map(fields)
        }
    }

    private init(plain text: String) {
        switch text {
        case "", "~", "null": self = .null
        case "true": self = .bool(true)
        case "false": self = .bool(false)
        default: self = Int128(text).map { .integer($0) } ?? .text(text)
        }
    }
}

// MARK: JSON

extension Value: Decodable {
    /// Reads JSON. Throws Foundation's errors.
    package init(json: some Sequence<UInt8>) throws {
        self = try JSONDecoder().decode(Value.self, from: Data(json))
    }

    package init(from decoder: any Decoder) throws {
        if let container = try? decoder.container(keyedBy: AnyKey.self) {
            let keys = container.allKeys.sorted { $0.stringValue < $1.stringValue }
            self = .map(
                try keys.map { Field(name: $0.stringValue, value: try container.decode(Value.self, forKey: $0)) })
        } else if var container = try? decoder.unkeyedContainer() {
            var items: [Value] = []
            while !container.isAtEnd { items.append(try container.decode(Value.self)) }
            self = .list(items)
        } else {
            let container = try decoder.singleValueContainer()
            if container.decodeNil() {
                self = .null
            } else if let flag = try? container.decode(Bool.self) {
                self = .bool(flag)
            } else if let number = try? container.decode(Int64.self) {
                self = .integer(Int128(number))
            } else if let number = try? container.decode(UInt64.self) {
                self = .integer(Int128(number))
            } else if let number = try? container.decode(Double.self) {
                self = .text(String(number))
            } else {
                self = .text(try container.decode(String.self))
            }
        }
    }

    private struct AnyKey: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }
        init?(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    /// The value as JSON. Bytes become base64, as in protobuf's JSON format.
    package var json: String {
        var json = JSONText()
        json.value(self)
        return json.text
    }
}

extension JSONText {
    fileprivate mutating func value(_ tree: Value) {
        switch tree {
        case .null: null()
        case .bool(let flag): value(flag)
        case .integer(let number): value(number)
        case .text(let string): value(string)
        case .bytes(let bytes): value(bytes)
        case .list(let items): array { json in for item in items { json.value(item) } }
        case .map(let fields):
            object { json in
                for field in fields {
                    json.name(field.name)
                    json.value(field.value)
                }
            }
        }
    }
}

// MARK: Messages

extension Value: CustomStringConvertible {
    /// A short text for messages. Printable bytes are shown as text, and long values are shortened.
    package var description: String {
        switch self {
        case .null: "null"
        case .bool(let flag): String(flag)
        case .integer(let number): String(number)
        case .text(let text): JSONText.quoted(text.count > 200 ? String(text.prefix(200)) + "…" : text)
        case .bytes(let bytes): Value.readable(bytes)
        case .list(let items):
            "[" + items.prefix(12).map(\.description).joined(separator: ", ")
                + (items.count > 12 ? ", … \(items.count) in all]" : "]")
        case .map(let fields): "{" + fields.map { "\($0.name): \($0.value)" }.joined(separator: ", ") + "}"
        }
    }

    static func readable(_ bytes: [UInt8]) -> String {
        let text = "'\(Bytes(Array(bytes.prefix(96))))"
        return text + (bytes.count > 96 ? "…' (\(bytes.count) bytes)" : "'")
    }
}
