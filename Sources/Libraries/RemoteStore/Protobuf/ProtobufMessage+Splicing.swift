/// Replaces single fields of a message. All other fields keep their bytes, whether they are known or not.
extension ProtobufMessage {
    /// The values of the field at the end of a path of field numbers.
    func values(at path: [Int]) -> [ProtobufFields.Field] {
        let parent = path.dropLast().reduce(self) { message, number in message[number] }

        var values: [ProtobufFields.Field] = []
        _ = ProtobufFields.forEach(in: parent.bytes) { number, value in
            if number == path.last { values.append(value) }
            return true
        }
        return values
    }

    /// Gives the field at the end of a path these values. Returns nil if a message on that path is malformed.
    func replacing(_ path: [Int], with values: [ProtobufFields.Field]) -> ProtobufMessage? {
        var replacements = values
        if path.count > 1 {
            guard let inner = self[path[0]].replacing(Array(path.dropFirst()), with: values) else { return nil }
            replacements = [.bytes(inner.bytes)]
        }

        var before: ArraySlice<UInt8> = []
        var after: ArraySlice<UInt8> = []
        var rest = bytes
        while !rest.isEmpty {
            let start = rest
            guard let (number, _) = ProtobufFields.next(&rest) else { return nil }
            if number < path[0] { before += start.dropLast(rest.count) }
            if number > path[0] { after += start.dropLast(rest.count) }
        }

        for value in replacements { before += value.encoded(as: path[0]) }
        return ProtobufMessage(bytes: before + after)
    }
}

extension ProtobufFields.Field {
    static func string(_ text: String) -> Self { .bytes(ArraySlice(text.utf8)) }

    /// Kubernetes' `Time`.
    static func time(seconds: Int) -> Self { .message([1: .number(UInt64(max(0, seconds)))]) }

    static func message(_ fields: KeyValuePairs<Int, Self>) -> Self {
        .bytes(ArraySlice(fields.flatMap { $0.value.encoded(as: $0.key) }))
    }

    fileprivate func encoded(as number: Int) -> [UInt8] {
        let tag = UInt64(number) << 3
        switch self {
        case .number(let value): return Self.varint(tag) + Self.varint(value)
        case .bytes(let content): return Self.varint(tag | 2) + Self.varint(UInt64(content.count)) + Array(content)
        }
    }

    private static func varint(_ value: UInt64) -> [UInt8] {
        if value < 0x80 { return [UInt8(value)] }
        return [UInt8(value & 0x7f) | 0x80] + varint(value >> 7)
    }
}
