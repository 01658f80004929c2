import MartletPrimitives

/// Writes one message as JSON as its bytes arrive, so that a large response is never held as a whole. The format is
/// that of etcd's grpc-gateway: field names as in the `.proto` files, 64-bit integers as text, bytes in base64, enums
/// by name, zeros left out.
///
/// Fields are written in the order of the encoding, which is by field number.
package struct JSONMessageWriter {
    /// A message whose JSON object has been opened but not closed.
    private struct Frame {
        let type: APISchema.MessageType
        /// The offset of the message's end, in bytes from the start of the outermost message.
        let end: Int
        var hasMembers = false
        /// The number of the repeated field whose list is open; 0 for none.
        var list: UInt32 = 0
    }

    private var frames: [Frame]
    /// The bytes of an incomplete field, kept until the rest arrives.
    private var rest: [UInt8] = []
    /// Bytes of the outermost message before `rest`.
    private var position = 0
    private var hasBegun = false

    package init(_ type: APISchema.MessageType) { frames = [Frame(type: type, end: .max)] }

    /// Appends the JSON for the next bytes of the message.
    ///
    /// - Parameter isLast: the message ends with these bytes.
    package mutating func write(
        _ bytes: UnsafeRawBufferPointer, isLast: Bool, to output: inout [UInt8]
    ) throws(WireError) {
        if !hasBegun { output.append(UInt8(ascii: "{")) }
        hasBegun = true

        if rest.isEmpty {
            let used = try read(bytes, isLast: isLast, &output)
            rest = [UInt8](UnsafeRawBufferPointer(rebasing: bytes[used...]))
        } else {
            rest += bytes
            let whole = Bytes(rest)
            let used = try whole.withUnsafeBytes { (bytes) throws(WireError) in
                try read(bytes, isLast: isLast, &output)
            }
            rest.removeFirst(used)
        }

        guard isLast else { return }
        while !frames.isEmpty { close(&output) }
    }

    /// Converts the complete fields in `bytes`. Returns the number of bytes consumed.
    private mutating func read(
        _ bytes: UnsafeRawBufferPointer, isLast: Bool, _ output: inout [UInt8]
    ) throws(WireError) -> Int {
        var reader = ProtoReader(bytes)
        var used = 0
        while true {
            while frames.count > 1, let frame = frames.last, position >= frame.end { close(&output) }
            guard reader.remaining > 0 else { return used }

            do throws(WireError) { try field(&reader, &output) } catch {
                if case .truncated = error, !isLast { return used }
                throw error
            }

            position += reader.offset - used
            used = reader.offset
        }
    }

    /// Reads one field, or the beginning of an embedded message. Writes nothing if the bytes end within it.
    private mutating func field(_ reader: inout ProtoReader, _ output: inout [UInt8]) throws(WireError) {
        let start = reader.offset
        guard let tag = try reader.nextField() else { return }

        let type = frames[frames.count - 1].type
        guard let field = APISchema.shared.messages[type.index].field(UInt32(tag.number)) else {
            return try reader.skip(tag)
        }

        switch (field.type, tag.wireType) {
        case (.message(let type), .lengthDelimited):
            let count = Int(clamping: try reader.varint())
            begin(field, &output)
            output.append(UInt8(ascii: "{"))
            frames.append(Frame(type: type, end: position + reader.offset - start + count))
        case (.string, .lengthDelimited), (.bytes, .lengthDelimited):
            let bytes = try reader.bytes()
            if bytes.isEmpty, field.omitsDefault { return }
            begin(field, &output)
            if field.type == .string {
                output += JSONText.quoted(String(decoding: bytes, as: UTF8.self)).utf8
            } else {
                output.append(UInt8(ascii: "\""))
                output += Base64.standard.encode(bytes)
                output.append(UInt8(ascii: "\""))
            }
        case (_, .varint): number(field, try reader.varint(), &output)
        case (_, .lengthDelimited):
            var packed = ProtoReader(try reader.bytes())
            while packed.remaining > 0 { number(field, try packed.varint(), &output) }
        default: try reader.skip(tag)
        }
    }

    private mutating func number(_ field: APISchema.Field, _ value: UInt64, _ output: inout [UInt8]) {
        if value == 0, field.omitsDefault { return }
        begin(field, &output)

        let text: String
        switch field.type {
        case .int64: text = "\"\(Int64(bitPattern: value))\""
        case .uint64: text = "\"\(value)\""
        case .int32: text = "\(Int32(truncatingIfNeeded: value))"
        case .uint32: text = "\(UInt32(truncatingIfNeeded: value))"
        case .enumeration(let index):
            let number = Int32(truncatingIfNeeded: value)
            text = APISchema.shared.enums[index].names[number].map { "\"\($0)\"" } ?? "\(number)"
        default: text = value == 0 ? "false" : "true"
        }
        output += text.utf8
    }

    /// Writes the text that precedes a value, as needed: a comma, the field's name, and the opening bracket of a list.
    private mutating func begin(_ field: APISchema.Field, _ output: inout [UInt8]) {
        let top = frames.count - 1
        if frames[top].list == field.number { return output.append(UInt8(ascii: ",")) }

        closeList(&output)
        if frames[top].hasMembers { output.append(UInt8(ascii: ",")) }
        frames[top].hasMembers = true

        output.append(UInt8(ascii: "\""))
        output += field.name.utf8
        output += "\":".utf8
        if field.isRepeated {
            output.append(UInt8(ascii: "["))
            frames[top].list = field.number
        }
    }

    private mutating func closeList(_ output: inout [UInt8]) {
        let top = frames.count - 1
        if frames[top].list != 0 { output.append(UInt8(ascii: "]")) }
        frames[top].list = 0
    }

    private mutating func close(_ output: inout [UInt8]) {
        closeList(&output)
        output.append(UInt8(ascii: "}"))
        frames.removeLast()
    }
}
