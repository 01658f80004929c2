import MartletPrimitives
package import MartletWire

/// The limit for the size of a member's store.
///
/// Every stored record counts, with `Store.versionOverheadBytes` for each: the current versions of keys, and their
/// history until a compaction has removed it. Free pages of the store's file do not count, because they are reused. The
/// cost of a request is that of etcd (docs/internals/etcd-behaviour.md, section 3).
package struct SpaceQuota: Sendable {
    /// The cost of a put beside its key and value.
    private static let putOverheadBytes = 256
    package static let leaseCostBytes = 64

    /// The quota in bytes; negative for no limit.
    package let bytes: Int64

    package init(bytes: Int64) { self.bytes = bytes }

    /// Returns whether `growth` more bytes would exceed the quota. The NOSPACE alarm must be raised then.
    package func isExceeded(liveBytes: Int, growth: Int) -> Bool {
        bytes >= 0 && Int64(liveBytes) + Int64(growth) > bytes
    }

    /// Returns whether there is enough room to clear the NOSPACE alarm: a twentieth of the quota, and room for the
    /// request that was refused. For a very large request, half of the quota is enough, so that it does not block all
    /// others.
    package func hasRoom(liveBytes: Int, refusedGrowth: Int = 0) -> Bool {
        let margin = max(bytes / 20, min(Int64(refusedGrowth), bytes / 2))
        return bytes < 0 || Int64(liveBytes) <= bytes - margin
    }

    // MARK: Costs

    package static func cost(_ request: PutRequestView) -> Int {
        isCompactionMark(request) ? 0 : putOverheadBytes + request.key.count + request.value.count
    }

    /// The cost of the more expensive branch.
    package static func cost(_ request: TxnRequestView) -> Int { max(cost(request.success), cost(request.failure)) }

    private static func cost(_ operations: [RequestOpView]) -> Int {
        operations.reduce(0) { sum, operation in
            switch operation {
            case .put(let request): sum + cost(request)
            case .txn(let request): sum + cost(request)
            case .range, .deleteRange, .empty: sum
            }
        }
    }

    // MARK: Compaction marks

    /// The key that Kubernetes API servers put before each compaction, to agree on which of them compacts. The key has
    /// a prefix if several control planes share a store. Source: docs/internals/kubernetes-contract.md.
    private static let compactionKey: StaticString = "compact_rev_key"
    /// The maximum length of the key, including a prefix.
    private static let compactionKeyBytesMax = 256
    /// The maximum length of the value, which is a revision in decimal digits.
    private static let compactionValueBytesMax = 20

    /// Returns whether a put writes the API server's compaction marker. Such a put is exempt from the quota check and
    /// is accepted by a full store, like the compaction itself. If it were refused, no API server would compact, and
    /// the store would stay full.
    package static func isCompactionMark(_ request: PutRequestView) -> Bool {
        let key = request.key
        let value = request.value
        guard value.count <= compactionValueBytesMax, !request.ignoreValue else { return false }

        let name = UnsafeRawBufferPointer(start: compactionKey.utf8Start, count: compactionKey.utf8CodeUnitCount)
        guard key.count >= name.count, key.count <= compactionKeyBytesMax else { return false }

        let suffix = UnsafeRawBufferPointer(rebasing: key[(key.count - name.count)...])
        guard compareBytes(suffix, name) == 0 else { return false }

        // The value must consist of ASCII digits.
        return value.allSatisfy { (0x30...0x39).contains($0) }
    }
}
