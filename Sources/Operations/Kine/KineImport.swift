// Kine: moves data between Martlet and kine, the default store of k3s. `KineImport` creates a member from a `KineFile`
// or a `KineEndpoint`, and `KineExport` goes the other way. `KineBlock` keeps k3s from starting on an old database.
// `KineHistory` gives the old versions in a file to the commands that read history.
//
// Owner thread: none. Each object is used by one caller at a time.
// Invariants: an import never changes kine's data, and fails if that data changes while it is read.
//
// kine keeps one row for each revision. The newest row of a name is the key's current value, unless it is marked as
// deleted. The rows with which kine fills gaps between revisions are marked so, too. Only current values are copied,
// and the member starts with its history compacted. Source: pkg/logstructured and pkg/server of kine 0.1 to 0.16.

package import MartletDataTransfer
package import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity
import MartletWire

/// The current value of a key, as Martlet stores it.
package struct KineRecord {
    /// The API server's name for its compaction marker. kine has a row of its own under this name.
    static let markerKey: Bytes = "compact_rev_key"
    /// The name under which kine keeps the API server's marker.
    static let storedMarkerKey: Bytes = "compact_rev_key_apiserver"

    var revision: Int64
    /// 0 for a key that does not expire.
    var ttlSeconds: Int64
    /// The `mvccpb.KeyValue`.
    var encoded: Bytes

    /// The key, and an upper bound for the size of an API server's request that writes this value again. Such a
    /// transaction names the key three times.
    func update() throws -> (key: String, requestBytes: Int) {
        try encoded.withUnsafeBytes { bytes in
            let pair = try KeyValueView(decoding: bytes)
            return (String(decoding: pair.key, as: UTF8.self), pair.value.count + 3 * pair.key.count + 256)
        }
    }
}

extension KineRecord {
    /// Converts a row. A key's lease in kine is its time to live, and remains the lease's ID here.
    ///
    /// - Parameter version: 0 if kine does not know it, as is usual. A new key then gets version 1, and a changed key
    ///   2.
    init(key: Bytes, value: Bytes, createRevision: Int64, revision: Int64, version: Int64 = 0, lease: Int64) throws {
        guard !key.isEmpty, revision > 0, createRevision <= revision else {
            throw TransferError("kine's data is damaged: revision \(revision) is not a valid record")
        }

        let createRevision = createRevision > 0 ? createRevision : revision
        var key = key
        var value = value
        var version = version
        if key == Self.storedMarkerKey {
            // The value is VERSION|REVISION, or in older files only the version.
            let parts = value.array.split(separator: UInt8(ascii: "|"), maxSplits: 1, omittingEmptySubsequences: false)
            key = Self.markerKey
            version = Int64(String(decoding: parts[0], as: UTF8.self)) ?? 0
            value = parts.count > 1 ? Bytes(Array(parts[1])) : "0"
        }

        if version <= 0 { version = createRevision == revision ? 1 : 2 }
        let ttlSeconds = min(max(lease, 0), LessorConfiguration().ttlSecondsMax)
        let encoded = KeyValueCodec.encode(
            key: key, createRevision: createRevision, modRevision: revision, version: version, value: value,
            lease: ttlSeconds)
        self.init(revision: revision, ttlSeconds: ttlSeconds, encoded: encoded)
    }
}

/// The data of a kine that does not change.
package protocol KineSource {
    /// The file that the records are read from.
    var file: any File { get }
    /// kine's current revision.
    var revision: Int64 { get }
    /// The number of records.
    var keyCount: Int { get }
    /// True if the write of `revision` is one of the records.
    var hasNewestWrite: Bool { get }
    /// Passes the records to `body` in revision order.
    func forEachRecord(_ body: (KineRecord) throws -> Void) throws
}

