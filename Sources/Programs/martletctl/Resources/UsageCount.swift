import FoundationEssentials
import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport

/// Builds a `UsageTable` through etcd's API, for a server without a console. It reads all keys without their values,
/// and estimates sizes from a sample of each resource unless `--exact` is given. Writes are counted by a watch.
struct UsageCount {
    struct Row {
        var keys = 0
        /// The sum of the versions of the live keys.
        var versions: Int64 = 0
        var keyBytes = 0
        var sampled = 0
        var sampledBytes = 0
        /// The first keys, whose values are read for the estimate.
        var samples: [Data] = []
        /// The number of puts and deletes during the measuring interval.
        var writes = 0

        /// The size of the keys and values in bytes. The values' size is extrapolated from the values that were read.
        var bytes: Int { keyBytes + (sampled > 0 ? sampledBytes * keys / sampled : 0) }
        var isEstimate: Bool { sampled < keys }

        fileprivate mutating func count(_ record: Mvccpb_KeyValue, hasValue: Bool) {
            keys += 1
            versions += record.version
            keyBytes += record.key.count
            if hasValue {
                sampled += 1
                sampledBytes += record.value.count
            } else if samples.count < UsageCount.samplesMax {
                samples.append(record.key)
            }
        }
    }

    /// Number of keys in one response.
    private static let pageLimit: Int64 = 5000
    /// Number of values that are read for an estimate.
    private static let samplesMax = 64

    private var rows: [String: Row] = [:]
    private var revision: Int64 = 0

    static func read(_ client: EtcdClient, root: String, isExact: Bool, seconds: Double) async throws -> UsageTable {
        var count = UsageCount()
        try await count.readKeys(client, root, withValues: isExact)
        if !isExact { try await count.readSamples(client) }
        if seconds > 0 { try await count.countWrites(client, root, for: .seconds(seconds)) }

        var table = UsageTable()
        table.report.revision = Int(count.revision)
        table.report.recentSeconds = seconds
        table.report.historyAfter = Int(count.revision)
        table.report.isHistoryComplete = false

        for (prefix, counted) in count.rows.sorted(by: { $0.key < $1.key }) {
            var row = UsageRow()
            row.prefix = prefix
            row.keys = counted.keys
            row.bytes = counted.bytes
            row.writes = Int(counted.versions)
            row.recentWrites = counted.writes
            table.report.rows.append(row)
            if counted.isEstimate { table.estimated.insert(prefix) }
        }
        return table
    }

    private static func prefix(of key: Data, root: String) -> String {
        let prefix = KeyGrouping.resources(root: Bytes(utf8: root)).prefix(of: Bytes([UInt8](key)))
        return prefix.map(KeyText.encode) ?? KeyGrouping.noPrefix
    }

    private mutating func readKeys(_ client: EtcdClient, _ root: String, withValues: Bool) async throws {
        var request = Etcdserverpb_RangeRequest()
        // This range covers all keys.
        request.key = Data([0])
        request.rangeEnd = Data([0])
        request.limit = Self.pageLimit
        request.keysOnly = !withValues

        while true {
            let page = try await client.range(request)
            // All pages are read at the revision of the first.
            if request.revision == 0 {
                revision = page.header.revision
                request.revision = revision
            }

            for record in page.kvs {
                rows[Self.prefix(of: record.key, root: root), default: Row()].count(record, hasValue: withValues)
            }
            guard page.more, let last = page.kvs.last else { return }
            request.key = last.key + [0]
        }
    }

    /// Reads the first values of each resource to estimate sizes. One range request reads several values; it may
    /// include keys of other resources.
    private mutating func readSamples(_ client: EtcdClient) async throws {
        for (prefix, row) in rows.sorted(by: { $0.key < $1.key }) {
            guard let first = row.samples.first, let last = row.samples.last else { continue }
            let wanted = Set(row.samples)

            var request = Etcdserverpb_RangeRequest()
            request.key = first
            request.rangeEnd = last + [0]
            request.limit = Int64(Self.samplesMax)
            request.revision = revision

            let values = try await client.range(request).kvs.filter { wanted.contains($0.key) }
            rows[prefix]?.sampled = values.count
            rows[prefix]?.sampledBytes = values.reduce(0) { $0 + $1.value.count }
        }
    }

    private mutating func countWrites(_ client: EtcdClient, _ root: String, for span: Duration) async throws {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = Data([0])
        request.rangeEnd = Data([0])
        let stream = try await client.watch(request)

        let end = Task {
            try? await Task.pause(for: span)
            stream.cancel()
        }
        defer { end.cancel() }

        do {
            for try await response in stream {
                for event in response.events {
                    rows[Self.prefix(of: event.kv.key, root: root), default: Row()].writes += 1
                }
            }
        } catch let error as ClientError where error.code == .cancelled {
            // The task above cancels the watch at the end of the interval.
        }
    }
}
