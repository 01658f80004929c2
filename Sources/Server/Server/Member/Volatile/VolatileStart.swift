// Prepares the directory of a volatile store, so that the ordinary start can open it.
//
// If a store's revision goes back, a Kubernetes API server sees no more changes, and keeps serving lists from its stale
// cache. So an empty volatile store is restored from an image without keys, at a revision above all that were served,
// with everything before it compacted. Watches then fail, and their clients list again.
//
// Invariant: the revision at which an empty store starts is in the revision file before any client sees it. The durable
// store has a copy (`VolatileUse.key`), which reaches a new machine through backups. The file covers the opposite case,
// in which an older backup is restored on the same machine. Nothing depends on a clock.
//
// File format: the revision in 19 decimal digits, and a newline. It is overwritten in place, which needs no free space.

import Logging
import MartletDataTransfer
import MartletDiagnosis
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity

/// See the head of this file. Every step may be repeated after a crash.
enum VolatileStart {
    private static let digitCount = 19

    /// Does nothing unless the member is volatile. The caller holds the lock of the data directory.
    static func prepare(_ configuration: ServerConfiguration, logger: Logger) async throws {
        guard let url = configuration.volatile.durableURL else { return }

        let durable = try await DurableNeighbour.ask(url, logger: logger)
        guard durable.memberCount == 1 else {
            throw StartError(
                "the durable store at \(url) has \(durable.memberCount) members, but a volatile store is for one "
                    + "machine: several servers would each elect a leader. \(VolatileUse.turningOff)")
        }

        let path = configuration.volatile.revisionFile
        let claimed = durable.claim.flatMap { Int64($0) }
        var first = max(claimed ?? 0, try recordedRevision(at: path, claimed: claimed, logger: logger))

        if try !SystemFileSystem().exists(configuration.layout.store) {
            guard let next = VolatileRules.firstRevision(above: [first, durable.revision]) else {
                throw StartError("no revision is left above those of \(path) and \(url)")
            }

            first = next
            try record(first, at: path)
            try createEmptyStore(at: first, configuration)
            logger.info("created an empty volatile store", metadata: ["revision": .stringConvertible(first)])
        }

        await announceSocket(configuration, to: durable, logger: logger)

        guard claimed != first else { return }
        do throws(RPCStatus) { try await durable.put(VolatileUse.key, "\(first)") } catch {
            let problem = "cannot write \(VolatileUse.key) at \(url): \(error.message)"
            // An outdated copy must not prevent the start. If the durable store is full, the operator frees space
            // through the API server, which needs the volatile store.
            guard durable.claim != nil else { throw StartError(problem) }
            logger.warning("\(problem)")
        }
    }

    /// Saves this store's socket in the durable store, where `martletctl doctor` looks it up. The store works without
    /// that key, so a failure is only logged.
    private static func announceSocket(
        _ configuration: ServerConfiguration, to durable: DurableNeighbour, logger: Logger
    ) async {
        guard let socket = configuration.listenClientURLs.first?.description,
            socket != (durable.volatileSocket ?? VolatileUse.defaultSocket)
        else { return }

        do throws(RPCStatus) { try await durable.put(VolatileUse.socketKey, socket) } catch {
            logger.warning("cannot write \(VolatileUse.socketKey): \(error.message)")
        }
    }

    /// Returns the revision in the file. Returns 0 if the file is missing or empty, or if it is damaged and the durable
    /// store has a copy (`claimed`).
    private static func recordedRevision(at path: String, claimed: Int64?, logger: Logger) throws -> Int64 {
        let files = SystemFileSystem()
        guard try files.exists(path) else { return 0 }

        let contents = try files.open(path, .readOnly).read(count: 2 * digitCount, at: 0)
        // A crash can leave a new file empty. Nothing was served then.
        if contents.isEmpty { return 0 }

        let digits = String(decoding: contents.array, as: UTF8.self).trimmed
        if let revision = Int64(digits), revision > 0, digits.utf8.count == digitCount { return revision }

        // Damage does not make the file longer. A longer file belongs to something else, and must not be overwritten.
        guard claimed != nil, contents.count <= digitCount + 1 else {
            throw StartError(
                "\(path) contains no revision. If it is the volatile store's file, remove it, and restart every "
                    + "program that watches Leases")
        }
        logger.warning("the revision file is damaged: using the durable store's copy", metadata: ["path": "\(path)"])
        return 0
    }

    private static func record(_ revision: Int64, at path: String) throws {
        let files = SystemFileSystem()
        let digits = "\(revision)"
        let line = String(repeating: "0", count: digitCount - digits.count) + digits + "\n"

        let file = try files.open(path, .create)
        try Bytes(utf8: line).withUnsafeBytes { try file.write($0, at: 0) }
        try file.syncData()
        try file.close()
        try files.syncDirectory(parentDirectory(of: path))
    }

    private static func createEmptyStore(at revision: Int64, _ configuration: ServerConfiguration) throws {
        let files = SystemFileSystem()
        // Without a store, the directory holds at most what an interrupted start has left.
        files.removeTree(configuration.layout.member)

        let peerURLs = configuration.initialAdvertisePeerURLs.map(\.description)
        let member = ClusterMember(
            id: ClusterIdentity.memberID(peerURLs: peerURLs, token: "volatile", sha1: Digest.sha1),
            name: configuration.name, peerURLs: peerURLs)

        var plan = DataDirectoryRestore.Plan(
            dataDirectory: configuration.effectiveDataDirectory, members: [member], memberID: member.id,
            revisionBump: 0, marksCompacted: true, salt: .random(in: 0...UInt64.max))
        plan.log = configuration.logOptions
        let image = DataDirectoryRestore.Image(
            clusterID: 0, memberID: .none, appliedIndex: .zero, appliedTerm: .zero, currentRevision: revision,
            compactRevision: -1)

        _ = try DataDirectoryRestore.run(plan, image: image, fileSystem: files, sha1: Digest.sha1) { backend, adjust in
            var batch = PersistBatch()
            batch.meta = ImageRestart.firstEntries
            adjust(&batch.meta)
            try backend.commit(batch)
        }
    }
}
