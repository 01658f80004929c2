extension YAMLNode {
    /// The text of a file in UTF-8, or in UTF-16 with a byte order mark, as Windows' tools save it. The mark is
    /// removed.
    package static func text(decoding bytes: [UInt8]) throws(SyntaxError) -> String {
        let isLittleEndian = bytes.starts(with: [0xFF, 0xFE])
        let isUTF16 = isLittleEndian || bytes.starts(with: [0xFE, 0xFF])
        guard isUTF16 else { return try decodeUTF8(bytes) }
        return try decodeUTF16(bytes, isLittleEndian: isLittleEndian)
    }

    private static func decodeUTF8(_ bytes: [UInt8]) throws(SyntaxError) -> String {
        let body = bytes.dropFirst(bytes.starts(with: byteOrderMark) ? byteOrderMark.count : 0)

        // UTF-16 without a byte order mark can be valid UTF-8, but an ASCII character in it has a zero byte.
        if body.prefix(2).contains(0) { throw wrongEncoding(at: .start) }
        if let text = String(validating: body, as: UTF8.self) { return text }

        let lines = body.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        let line = lines.firstIndex { String(validating: $0, as: UTF8.self) == nil } ?? 0
        throw wrongEncoding(at: Position(line: line + 1, column: 1))
    }

    private static func decodeUTF16(_ bytes: [UInt8], isLittleEndian: Bool) throws(SyntaxError) -> String {
        let units: [UInt16] = stride(from: 2, to: bytes.count - 1, by: 2).map { offset in
            let unit = UInt16(bytes[offset]) << 8 | UInt16(bytes[offset + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }

        // The byte order mark of little-endian UTF-32 reads as that of UTF-16, followed by a zero unit.
        guard bytes.count % 2 == 0, units.first != 0, let text = String(validating: units, as: UTF16.self) else {
            throw wrongEncoding(at: .start)
        }
        return text
    }

    /// The bytes of a text without the byte order marks that begin a line. Concatenated files have them, and
    /// libyaml would take them for a part of the next key.
    static func bytesWithoutMarks(_ text: String) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.utf8.count)
        for byte in text.utf8 {
            bytes.append(byte)
            guard byte == 0xBF, bytes.suffix(3).elementsEqual(byteOrderMark) else { continue }

            let beginsLine = bytes.count == 3 || bytes[bytes.count - 4] == UInt8(ascii: "\n")
            if beginsLine { bytes.removeLast(3) }
        }
        return bytes
    }

    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    private static func wrongEncoding(at position: Position) -> SyntaxError {
        SyntaxError(
            position: position,
            message: "the file is not UTF-8, nor UTF-16 with a byte order mark: save it as UTF-8")
    }
}
