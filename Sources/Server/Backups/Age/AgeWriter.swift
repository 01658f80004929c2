import MartletDataTransfer
package import MartletPrimitives

/// Encrypts one file in age's format. The results of all calls, in order, are the file.
package final class AgeWriter: FileCipher {
    private let payloadKey: [UInt8]
    /// The header and the nonce, until the first call returns them.
    private var head: [UInt8]?
    private var unsealed: [UInt8] = []
    private var counter: UInt64 = 0

    /// - Parameter isLabelled: True to add `AgeRecipient.label` to the header.
    package init(_ recipients: [AgeRecipient], isLabelled: Bool = false) throws {
        let fileKey = Age.random(Age.fileKeyBytes)
        let nonce = Age.random(Age.fileKeyBytes)

        var header = Age.versionLine + "\n"
        for recipient in recipients {
            let secret = Age.random(Age.keyBytes)
            let share = try Age.multiply(secret)
            let key = Age.wrappingKey(
                shared: try Age.multiply(secret, recipient.key), share: share, recipient: recipient.key)
            header += "-> X25519 \(Age.text(share))\n\(Age.text(Age.seal(fileKey[...], key: key)))\n"
        }

        if isLabelled { header += AgeRecipient.label(of: recipients) }
        header += "---"
        let mac = Age.mac(of: Array(header.utf8), fileKey: fileKey)
        head = Array("\(header) \(Age.text(mac))\n".utf8) + nonce
        payloadKey = Age.derive(from: fileKey, salt: nonce, info: "payload")
    }

    package func seal(_ bytes: UnsafeRawBufferPointer) -> Bytes {
        unsealed.append(contentsOf: bytes)
        var output = head.take() ?? []
        var start = 0
        // A full chunk waits for one more byte, because the last chunk is marked as such, and may be empty only in an
        // empty file.
        while unsealed.count - start > Age.chunkBytes {
            output += Age.seal(unsealed[start..<start + Age.chunkBytes], key: payloadKey, counter: counter)
            start += Age.chunkBytes
            counter += 1
        }

        unsealed.removeFirst(start)
        return Bytes(output)
    }

    package func finish() -> Bytes {
        Bytes((head.take() ?? []) + Age.seal(unsealed[...], key: payloadKey, counter: counter, isLast: true))
    }
}
