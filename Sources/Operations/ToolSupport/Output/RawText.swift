import Glibc
import MartletIOInterfaces
import MartletSystemIO

/// Represents arbitrary bytes as a `String`: the parser takes strings, but keys and values are bytes. A byte that is
/// not part of valid UTF-8 becomes one of the last 256 code points, which are private. If the input contains such a
/// code point, each of its bytes is escaped too, so the conversion is reversible.
package enum RawText {
    private static let base: UInt32 = 0x10ff00

    /// Converts bytes to a string. `bytes(_:)` is the inverse.
    package static func string(_ bytes: some Collection<UInt8>) -> String {
        var text = String.UnicodeScalarView()
        var rest = Array(bytes)[...]
        while let first = rest.first {
            var decoder = UTF8()
            var iterator = rest.makeIterator()
            if case .scalarValue(let scalar) = decoder.decode(&iterator), scalar.value < base {
                text.append(scalar)
                rest = rest.dropFirst(UTF8.width(scalar))
            } else {
                text.append(Unicode.Scalar(base + UInt32(first)).unsafelyUnwrapped)
                rest = rest.dropFirst()
            }
        }
        return String(text)
    }

    /// Converts a string of `string(_:)` back to bytes.
    package static func bytes(_ string: String) -> [UInt8] {
        var bytes: [UInt8] = []
        for scalar in string.unicodeScalars {
            if scalar.value >= base {
                bytes.append(UInt8(scalar.value - base))
            } else {
                bytes += UTF8.encode(scalar).unsafelyUnwrapped
            }
        }
        return bytes
    }

    /// Converts a string of `string(_:)` to a C string, to pass it to a child process. The caller must free it.
    package static func cString(_ string: String) -> UnsafeMutablePointer<CChar>? {
        strdup(bytes(string).map { CChar(truncatingIfNeeded: $0) } + [0])
    }

    /// The process's arguments without the program's name.
    package static func commandLine() -> [String] { ProcessArguments.bytes.dropFirst().map { string($0) } }
}
