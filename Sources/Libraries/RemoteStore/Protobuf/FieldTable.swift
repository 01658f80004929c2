import MartletKubernetesFields

/// The parsed form of `KubernetesFields.table`.
struct FieldTable: Sendable {
    enum Shape: Sendable {
        case value, pointer, list, map
    }

    enum FieldType: Sendable, Equatable {
        case string, bytes, bool, int, time, microTime, quantity, intOrString, json, strings
        /// The index of the message in `messages`.
        case message(Int)
    }

    struct Field: Sendable {
        /// Empty for a message whose fields are inlined.
        let name: String
        let shape: Shape
        let type: FieldType
        let omitsEmpty: Bool
        let omitsZero: Bool
    }

    struct Message: Sendable {
        var fields: [Int: Field] = [:]
        /// The fields that are null if they were not stored.
        var nullableNames: [String] = []
    }

    static let kubernetes = FieldTable(KubernetesFields.table)

    private static let shapes: [String: Shape] = ["": .value, "*": .pointer, "[]": .list, "{}": .map]
    private static let types: [String: FieldType] = [
        "string": .string, "bytes": .bytes, "bool": .bool, "int": .int, "time": .time, "microtime": .microTime,
        "quantity": .quantity, "intorstring": .intOrString, "json": .json, "strings": .strings,
    ]

    private(set) var messages: [Message] = []
    /// The index of each message, by `API-VERSION.NAME`.
    private(set) var indices: [String: Int] = [:]

    init(_ text: String) {
        let words = Array(text.utf8).split { $0 <= UInt8(ascii: " ") }.map {
            $0.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        }
        for (index, word) in words.filter({ $0.count == 1 }).enumerated() { indices[Self.text(word[0])] = index }

        var apiVersion = ""
        for word in words {
            guard word.count == 3, let number = Int(Self.text(word[0])) else {
                apiVersion = Self.text(word[0][..<(word[0].lastIndex(of: UInt8(ascii: ".")) ?? word[0].endIndex)])
                messages.append(Message())
                continue
            }

            let field = parseField(named: Self.text(word[1]), word[2], in: apiVersion)
            let canBeNil = field.shape != .value || field.type == .bytes
            let isAlwaysShown = !field.omitsEmpty && !field.omitsZero && !field.name.isEmpty
            messages[messages.count - 1].fields[number] = field
            if canBeNil, isAlwaysShown { messages[messages.count - 1].nullableNames.append(field.name) }
        }
    }

    private func parseField(named name: String, _ word: ArraySlice<UInt8>, in apiVersion: String) -> Field {
        let before = word.prefix { "*[]{}".utf8.contains($0) }
        let middle = word[before.endIndex...].prefix { $0 != UInt8(ascii: "?") && $0 != UInt8(ascii: "!") }
        let after = word[middle.endIndex...]

        let typeName = Self.text(middle)
        let message = indices["\(apiVersion).\(typeName)"] ?? indices[typeName]
        guard let shape = Self.shapes[Self.text(before)],
            let type = Self.types[typeName] ?? message.map(FieldType.message)
        else { preconditionFailure("the table of fields has the unknown type \(Self.text(word))") }

        return Field(
            name: name, shape: shape, type: type, omitsEmpty: after.contains(UInt8(ascii: "?")),
            omitsZero: after.contains(UInt8(ascii: "!")))
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
}
