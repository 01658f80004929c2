package import Primitives

/// Reads messages from JSON as grpc-gateway does: both spellings of names, 64-bit integers as text or numbers, bytes in
/// either base64, enums by name or number. Unknown fields, unknown enum names and null are skipped.
package struct JSONRequestReader: Sendable {
    /// The fixed size of an embedded message's length prefix. The space is reserved before the length is known.
    private static let lengthBytes = 4

    private var json: JSONScanner
    private let type: APISchema.MessageType

    /// - Parameter text: any number of messages, one after another.
    package init(_ text: [UInt8], type: APISchema.MessageType) {
        json = JSONScanner(text)
        self.type = type
    }

    /// The next message in protobuf's encoding; nil at the end of the text.
    package mutating func next() throws(JSONError) -> Bytes? {
        guard json.peek() != nil else { return nil }
        var output: [UInt8] = []
        if json.peek() == UInt8(ascii: "n") { try json.null() } else { try Self.read(type, &json, &output) }
        return Bytes(output)
    }

    private static func read(
        _ type: APISchema.MessageType, _ json: inout JSONScanner, _ output: inout [UInt8]
    ) throws(JSONError) {
        try json.object { (json, name) throws(JSONError) in
            guard let field = APISchema.shared.messages[type.index].field(named: name) else { return try json.skip() }
            if json.peek() == UInt8(ascii: "n") { return try json.null() }
            guard field.isRepeated else { return try value(field, &json, &output) }
            try json.array { (json) throws(JSONError) in try value(field, &json, &output) }
        }
    }

    private static func value(
        _ field: APISchema.Field, _ json: inout JSONScanner, _ output: inout [UInt8]
    ) throws(JSONError) {
        switch field.type {
        case .int64: append(field, UInt64(bitPattern: try integer(field, &json) as Int64), &output)
        case .uint64: append(field, try integer(field, &json) as UInt64, &output)
        case .int32: append(field, UInt64(bitPattern: Int64(try integer(field, &json) as Int32)), &output)
        case .uint32: append(field, UInt64(try integer(field, &json) as UInt32), &output)
        case .bool: append(field, try json.bool() ? 1 : 0, &output)
        case .string: append(field, Array(try json.string().utf8), &output)
        case .bytes:
            guard let bytes = Base64.decode(try json.string().utf8) else {
                throw json.failure("\(field.name) is not base64")
            }
            append(field, bytes, &output)
        case .enumeration(let index):
            guard let number = try enumerator(field, index, &json) else { return }
            append(field, UInt64(bitPattern: Int64(number)), &output)
        case .message(let type):
            varint(UInt64(FieldTag.bytes(field.number).rawValue), &output)
            let start = output.count
            output += repeatElement(0, count: lengthBytes)
            try read(type, &json, &output)
            var length = output.count - start - lengthBytes
            for index in 0..<lengthBytes {
                output[start + index] = UInt8(length & 0x7f) | (index < lengthBytes - 1 ? 0x80 : 0)
                length >>= 7
            }
        }
    }

    private static func integer<T: FixedWidthInteger>(
        _ field: APISchema.Field, _ json: inout JSONScanner
    ) throws(JSONError) -> T {
        let text = json.peek() == UInt8(ascii: "\"") ? try json.string() : try json.number()
        if let value = T(text) { return value }
        // A whole number may be written with an exponent.
        if let number = Double(text), let value = T(exactly: number) { return value }
        throw json.failure("\(field.name) is not a whole number in its range: \(text)")
    }

    private static func enumerator(
        _ field: APISchema.Field, _ index: Int, _ json: inout JSONScanner
    ) throws(JSONError) -> Int32? {
        guard json.peek() == UInt8(ascii: "\"") else { return try integer(field, &json) as Int32 }
        let name = try json.string()
        return APISchema.shared.enums[index].numbers[name]
    }

    // MARK: Encoding

    private static func append(_ field: APISchema.Field, _ value: UInt64, _ output: inout [UInt8]) {
        varint(UInt64(FieldTag.varint(field.number).rawValue), &output)
        varint(value, &output)
    }

    private static func append(_ field: APISchema.Field, _ value: [UInt8], _ output: inout [UInt8]) {
        varint(UInt64(FieldTag.bytes(field.number).rawValue), &output)
        varint(UInt64(value.count), &output)
        output += value
    }

    private static func varint(_ value: UInt64, _ output: inout [UInt8]) {
        var rest = value
        while rest >= 0x80 {
            output.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        output.append(UInt8(truncatingIfNeeded: rest))
    }
}
