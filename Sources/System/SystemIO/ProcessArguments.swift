internal import CMartletPlatform

/// The arguments that the kernel passed to this process. Use these and not `CommandLine.arguments`, which is empty if
/// `/proc` cannot be read: the server would then start with default settings, on the default ports. Any thread.
package enum ProcessArguments {
    /// The bytes of each argument, the program's name first. They need not be UTF-8.
    package static var bytes: [[UInt8]] {
        (0..<martlet_argument_count()).compactMap { index in
            guard var rest = martlet_argument(index) else { return nil }

            var bytes: [UInt8] = []
            while rest.pointee != 0 {
                bytes.append(UInt8(bitPattern: rest.pointee))
                rest += 1
            }
            return bytes
        }
    }

    /// The arguments after the program's name, as text.
    package static var words: [String] { bytes.dropFirst().map { String(decoding: $0, as: UTF8.self) } }

    /// The program's name as the caller wrote it, which is often a path.
    package static var programPath: String { bytes.first.map { String(decoding: $0, as: UTF8.self) } ?? "" }
}
