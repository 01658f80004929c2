import FoundationEssentials
import Glibc
package import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
package import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletTransport

/// The keys of a running kine. They arrive in key order and are stored in revision order, so they wait in a file.
package final class KineEndpoint: KineSource {
    private typealias KeyRange = (start: Data, end: Data)

    /// The position of a record in `file`.
    private struct RecordPosition {
        let revision: Int64
        let ttlSeconds: Int64
        let offset: Int
        let count: Int
    }

    /// An API server renews its leases every 10 seconds, so it cannot be silent for this long.
    private static let silence = Duration.seconds(12)
    /// A page may take a long time, because kine counts the remaining keys for each page.
    package static let pageTimeoutSeconds: Int64 = 120
    private static let pageBytes = 8 << 20
    package static let pageBytesMax = 24 << 20
    /// The number of keys in a page. Each page may repeat a key and the compaction marker.
    private static let pageKeys: ClosedRange<Int64> = 4...10_000
    /// The ranges that may cover all keys. Before 0.16.3 kine lists only below a prefix that ends with a slash. MySQL
    /// compares names only with ASCII, and SQLite's older schema treats the end "0" as a number. A PostgreSQL database
    /// that kine created before 0.13 sorts names by its locale, where letters count before punctuation does.
    private static let ranges: [KeyRange] = [
        ("/", "0"), ("/", "zzzzzz"), ("\u{1}", "\u{7f}"), ("\u{1}", "\u{10ffff}"),
    ].map { (Data($0.utf8), Data($1.utf8)) }

    package let file: any File
    package private(set) var revision: Int64 = 0
    private let endpoint: String
    private let progress: KineProgress
    private var positions: [RecordPosition] = []
    private var fileBytes = 0
    private var start = ContinuousClock.now

    package var keyCount: Int { positions.count }
    package var hasNewestWrite: Bool { positions.last?.revision == revision }

    /// - Parameter directory: The temporary file is created on the disk of this directory, because /tmp may be in
    ///   memory. The directory need not exist yet.
    package init(_ endpoint: String, beside directory: String, progress: KineProgress) throws {
        let files = SystemFileSystem()
        var ancestor = directory
        while try !files.exists(ancestor), ancestor != parentDirectory(of: ancestor) {
            ancestor = parentDirectory(of: ancestor)
        }

        let path = "\(ancestor)/kine-import.\(getpid())"
        file = try files.open(path, .createExclusive)
        try files.remove(path)
        self.endpoint = endpoint
        self.progress = progress
    }

    /// Makes sure that the endpoint is kine, and reads its revision.
    package func begin(_ client: EtcdClient) async throws {
        start = ContinuousClock.now
        revision = try await currentRevision(client)
    }

    /// Reads all keys. Throws if anything has written to kine since `begin`.
    ///
    /// - Parameter client: Must wait for `pageTimeoutSeconds`, and accept responses of up to `pageBytesMax`.
    package func download(_ client: EtcdClient) async throws {
        let (range, count) = try await widestRange(client)
        try await list(range, count: count, client)

        // Newer versions of kine respond with the compaction marker as the API server sees it.
        let marker = try await get(KineRecord.storedMarkerKey, client).kvs
        for pair in marker { try keep(pair) }

        progress.update("checking that nothing is writing")
        repeat {
            try await Task.pause(for: .milliseconds(500))
            try await checkRevisionUnchanged(client)
        } while ContinuousClock.now - start < Self.silence

        positions.sort { $0.revision < $1.revision }
    }

    package func forEachRecord(_ body: (KineRecord) throws -> Void) throws {
        for position in positions {
            let encoded = try file.read(count: position.count, at: position.offset)
            try body(KineRecord(revision: position.revision, ttlSeconds: position.ttlSeconds, encoded: encoded))
        }
    }

    // MARK: Revisions

    private func get(_ key: Bytes, _ client: EtcdClient) async throws -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.array)
        return try await client.range(request)
    }

    /// Reads the key that kine creates at its start. For a missing key, kine may respond with a cached revision.
    private func currentRevision(_ client: EtcdClient) async throws -> Int64 {
        let header = try await get("/registry/health", client).header
        guard header.clusterID == 0, header.memberID == 0, header.revision > 0 else {
            throw TransferError("\(endpoint) is not kine. For etcd and Martlet, use snapshot save and snapshot restore")
        }
        return header.revision
    }

    private func checkRevisionUnchanged(_ client: EtcdClient) async throws {
        let now = try await currentRevision(client)
        guard now != revision else { return }
        throw TransferError(
            "the revision of \(endpoint) is still changing, from \(revision) to \(now): stop every k3s server and "
                + "every other writer, and try again")
    }

    // MARK: Keys

    /// Returns the one of `ranges` that contains the most keys, and their number.
    private func widestRange(_ client: EtcdClient) async throws -> (KeyRange, count: Int64) {
        var widest = (Self.ranges[0], count: Int64(0))
        for range in Self.ranges {
            var request = Etcdserverpb_RangeRequest()
            request.key = range.start
            request.rangeEnd = range.end
            request.countOnly = true
            do throws(ClientError) {
                let count = try await client.range(request).count
                if count > widest.count { widest = (range, count) }
            } catch {
                // A database may reject only the last range, whose end is not ASCII.
                guard range.end == Self.ranges.last?.end, !error.isTemporary else { throw error }
            }
        }

        guard widest.count > 0 else {
            throw TransferError(
                "\(endpoint) lists no keys: its database sorts names in an unsupported order")
        }
        return widest
    }

    /// Each page starts at the last key of the page before. Versions of kine differ in whether they repeat that key,
    /// and databases in how they treat the zero byte that usually follows it. Old versions list in revision order.
    private func list(_ range: KeyRange, count: Int64, _ client: EtcdClient) async throws {
        var request = Etcdserverpb_RangeRequest()
        request.key = range.start
        request.rangeEnd = range.end
        request.revision = revision
        request.limit = 16
        var seen = Set<Int64>()

        while true {
            progress.update("reading", done: seen.count, total: Int(count), unit: "keys")
            try await checkRevisionUnchanged(client)

            let page: Etcdserverpb_RangeResponse
            do throws(ClientError) { page = try await client.range(request) } catch {
                guard error.code == .resourceExhausted, request.limit > Self.pageKeys.lowerBound else { throw error }
                request.limit = max(Self.pageKeys.lowerBound, request.limit / 8)
                continue
            }

            let before = (count: seen.count, bytes: fileBytes)
            for pair in page.kvs where seen.insert(pair.modRevision).inserted {
                let key = Bytes(Array(pair.key))
                if key != KineRecord.markerKey, key != KineRecord.storedMarkerKey { try keep(pair) }
            }

            guard page.more, seen.count > before.count, let last = page.kvs.last else { break }
            request.key = last.key

            // The next page aims at `pageBytes`, but grows at most fourfold.
            let fitting = request.limit * Int64(Self.pageBytes) / Int64(max(1, fileBytes - before.bytes))
            request.limit = max(Self.pageKeys.lowerBound, min(fitting, 4 * request.limit, Self.pageKeys.upperBound))
        }

        try await checkRevisionUnchanged(client)
        guard seen.count == count else {
            throw TransferError("\(endpoint) has listed \(seen.count) keys, but counts \(count)")
        }
    }

    private func keep(_ pair: Mvccpb_KeyValue) throws {
        let record = try KineRecord(
            key: Bytes(Array(pair.key)), value: pair.value.withUnsafeBytes { Bytes(copying: $0) },
            createRevision: pair.createRevision, revision: pair.modRevision, version: pair.version, lease: pair.lease)
        try record.encoded.withUnsafeBytes { try file.write($0, at: fileBytes) }

        let count = record.encoded.count
        positions.append(
            RecordPosition(revision: record.revision, ttlSeconds: record.ttlSeconds, offset: fileBytes, count: count))
        fileBytes += count
    }
}
