import MartletMemberCore
import MartletPrimitives
import MartletWire

/// Describes requests for the log. A description has keys, but never a value or a password.
enum RequestSummary {
    private static let requestsMax = 4
    private static let keyBytesMax = 256

    /// Describes the first requests of a batch.
    static func text(of items: [ApplyItem]) -> String {
        var parts: [String] = []
        for case .entries(let entries) in items where parts.count < requestsMax {
            parts += entries.prefix(requestsMax - parts.count).map(text(of:))
        }
        return parts.joined(separator: " ")
    }

    private static func text(of entry: Entry) -> String {
        if entry.kind.changesConfiguration { return "conf_change" }
        return entry.payload.withUnsafeBytes { (try? text(InternalRaftRequestView(decoding: $0).body)) ?? "malformed" }
    }

    private static func text(_ body: InternalRaftRequestView.Body) throws(WireError) -> String {
        switch body {
        case .put(let bytes):
            let put = try PutRequestView(decoding: bytes)
            return "put:<key:\(quoted(put.key)) value_size:\(put.value.count)>"
        case .deleteRange(let bytes):
            let delete = try DeleteRangeRequestView(decoding: bytes)
            return "delete_range:<key:\(quoted(delete.key)) range_end:\(quoted(delete.rangeEnd))>"
        case .txn(let bytes):
            let txn = try TxnRequestView(decoding: bytes)
            let compare = txn.compare.first.map { "compare:<key:\(quoted($0.key))> " } ?? ""
            return "txn:<\(compare)success:\(txn.success.count) failure:\(txn.failure.count) size:\(bytes.count)>"
        case .compaction(let bytes): return "compaction:<revision:\(try CompactionRequest(decoding: bytes).revision)>"
        case .leaseRevoke(let bytes):
            return "lease_revoke:<id:\(String(try LeaseRevokeRequest(decoding: bytes).id, radix: 16))>"
        case .leaseGrant: return "lease_grant"
        case .leaseCheckpoint: return "lease_checkpoint"
        case .alarm: return "alarm"
        case .clusterVersionSet, .clusterMemberAttrSet, .downgradeInfoSet: return "cluster"
        case .other: return "auth"
        case .none, .range: return "empty"
        }
    }

    private static func quoted(_ key: UnsafeRawBufferPointer) -> String {
        JSONText.quoted(String(decoding: key.prefix(keyBytesMax), as: UTF8.self))
    }
}
