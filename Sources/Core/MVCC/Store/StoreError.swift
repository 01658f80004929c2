package import MartletPrimitives

/// An error of the store. `compacted` and `futureRevision` go to the client, and `wouldBlock` asks for another reader.
/// A commit may be repeated after `noSpace`. After any other error, the process must stop serving, because the data or
/// the disk cannot be trusted.
package enum StoreError: Error, Hashable, Sendable {
    /// The requested revision is below the compact revision.
    case compacted(compactRevision: Int64)
    /// The requested revision is above the current revision.
    case futureRevision(currentRevision: Int64)
    /// The read needs more than its reader's `ReaderScope` allows. Repeat it with a reader of the scope `needed`.
    case wouldBlock(needed: ReaderScope)
    /// The data on disk is damaged: a checksum, the order or the number of records is wrong. `key` is the key in the
    /// damaged record, `file` is the data file. Both are for messages.
    case corrupted(revision: Revision?, detail: String, key: String? = nil, file: String? = nil)
    /// The disk is full. Nothing of the batch was stored.
    case noSpace
    /// The address range of the LMDB file is used up (`LMDBOptions.mapBytes`). Nothing of the batch was stored.
    case mapFull
    /// An earlier commit failed, so the backend refuses all further ones.
    case poisoned
    /// The backend was closed.
    case closed
    /// The file has a format that this version cannot read.
    case incompatible(detail: String)
    /// Another error of the operating system or of LMDB: its number, and the operation that failed.
    case system(code: Int32, operation: String)
}

extension StoreError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .compacted(let revision): "the required revision has been compacted (compact revision \(revision))"
        case .futureRevision(let revision): "the required revision is a future one (current revision \(revision))"
        case .corrupted(let revision, let detail, let key, let file): Self.damage(revision, detail, key, file)
        case .wouldBlock: "a read needs a thread that may wait"
        case .noSpace: "no space left on the device of the store"
        case .mapFull: "the store has reached the size of its memory map"
        case .poisoned: "the store takes no more commits after one has failed"
        case .closed: "the store is closed"
        case .incompatible(let detail): "incompatible store file: \(detail)"
        case .system(let code, let operation): "\(operation) (error \(code))"
        }
    }
}

extension StoreError {
    /// The remedy depends on the cluster, so the caller adds it.
    private static let causes = "the disk or the memory of this machine is failing, or the file was changed"

    private static func damage(_ revision: Revision?, _ detail: String, _ key: String?, _ file: String?) -> String {
        var text = "the data file" + (file.map { " \($0)" } ?? "") + " is damaged: "
        if let revision { text += "record of revision \(revision.main).\(revision.sub)" }
        if let key { text += ", key \(key)" }
        if revision != nil { text += ": " }
        return text + detail + "; " + causes
    }

    /// Adds the path of the data file to a `.corrupted` error that has none.
    package func located(_ path: String) -> StoreError {
        guard case .corrupted(let revision, let detail, let key, nil) = self else { return self }
        return .corrupted(revision: revision, detail: detail, key: key, file: path)
    }

    /// Formats a key for a message: in quotes, on one line, cut to 200 bytes.
    static func keyText(_ key: UnsafeRawBufferPointer) -> String {
        let digits = Array("0123456789abcdef".utf8)
        var text: [UInt8] = []
        for byte in key.prefix(200) {
            let isPrintable = byte >= 0x20 && byte < 0x7f
            if isPrintable, byte != UInt8(ascii: "\""), byte != UInt8(ascii: "\\") {
                text.append(byte)
            } else {
                text += [UInt8(ascii: "\\"), UInt8(ascii: "x"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }

        return "\"\(String(decoding: text, as: UTF8.self))\"" + (key.count > 200 ? "..." : "")
    }
}

/// An error that can end a write transaction.
package protocol StoreFailure: Error {
    /// True if the store can no longer be read. The process is about to stop, so it does not matter what the
    /// transaction has changed. Other errors must be thrown before the transaction's first change.
    var breaksStore: Bool { get }
}

extension StoreError: StoreFailure {
    package var breaksStore: Bool {
        switch self {
        case .compacted, .futureRevision, .wouldBlock: false
        default: true
        }
    }
}
