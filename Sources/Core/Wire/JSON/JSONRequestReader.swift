package import MartletPrimitives

/// Reads messages from JSON. It accepts what the gateway of etcd 3.5 or 3.7 accepts: both spellings of names, integers
/// as text or numbers, bytes in either base64 alphabet or as a list of numbers, enums by name or number. Unknown fields
/// and unknown enum names are skipped. Null is the default value, and if a field occurs twice, the last occurrence
/// counts.
package struct JSONRequestReader: Sendable {
    /// The fixed size of an embedded message's length prefix. The space is reserved before the length is known.
    private static let lengthBytes = 4

    private var json: JSONScanner
    private let type: APISchema.MessageType

    /// - Parameter text: any number of messages, one after another.
    package init(_ text: [UInt8], type: APISchema.MessageType) {
        // As in Go, bytes that are not UTF-8 become the replacement character.
        json = JSONScanner(Array(String(decoding: text, as: UTF8.self).utf8))
        self.type = type
    }

    /// The next message in protobuf's encoding; nil at the end of the text.
    package mutating func next() throws(JSONError) -> Bytes? {
        guard json.peek() != nil else { return nil }
        var output: [UInt8] = []
        try Self.read(type, &json, &output)
        return Bytes(output)
    }

    private static func read(
        _ type: APISchema.MessageType, _ json: inout JSONScanner, _ output: inout [UInt8]
    ) throws(JSONError) {
        if try takesNull(&json) { return }

        // `written` lists the fields in `output`, so that a field that occurs again can replace its earlier value.
        var written: [(number: UInt32, length: Int)] = []
        let start = output.count

        try json.object { (json, name) throws(JSONError) in
            guard let field = APISchema.shared.messages[type.index].field(named: name) else { return try json.skip() }

            if let earlier = written.firstIndex(where: { $0.number == field.number }) {
                let offset = written[..<earlier].reduce(start) { $0 + $1.length }
                output.removeSubrange(offset..<offset + written.remove(at: earlier).length)
            }
            if try takesNull(&json) { return }

            let before = output.count
            if field.isRepeated {
                try json.array { (json) throws(JSONError) in try value(field, &json, &output) }
            } else {
                try value(field, &json, &output)
            }
            written.append((field.number, output.count - before))
        }
    }

    /// Consumes the next value if it is `null`, and returns whether it was.
    private static func takesNull(_ json: inout JSONScanner) throws(JSONError) -> Bool {
        guard json.peek() == UInt8(ascii: "n") else { return false }
        try json.null()
        return true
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
        case .string: append(field, try takesNull(&json) ? [] : Array(json.string().utf8), &output)
        case .bytes: append(field, try bytes(field, &json), &output)
        case .enumeration(let index):
            guard let number = try enumerator(field, index, &json) else { return }
            append(field, UInt64(bitPattern: Int64(number)), &output)
        case .message(let type):
            varint(UInt64(FieldTag.bytes(field.number).rawValue), &output)
            let start = output.count
            output += repeatElement(0, count: lengthBytes)
            try read(type, &json, &output)

            // The length is a varint that is padded to fill the reserved space.
            var length = output.count - start - lengthBytes
            for index in 0..<lengthBytes {
                let continuation: UInt8 = index < lengthBytes - 1 ? 0x80 : 0
                output[start + index] = UInt8(length & 0x7f) | continuation
                length >>= 7
            }
        }
    }

    private static func bytes(_ field: APISchema.Field, _ json: inout JSONScanner) throws(JSONError) -> [UInt8] {
        if try takesNull(&json) { return [] }

        var bytes: [UInt8] = []
        if json.peek() == UInt8(ascii: "[") {
            try json.array { (json) throws(JSONError) in bytes.append(try integer(field, &json) as UInt8) }
            return bytes
        }

        // The encoders of Python, Ruby and Perl break their base64 into lines.
        bytes = Array(try json.string().utf8)
        bytes.removeAll { $0 == 0x0a || $0 == 0x0d }
        guard let decoded = Base64.decode(bytes) else { throw json.failure("\(field.name) is not base64") }
        return decoded
    }

    private static func integer<T: FixedWidthInteger>(
        _ field: APISchema.Field, _ json: inout JSONScanner
    ) throws(JSONError) -> T {
        if try takesNull(&json) { return 0 }
        let text = json.peek() == UInt8(ascii: "\"") ? try json.string().trimmed : try json.number()
        if text == "null" { return 0 }

        if let value = T(text) ?? withoutExponent(text).flatMap({ T($0) }) { return value }
        // Above 2^53 a `Double` would round to another number.
        if let number = Double(text), abs(number) < 0x1p53, let value = T(exactly: number) { return value }
        throw json.failure("\(field.name) is not a whole number in its range: \(text.prefix(40))")
    }

    /// The plain digits of a whole number that has a point or an exponent; nil for other texts.
    private static func withoutExponent(_ text: String) -> String? {
        let parts = text.lowercased().split(separator: "e", maxSplits: 1, omittingEmptySubsequences: false)
        guard let exponent = parts.count == 2 ? Int8(parts[1]) : 0 else { return nil }

        let sides = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        guard sides[0].last?.isNumber == true else { return nil }

        let digits = sides.joined()
        let fractionDigits = sides.count == 2 ? sides[1].count : 0
        let zeros = Int(exponent) - fractionDigits
        if zeros >= 0 { return digits + String(repeating: "0", count: zeros) }
        let isWholeNumber = digits.suffix(-zeros).allSatisfy { $0 == "0" }
        return isWholeNumber ? String(digits.dropLast(-zeros)) : nil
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
