import MartletDataTransfer
import MartletMVCC
import MartletPrimitives
import MartletToolSupport

/// The output of commands that read a file.
extension Printer {
    /// Prints the result of `snapshot status`.
    func snapshotStatus(_ status: SnapshotFileStatus) throws(CommandError) -> [UInt8] {
        var cells = [
            status.hash.hex(), "\(status.revision)", "\(status.keyCount)",
            GoText.humanBytes(UInt64(status.sizeBytes)),
        ]
        var headings = ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"]
        if let version = status.version {
            cells.append(version)
            headings.append("VERSION")
        }

        return try print(
            nil, simple: { $0.line(cells.joined(separator: ", ")) },
            json: { json in
                json.object { json in
                    json.field("hash", status.hash)
                    json.field("revision", status.revision)
                    json.field("totalKey", status.keyCount)
                    json.field("totalSize", status.sizeBytes)
                    json.field("version", unlessEmpty: status.version ?? "")
                }
            },
            fields: { text in
                text.field("Hash", status.hash)
                text.field("Revision", status.revision)
                text.field("Keys", status.keyCount)
                text.field("Size", status.sizeBytes)
                if let version = status.version { text.line("\"Version\" : \(version)") }
            },
            table: {
                var table = TableWriter(headings: headings)
                table.append(cells)
                return table
            })
    }

    /// Prints the result of `hashkv`.
    func fileHash(_ hash: KeyValueHash) throws(CommandError) -> [UInt8] {
        let cells = ["\(hash.hash)", "\(hash.hashRevision)", "\(hash.compactRevision)"]
        return try print(
            nil, simple: { $0.line(cells.joined(separator: ", ")) },
            json: { json in
                json.object { json in
                    json.field("hash", hash.hash)
                    json.field("hashRevision", hash.hashRevision)
                    json.field("compactRevision", hash.compactRevision)
                }
            },
            fields: { text in
                text.field("Hash", hash.hash)
                text.field("Hash revision", hash.hashRevision)
                text.field("Compact revision", hash.compactRevision)
            },
            table: {
                var table = TableWriter(headings: ["HASH", "HASH REVISION", "COMPACT REVISION"])
                table.append(cells)
                return table
            })
    }
}
