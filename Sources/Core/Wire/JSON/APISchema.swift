/// The names and types of the API's messages, which JSON needs and protobuf's encoding does not have.
///
/// `text` is written by `scripts/schema`. It has a line for each message, enum and method. A message or enum is
/// followed by a line for each of its fields or values, with the number, the name and, for a field, the type. A type
/// begins with `*` for a repeated field, and with `?` for a member of a oneof. Immutable; any thread.
package final class APISchema: Sendable {
    /// One message type.
    package struct MessageType: Sendable, Equatable { let index: Int }

    enum FieldType: Equatable {
        case int64, uint64, int32, uint32, bool, string, bytes
        /// An index in `enums`.
        case enumeration(Int)
        case message(MessageType)
    }

    struct Field {
        let number: UInt32
        let name: String
        let type: FieldType
        let isRepeated: Bool
        /// True for a member of a oneof. JSON includes such a field even if it is zero.
        let isMember: Bool

        /// True if JSON leaves the field out when it is zero or empty.
        var omitsDefault: Bool { !isRepeated && !isMember }
    }

    struct Message {
        var fields: [Field] = []
        var byNumber: [UInt32: Int] = [:]
        /// The index of each field, under both spellings of its name: `prev_kv` and `prevKv`.
        var byName: [String: Int] = [:]

        func field(_ number: UInt32) -> Field? { byNumber[number].map { fields[$0] } }
        func field(named name: String) -> Field? { byName[name].map { fields[$0] } }
    }

    struct Enumeration {
        var names: [Int32: String] = [:]
        var numbers: [String: Int32] = [:]
    }

    package static let shared = APISchema(text)

    let messages: [Message]
    let enums: [Enumeration]
    let methods: [String: (request: MessageType, response: MessageType)]

    /// Returns all types by name. They are collected first, because a field can have a type that is declared later.
    private static func types(in lines: [[String]]) -> [String: FieldType] {
        var types: [String: FieldType] = [
            "int64": .int64, "uint64": .uint64, "int32": .int32, "uint32": .uint32, "bool": .bool, "string": .string,
            "bytes": .bytes,
        ]

        var messageCount = 0
        var enumCount = 0
        for line in lines {
            if line[0] == "message" {
                types[line[1]] = .message(MessageType(index: messageCount))
                messageCount += 1
            } else if line[0] == "enum" {
                types[line[1]] = .enumeration(enumCount)
                enumCount += 1
            }
        }
        return types
    }

    private init(_ text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        let types = Self.types(in: lines)

        var messages: [Message] = []
        var enums: [Enumeration] = []
        var methods: [String: (request: MessageType, response: MessageType)] = [:]
        var isEnum = false
        for line in lines {
            switch line[0] {
            case "message":
                messages.append(Message())
                isEnum = false
            case "enum":
                enums.append(Enumeration())
                isEnum = true
            case "method":
                if case .message(let request)? = types[line[2]], case .message(let response)? = types[line[3]] {
                    methods[line[1]] = (request, response)
                }
            default:
                guard let number = Int32(line[0]) else { continue }
                if isEnum {
                    enums[enums.count - 1].names[number] = line[1]
                    enums[enums.count - 1].numbers[line[1]] = number
                } else if let type = types[line[2].filter { $0 != "*" && $0 != "?" }] {
                    let field = Field(
                        number: UInt32(number), name: line[1], type: type, isRepeated: line[2].hasPrefix("*"),
                        isMember: line[2].hasPrefix("?"))
                    messages[messages.count - 1].append(field)
                }
            }
        }

        self.messages = messages
        self.enums = enums
        self.methods = methods
    }
}

extension APISchema.Message {
    fileprivate mutating func append(_ field: APISchema.Field) {
        byNumber[field.number] = fields.count
        byName[field.name] = fields.count

        let words = field.name.split(separator: "_")
        let laterWords: String = words.dropFirst().map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
        let camelCaseName = String(words[0]) + laterWords
        byName[camelCaseName] = fields.count

        fields.append(field)
    }
}

extension RPCMethod {
    /// The types of the method's messages; nil for methods without a JSON form.
    package var messageTypes: (request: APISchema.MessageType, response: APISchema.MessageType)? {
        APISchema.shared.methods["/\(description.service)/\(description.name)"]
    }
}
