package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// One write, which stands for all writes like it that the sample has left out.
package struct SampledWrite: Sendable {
    /// A sync writes at least one page of the log.
    private static let pageBytes = 4096.0
    /// On ext4, a device counts a record in the log's preallocated space twice, up to this size.
    private static let repeatedBytesMax = 32768.0

    let key: Bytes
    let isCreation: Bool
    /// An estimate of what these writes cost on a disk, without backups.
    var diskBytes: Double

    /// - Parameter syncs: The write's share of its revision's sync.
    package init(key: Bytes, recordBytes: Int, isCreation: Bool, syncs: Double = 1) {
        self.key = key
        self.isCreation = isCreation

        let bytes = Double(recordBytes)
        let logBytes = bytes + min(bytes, Self.repeatedBytesMax) + syncs * Self.pageBytes

        // LMDB gives a record of more than half a page whole pages of its own.
        var storeBytes = bytes
        if bytes > Self.pageBytes / 2 { storeBytes = (bytes / Self.pageBytes).rounded(.up) * Self.pageBytes }
        diskBytes = logBytes + storeBytes
    }
}

/// What a `WorkloadMeter` asks of a store. No call reads the disk.
package protocol MeteredStore {
    var currentRevision: Int64 { get }
    /// The bytes that count against the quota and that no compaction frees.
    var dataBytes: Int { get }
    /// The current keys with a prefix, which is empty or ends with a slash.
    func size(under prefix: Bytes) -> (keys: Int, rowBytes: Int)
    /// The first writes of a revision; nil if it is not in memory.
    func writes(of revision: Int64, limit: Int) -> [SampledWrite]?
}

extension Store: MeteredStore {
    package var dataBytes: Int { StoreReport(self, quotaBytes: 0).dataBytes }

    package func size(under prefix: Bytes) -> (keys: Int, rowBytes: Int) {
        guard let slash = prefix.array.last else {
            let all = numbers()
            return (all.keys, all.rowBytes)
        }

        let end = Bytes(Array(prefix.array.dropLast()) + [slash + 1])
        return prefix.withUnsafeBytes { start in end.withUnsafeBytes { usage(key: start, end: $0) } }
    }

    package func writes(of revision: Int64, limit: Int) -> [SampledWrite]? {
        guard let found = tailEvents(after: revision - 1, through: revision, maxBytes: 1)?.first else { return nil }

        return found.slice(from: 0, maxEvents: limit).events.map { event in
            let key = event.withKey { Bytes(Array($0.prefix(KeyRow.keyBytesMax))) }
            let version = event.withRecord { try? KeyValueView(decoding: $0).version }
            return SampledWrite(
                key: key, recordBytes: event.recordCount, isCreation: version == 1, syncs: 1 / Double(found.count))
        }
    }
}

extension StoreReport {
    var dataBytes: Int { usedBytes - historyBytes }
}
