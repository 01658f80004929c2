import Glibc
import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// Reads a file that may be encrypted in age's format. It returns only authenticated bytes of such a file, and throws
/// if the file is cut off.
package final class AgeReader {
    private static let armor = "-----BEGIN AGE ENCRYPTED FILE-----"
    private static let headerBytesMax = 1 << 20
    private static var damage: TransferError { TransferError("it is truncated or damaged: decryption failed") }

    private let source: () throws -> Bytes?
    private var unread: ArraySlice<UInt8> = []
    /// Nil if the file is not encrypted.
    private var payloadKey: [UInt8]?
    private var counter: UInt64 = 0
    private var isFinished = false

    /// - Parameter source: Returns the next bytes of the file, and nil at its end.
    init(identities: [AgeIdentity], source: @escaping () throws -> Bytes?) throws {
        self.source = source
        try fill(Self.armor.count)
        if unread.starts(with: Self.armor.utf8) {
            throw TransferError("it is encrypted as text (age --armor): decrypt it with `age -d` first")
        }

        guard unread.starts(with: (Age.versionLine + "\n").utf8) else { return }
        guard !identities.isEmpty else { throw TransferError("it is encrypted: name the private key with --identity") }

        let fileKey = try readHeader(identities)
        let nonce = Array(try take(Age.fileKeyBytes))
        payloadKey = Age.derive(from: fileKey, salt: nonce, info: "payload")
    }

    /// Returns the next bytes of the content, and nil at its end.
    func next() throws -> Bytes? {
        guard let payloadKey else {
            if unread.isEmpty { return try source() }
            return Bytes(Array(exchange(&unread, with: [])))
        }

        if isFinished { return nil }

        // The last chunk has a different nonce, so one more byte must show whether this chunk is the last.
        let sealedBytes = Age.chunkBytes + Age.tagBytes
        try fill(sealedBytes + 1)
        isFinished = unread.count <= sealedBytes

        guard let plain = Age.open(try take(sealedBytes), key: payloadKey, counter: counter, isLast: isFinished),
            !plain.isEmpty || counter == 0
        else { throw Self.damage }

        counter += 1
        return Bytes(plain)
    }

    /// True if the file can be read, and begins with age's header.
    package static func isEncrypted(_ path: String) -> Bool {
        let head = try? SystemFileSystem().open(path, .readOnly).read(count: Age.versionLine.utf8.count, at: 0)
        return head?.array == Array(Age.versionLine.utf8)
    }

    /// Calls `body` with the path of a file's content: the file itself, or a temporary copy if it is encrypted. The
    /// copy is unlinked if /proc is available, so that it disappears when the process exits.
    ///
    /// - Parameter parent: The directory for the copy; nil for the system's directory for temporary files.
    package static func withContent<Result>(
        of path: String, identities: [AgeIdentity], in parent: String?, _ body: (String) throws -> Result
    ) throws -> Result {
        let files = SystemFileSystem()
        // `body` has its own errors for a file that cannot be read.
        guard let file = try? files.open(path, .readOnly), (try? file.read(count: 1, at: 0)) != nil else {
            return try body(path)
        }

        var offset = 0
        let (reader, directory) = try naming(path) { () -> (AgeReader, TemporaryDirectory?) in
            let reader = try AgeReader(identities: identities) {
                let chunk = try file.read(count: 1 << 20, at: offset)
                offset += chunk.count
                return chunk.isEmpty ? nil : chunk
            }
            return (reader, reader.payloadKey == nil ? nil : try TemporaryDirectory("decrypted", in: parent))
        }

        guard let directory else { return try body(path) }
        defer { directory.remove() }

        let descriptor = open(directory.path("snapshot"), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw IOError(.create, directory.path("snapshot"), errno: errno) }
        defer { close(descriptor) }
        var copyPath = "/proc/self/fd/\(descriptor)"
        if access(copyPath, W_OK) == 0 { directory.remove() } else { copyPath = directory.path("snapshot") }

        let disk = TargetDisk(parentDirectory(of: directory.path))
        try naming(path) {
            let copy = try files.open(copyPath, .readWrite)
            var sizeBytes = 0
            while let chunk = try reader.next() {
                do { try chunk.withUnsafeBytes { try copy.write($0, at: sizeBytes) } } catch {
                    throw disk.failure(error)
                }
                sizeBytes += chunk.count
            }
        }

        do { return try body(copyPath) } catch let error as TransferError where error.description.hasPrefix(copyPath) {
            throw TransferError(path + error.description.dropFirst(copyPath.count))
        }
    }

    /// Reads the header, and returns the file's key.
    private func readHeader(_ identities: [AgeIdentity]) throws -> [UInt8] {
        var header: [UInt8] = []
        func line() throws -> Substring {
            let start = header.count
            repeat {
                guard header.count < Self.headerBytesMax, let byte = try take(1).first else { throw Self.damage }
                header.append(byte)
            } while header.last != UInt8(ascii: "\n")
            return String(decoding: header[start...].dropLast(), as: UTF8.self)[...]
        }

        _ = try line()
        var fileKey: [UInt8]?
        var current = try line()
        while current.hasPrefix("-> ") {
            let words = current.split(separator: " ")
            // The body of a stanza ends with a line that is not full.
            var body: Substring = ""
            var part: Substring = ""
            repeat {
                part = try line()
                body += part
            } while part.count == 64

            if fileKey == nil, words.count > 1, words[1] == "X25519" {
                guard words.count == 3, let share = Age.key(words[2]), let wrapped = Age.key(body) else {
                    throw Self.damage
                }
                fileKey = try Self.unwrap(wrapped, share: share, identities)
            }
            current = try line()
        }

        guard current.hasPrefix("--- "), let mac = Age.key(current.dropFirst(4)) else { throw Self.damage }
        guard let fileKey else { throw TransferError("it is encrypted for other keys than those of --identity") }

        // The MAC covers the header up to the three dashes of its last line.
        let covered = Array(header.dropLast(current.count - 2))
        guard Age.mac(of: covered, fileKey: fileKey) == mac else { throw Self.damage }
        return fileKey
    }

    private static func unwrap(_ wrapped: [UInt8], share: [UInt8], _ identities: [AgeIdentity]) throws -> [UInt8]? {
        for identity in identities {
            let key = Age.wrappingKey(
                shared: try Age.multiply(identity.secret, share), share: share,
                recipient: try Age.multiply(identity.secret))
            if let fileKey = Age.open(wrapped[...], key: key) { return fileKey }
        }
        return nil
    }

    /// Reads until `count` bytes are unread, or the file ends.
    private func fill(_ count: Int) throws {
        while unread.count < count, let chunk = try source() { unread = (Array(unread) + chunk.array)[...] }
    }

    /// Consumes `count` bytes, or fewer at the end of the file.
    private func take(_ count: Int) throws -> ArraySlice<UInt8> {
        try fill(count)
        defer { unread = unread.dropFirst(count) }
        return unread.prefix(count)
    }
}

/// Adds the name of a file to the errors of `body`.
func naming<Result>(_ name: String, _ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let error as TargetDiskFailure { throw error } catch {
        throw TransferError("\(name): \(error)")
    }
}