/// An import of kine's data into a new data directory. The head of this file explains which rows are copied.
package final class KineImport {
    /// The size of the records in one commit.
    private static let commitBytes = 8 << 20
    /// The default of the server's `--max-request-bytes`. kine takes 2 MiB.
    private static let requestBytesDefault = 1_572_864
    /// The value of that flag in the package's service.
    private static let requestBytesPackaged = 2_228_224
    private static let namedKeysMax = 10

    private let source: any KineSource
    /// The keys that a server with the default limit could not write again.
    private var largeKeys: [(key: String, requestBytes: Int)] = []
    package private(set) var keyCount = 0
    package private(set) var expiringKeyCount = 0

    package init(_ source: any KineSource) { self.source = source }

    /// Describes the new member. The parameters have the meaning of the server's flags.
    ///
    /// - Parameter initialCluster: Empty for this member alone.
    package static func plan(
        dataDirectory: String, name: String, peerURLs: String, initialCluster: String = "",
        token: String = "etcd-cluster"
    ) throws -> DataDirectoryRestore.Plan {
        let advertised = try ServerURL.list(peerURLs)
        let alone = advertised.map { "\(name)=\($0)" }.joined(separator: ",")
        let cluster = try InitialCluster(parsing: initialCluster.isEmpty ? alone : initialCluster)
        try cluster.validate(own: name, advertised: advertised)

        func member(_ name: String, _ urls: [ServerURL]) -> ClusterMember {
            let urls = urls.map(\.description).sorted()
            let id = ClusterIdentity.memberID(peerURLs: urls, token: token, sha1: Digest.sha1)
            return ClusterMember(id: id, name: name, peerURLs: urls)
        }
        return DataDirectoryRestore.Plan(
            dataDirectory: dataDirectory, members: cluster.members.map(member),
            memberID: member(name, cluster.urls(of: name) ?? []).id, revisionBump: 0, marksCompacted: true,
            salt: .random(in: 0...UInt64.max))
    }

    /// Names the objects that need more than the server's default limit; nil if there is none.
    package var warningOfLargeObjects: String? {
        guard let largest = largeKeys.map(\.requestBytes).max() else { return nil }

        let others = largeKeys.count - Self.namedKeysMax
        let names = largeKeys.prefix(Self.namedKeysMax).map(\.key).joined(separator: ", ")
        let fitsPackage = largest <= Self.requestBytesPackaged
        return "Warning: these objects are too large to be written again with the server's default limit: \(names)"
            + (others > 0 ? " and \(others) more" : "")
            + ". Start martlet with --max-request-bytes \(max(largest, Self.requestBytesPackaged))"
            + (fitsPackage ? ", as the package's service does." : ".")
    }

    /// Creates the data directory. Leaves no files behind if it fails.
    package func run(_ plan: DataDirectoryRestore.Plan, progress: KineProgress) throws -> DataDirectoryRestore.Result {
        var plan = plan
        plan.marksCompacted = true
        // The records get their checksums here, so reading them again would find nothing.
        plan.rereadsRecords = false
        // A watch may begin at the compacted revision. It must not silently miss a deletion that happened there.
        plan.revisionBump = source.hasNewestWrite ? 0 : 1

        let image = DataDirectoryRestore.Image(
            clusterID: 0, memberID: .none, appliedIndex: .zero, appliedTerm: .zero, currentRevision: source.revision,
            compactRevision: -1)
        let snapshot = SavedSnapshot(file: source.file, image: image, progress: progress.transfer) { backend, adjust in
            try self.copy(into: backend, progress, adjusting: adjust)
        }
        return try snapshot.restore(plan)
    }

    /// Summarises the result of `run` for the operator.
    package func account(of plan: DataDirectoryRestore.Plan, _ result: DataDirectoryRestore.Result) -> String {
        "\(plan.dataDirectory) has kine's \(keyCount) keys, \(expiringKeyCount) of them with a time to live, at "
            + "revision \(result.currentRevision)."
    }

    private func copy(
        into backend: any Backend, _ progress: KineProgress, adjusting adjust: DataDirectoryRestore.Adjustment
    ) throws {
        var batch = PersistBatch()
        var ttls = Set<Int64>()
        try source.forEachRecord { record in
            keyCount += 1
            let update = try record.update()
            if update.requestBytes > Self.requestBytesDefault { largeKeys.append(update) }
            if record.ttlSeconds > 0 {
                expiringKeyCount += 1
                ttls.insert(record.ttlSeconds)
            }

            batch.imageRecords.append(
                ImageRecord(
                    revision: Revision(main: record.revision), isTombstone: false, frame: record.encoded, start: 0,
                    count: record.encoded.count))
            batch.recordBytes += record.encoded.count

            guard batch.recordBytes >= Self.commitBytes else { return }
            try backend.commit(batch)
            progress.update("copying", done: keyCount, total: source.keyCount, unit: "keys")
            batch = PersistBatch()
        }

        // Every key has its whole time to live again, as after a restart of kine.
        batch.meta = ImageRestart.firstEntries
        for ttl in ttls.sorted() {
            let lease = LeaseRecord(id: LeaseID(ttl), ttlSeconds: ttl)
            batch.meta.append(MetaChange(key: MetaKeys.lease(lease.id), value: lease.encoded()))
        }
        adjust(&batch.meta)
        try backend.commit(batch)
    }
}
