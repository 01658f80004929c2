// File format of an incremental file, version 1. Numbers are little-endian.
//
//   header   magic "MRTLCHNG"; format version u32; length of the content u64.
//   body     the content, compressed with zlib.
//   trailer  CRC-32C u32 over header and body.
//
//   content  number of the chain u64; its history u64; index of the first entry u64; then batches to its end.
//   batch    time in seconds since 1970 i64; the store's revision i64 and state hash u32 after the batch; number of
//            entries u32, plus 2^31 if the batch is late; the entries, whose indexes count up.
//   entry    term u64; kind u8; length u32; the payload, as in the log.

import CMartletZlib
package import MartletBackupCore
import MartletDataTransfer
package import MartletPrimitives

/// A part of a chain's entries, as one file.
package struct IncrementalFile: Equatable, Sendable {
    /// The largest incremental file that is written or read, as a file and as its content.
    package static let bytesMax = ChangeBacklog.fileBytesMax
    private static let magic = Array("MRTLCHNG".utf8)
    private static let version: UInt32 = 1
    private static let lateBit: UInt32 = 1 << 31
    /// zlib cannot compress better than this. It limits the memory that a wrong length can claim.
    private static let ratioMax = 1032

    package let chain: ChainID
    /// The batches are consecutive, and there is at least one.
    package let batches: [ChangeBatch]

    package init(chain: ChainID, batches: [ChangeBatch]) {
        self.chain = chain
        self.batches = batches
    }

    package func name(isEncrypted: Bool) -> BackupName {
        BackupName(of: batches, in: chain, isEncrypted: isEncrypted)
    }

    package func encoded() -> Bytes {
        var content: [UInt8] = []
        for number in [UInt64(chain.number), chain.history, batches[0].entries[0].index.rawValue] {
            content.append(number: number)
        }

        for batch in batches {
            content.append(number: Int64(batch.seconds))
            content.append(number: batch.revision)
            content.append(number: batch.stateHash)
            content.append(number: UInt32(batch.entries.count) | (batch.isLate ? Self.lateBit : 0))
            for entry in batch.entries {
                content.append(number: entry.term.rawValue)
                content.append(entry.kind.rawValue)
                content.append(number: UInt32(entry.payload.count))
                content += entry.payload.array
            }
        }

        var count = compressBound(UInt(content.count))
        var body = [UInt8](repeating: 0, count: Int(count))
        let status = compress2(&body, &count, content, UInt(content.count), 1)
        invariant(status == Z_OK, "zlib: cannot compress an incremental file")

        var file = Self.magic
        file.append(number: Self.version)
        file.append(number: UInt64(content.count))
        file += body[..<Int(count)]
        let checksum = file.withUnsafeBytes { CRC32C.checksum($0) }
        file.append(number: checksum)
        return Bytes(file)
    }

    package init(decoding file: [UInt8]) throws {
        var input = Input(rest: try Self.content(of: file)[...])
        chain = ChainID(number: Int(try input.number(Int64.self)), history: try input.number(UInt64.self))
        var index = try input.number(UInt64.self)

        var batches: [ChangeBatch] = []
        repeat {
            let seconds = try input.number(Int64.self)
            let revision = try input.number(Int64.self)
            let hash = try input.number(UInt32.self)
            let count = try input.number(UInt32.self)

            var entries: [Entry] = []
            repeat {
                let term = Term(try input.number(UInt64.self))
                guard let kind = EntryKind(rawValue: try input.number(UInt8.self)) else { throw Self.damage }
                let length = Int(try input.number(UInt32.self))
                let payload = Bytes(Array(try input.bytes(length)))
                entries.append(Entry(term: term, index: LogIndex(index), kind: kind, payload: payload))
                index &+= 1
            } while entries.count < count & ~Self.lateBit

            batches.append(
                ChangeBatch(
                    entries: entries, seconds: Int(seconds), revision: revision, stateHash: hash,
                    isLate: count & Self.lateBit != 0))
        } while !input.rest.isEmpty
        self.batches = batches
    }

    static var oversize: TransferError {
        TransferError("it is larger than \(bytesMax >> 20) MiB, the limit for an incremental file")
    }
    private static var damage: TransferError { TransferError("it is truncated or damaged") }

    private static func content(of file: [UInt8]) throws -> [UInt8] {
        var input = Input(rest: file.dropLast(4))
        var trailer = Input(rest: file.suffix(4))
        let checksum = input.rest.withUnsafeBytes { CRC32C.checksum($0) }
        guard try input.bytes(magic.count).elementsEqual(magic) else {
            throw TransferError("it is not an incremental file")
        }
        guard try trailer.number(UInt32.self) == checksum else { throw damage }

        let format = try input.number(UInt32.self)
        guard format == version else { throw TransferError("it has format version \(format), which is not known") }

        let length = try input.number(UInt64.self)
        guard length <= bytesMax else { throw oversize }
        guard length <= file.count * ratioMax else { throw damage }

        var content = [UInt8](repeating: 0, count: Int(length))
        var count = UInt(length)
        let status = uncompress(&content, &count, Array(input.rest), UInt(input.rest.count))
        guard status == Z_OK, count == length else { throw damage }
        return content
    }

    private struct Input {
        var rest: ArraySlice<UInt8>

        mutating func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
            guard count <= rest.count else { throw IncrementalFile.damage }
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count)
        }

        mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) throws -> Number {
            try bytes(Number.bitWidth / 8).withUnsafeBytes { Number(littleEndian: $0.loadUnaligned(as: type)) }
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(number: some FixedWidthInteger & BitwiseCopyable) {
        Swift.withUnsafeBytes(of: number.littleEndian) { append(contentsOf: $0) }
    }
}
