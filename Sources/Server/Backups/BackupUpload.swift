package import MartletBackupCore
import MartletDataTransfer
package import MartletPrimitives
import MartletTransportSecurity

/// Writes one file to a backup location, encrypted if there are recipients, and compares the stored bytes with those it
/// sent.
package final class BackupUpload {
    /// The stored bytes differ from those that were sent. No other error shows that a file is bad.
    package struct Mismatch: Error, CustomStringConvertible {
        package let description: String
    }

    package let name: BackupName
    private let location: any BackupLocation
    /// Nil until the last chunk was handed to the location.
    package private(set) var receipt: BackupReceipt?

    package init(_ name: BackupName, to location: any BackupLocation) {
        self.name = name
        self.location = location
    }

    /// Returns whether a file was written for exactly these recipients; false for an encrypted one of an earlier
    /// release.
    package static func isWritten(
        _ name: BackupName, at location: any BackupLocation, for recipients: [AgeRecipient]
    ) throws -> Bool {
        guard name.isEncrypted, !recipients.isEmpty else { return name.isEncrypted == !recipients.isEmpty }

        // Each recipient takes about 100 bytes before the label.
        let head = try location.read(name.text, range: 0..<1024 + 128 * recipients.count).array
        let label = AgeRecipient.label(of: recipients).utf8
        return head.indices.contains { head[$0...].starts(with: label) }
    }

    /// Uploads the chunks. The file may exist even after an error, because only the response may have been lost.
    package func write(for recipients: [AgeRecipient], chunks next: () throws -> Bytes?) throws -> BackupReceipt {
        let cipher = recipients.isEmpty ? nil : try AgeWriter(recipients, isLabelled: true)
        let digest = Digest(.sha256)
        var sizeBytes = 0

        try location.write(name.text) {
            if receipt != nil { return nil }
            let plain = try next()
            var chunk = plain ?? Bytes()
            if let cipher { chunk = plain == nil ? cipher.finish() : chunk.withUnsafeBytes { cipher.seal($0) } }

            chunk.withUnsafeBytes { digest.update($0) }
            sizeBytes += chunk.count
            if plain == nil { receipt = BackupReceipt(name: name, sizeBytes: sizeBytes, sha256: digest.finish()) }
            return chunk
        }

        guard let receipt else { invariantFailed("a backup location stores a file only after its last chunk") }
        return receipt
    }

    /// Reads the file back. Throws `Mismatch` if it differs, and tries to remove it then.
    package static func verify(
        _ receipt: BackupReceipt, at location: any BackupLocation, eachChunk: () throws -> Void = {}
    ) throws {
        let name = receipt.name
        let sizeBytes = receipt.sizeBytes
        let next = location.chunks(of: name.text)
        let digest = Digest(.sha256)
        var count = 0

        do {
            while count <= sizeBytes, let chunk = try next() {
                try eachChunk()
                chunk.withUnsafeBytes { digest.update($0) }
                count += chunk.count
            }
        } catch { throw TransferError("reading \(name.text) back: \(error)") }

        guard digest.finish() != receipt.sha256 else { return }
        try? location.remove(name.text)
        throw Mismatch(
            description:
                "\(name.text) was stored wrongly: \(sizeBytes) bytes were sent, but \(count) different bytes were read "
                + "back")
    }
}
