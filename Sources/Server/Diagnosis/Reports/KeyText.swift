package import MartletPrimitives

/// Keys as printable ASCII, which is safe in JSON and on a terminal. Other bytes and `%` are written as `%XX`.
package enum KeyText {
    private static let percent = UInt8(ascii: "%")
    private static let digits = Array("0123456789ABCDEF".utf8)

    package static func encode(_ key: Bytes) -> String {
        var text: [UInt8] = []
        for byte in key.array {
            if (0x20..<0x7f).contains(byte), byte != percent {
                text.append(byte)
            } else {
                text += [percent, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Reverses `encode`. It can also decode a value in a URL's query. Returns nil for a malformed escape.
    package static func decode(_ text: String) -> Bytes? {
        var key: [UInt8] = []
        var rest = text.utf8[...]
        func digit() -> Int? { rest.popFirst().flatMap { Character(Unicode.Scalar($0)).hexDigitValue } }

        while let byte = rest.popFirst() {
            guard byte == percent else {
                key.append(byte)
                continue
            }
            guard let high = digit(), let low = digit() else { return nil }
            key.append(UInt8(high << 4 | low))
        }
        return Bytes(key)
    }
}
