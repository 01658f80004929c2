package import MartletPrimitives
package import MartletSnapshots
import MartletTransportSecurity

/// Checks the SHA-256 at the end of a snapshot that comes in chunks.
struct TrailerCheck {
    private let digest = Digest(.sha256)
    /// The last bytes so far. They are not hashed yet, because they may be the SHA-256.
    private var tail: [UInt8] = []
    private var sizeBytes = 0

    /// Like etcd's tools, recognises a SHA-256 by the size of the file.
    static func hasTrailer(sizeBytes: Int) -> Bool {
        sizeBytes % SnapshotFormat.paddingBytes == SnapshotFormat.digestBytes
    }

    mutating func append(_ bytes: UnsafeRawBufferPointer) {
        sizeBytes += bytes.count
        tail.append(contentsOf: bytes)
        let settled = max(0, tail.count - SnapshotFormat.digestBytes)
        tail.withUnsafeBytes { digest.update(UnsafeRawBufferPointer(rebasing: $0[..<settled])) }
        tail.removeFirst(settled)
    }

    func finish() throws(TransferError) {
        guard Self.hasTrailer(sizeBytes: sizeBytes) else {
            throw TransferError("sha256 checksum not found [bytes: \(sizeBytes)]")
        }
        let computed = digest.finish()
        guard tail == computed else { throw TransferError("expected sha256 \(tail.hex()), got \(computed.hex())") }
    }
}

extension SnapshotStatus {
    /// Reads and verifies a whole snapshot in Martlet's format, and its SHA-256 if it has one.
    ///
    /// - Parameters:
    ///   - read: Returns the next bytes from an offset on, and none at the end.
    ///   - visit: Receives each record.
    package static func verifying(
        _ read: (_ offset: Int) throws -> Bytes, visit: (SnapshotRecord) throws -> Void = { _ in }
    ) throws -> SnapshotStatus {
        let reader = SnapshotReader()
        let trailer = try forEachChunk(of: read) { chunk in
            reader.append(chunk)
            while let part = try reader.next() {
                if case .records(let records) = part { try records.forEach(visit) }
            }
        }

        let status = try reader.finish()
        if status.digest != nil { try trailer.finish() }
        return status
    }
}

/// Passes all chunks of a snapshot to `body`, and returns the unfinished check of its SHA-256.
func forEachChunk(of read: (_ offset: Int) throws -> Bytes, _ body: (Bytes) throws -> Void) rethrows
    -> TrailerCheck
{
    var trailer = TrailerCheck()
    var offset = 0
    while case let chunk = try read(offset), !chunk.isEmpty {
        chunk.withUnsafeBytes { trailer.append($0) }
        try body(chunk)
        offset += chunk.count
    }
    return trailer
}
