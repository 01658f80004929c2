import CMartletOpenSSL
import Glibc
import MartletIOInterfaces
import MartletSystemIO

/// Reads and writes certificate and key files, and detects changes of them.
package enum SecretFile {
    /// Identifies a state of a file without reading it. Follows symbolic links, because Kubernetes replaces mounted
    /// secrets by changing a link. All zero if the file does not exist.
    struct Signature: Sendable, Equatable {
        var device: UInt64 = 0
        var inode: UInt64 = 0
        var sizeBytes: Int64 = 0
        var modifiedSeconds: Int64 = 0
        var modifiedNanoseconds: Int64 = 0

        init(of path: String) {
            var status = stat()
            guard stat(path, &status) == 0 else { return }
            device = UInt64(status.st_dev)
            inode = UInt64(status.st_ino)
            sizeBytes = Int64(status.st_size)
            modifiedSeconds = Int64(status.st_mtim.tv_sec)
            modifiedNanoseconds = Int64(status.st_mtim.tv_nsec)
        }
    }

    /// Reads a file. Throws `file` with the path if it cannot be read, or if it is larger than
    /// `TLSLimits.fileBytesMax`.
    package static func read(_ path: String) throws(TLSError) -> [UInt8] {
        // The message omits the text, which can be a private key.
        if FileForm.isContent(path) {
            throw TLSError(.file, "a setting has the contents of a file instead of its name")
        }

        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw failure("cannot open", path) }
        defer { close(descriptor) }

        var content: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 << 10)
        while true {
            let count = Glibc.read(descriptor, &chunk, chunk.count)
            if count < 0 {
                if errno == EINTR { continue }
                throw failure("cannot read", path)
            }
            if count == 0 { return content }

            content.append(contentsOf: chunk[..<count])
            if content.count > TLSLimits.fileBytesMax {
                throw TLSError(.file, "\(path) is larger than \(TLSLimits.fileBytesMax) bytes")
            }
        }
    }

    /// Writes a file atomically. Only its owner can read a secret file. Throws `file`.
    package static func write(_ content: [UInt8], to path: String, isSecret: Bool) throws(TLSError) {
        try write(content, to: path, mode: isSecret ? 0o600 : 0o644)
    }

    /// Writes a file atomically. It has `mode` from the beginning. Throws `file`.
    static func write(_ content: [UInt8], to path: String, mode: mode_t) throws(TLSError) {
        do {
            try SystemFileSystem().replace(path, with: content, mode: mode)
        } catch {
            throw TLSError(.file, "cannot \(error)")
        }
    }

    static func failure(_ what: String, _ path: String) -> TLSError {
        TLSError(.file, "\(what) \(path): \(String(cString: strerror(errno)))")
    }

    /// Passes a BIO that reads `content` to `body`. Throws `library` if OpenSSL has no memory.
    static func withBIO<Result>(
        _ content: [UInt8], _ body: (OpaquePointer) throws(TLSError) -> Result
    ) throws(TLSError) -> Result {
        let outcome: Swift.Result<Result, TLSError> = content.withUnsafeBytes { bytes in
            guard let bio = martlet_bio_memory(bytes.baseAddress, bytes.count) else {
                return .failure(.fromLibrary(.library, "cannot create a BIO"))
            }
            defer { BIO_free(bio) }
            do throws(TLSError) {
                return .success(try body(bio))
            } catch {
                return .failure(error)
            }
        }
        return try outcome.get()
    }
}
