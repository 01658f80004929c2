import MartletEtcdFormats
package import MartletIOInterfaces
import MartletLMDBStore
package import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
import MartletSnapshots
import MartletSystemIO
import MartletTransportSecurity

/// A file that a member can be restored from: a snapshot in Martlet's format or in etcd's, or the store file of a
/// stopped Martlet or etcd member. A store has no SHA-256.
package struct SavedSnapshot {
    private enum Content {
        case martlet(any File)
        case etcd(EtcdStore)
        case foreign((any Backend, DataDirectoryRestore.Adjustment) throws -> Void)
        case store(StoreFile)
    }

    private static let chunkBytes = 1 << 20

    package var image: DataDirectoryRestore.Image
    /// Stands for the source in errors.
    private let name: String
    private let content: Content
    private let checksHash: Bool
    private let progress: TransferProgress

    package var hasEtcdFormat: Bool { if case .etcd = content { true } else { false } }
    /// False for a file that Martlet has written in etcd's format, which has no cluster version.
    package var isWrittenByEtcd: Bool {
        if case .etcd(let store) = content { store.clusterVersion != nil } else { false }
    }
    /// The reason why a member's store may lack the last writes; nil for a complete store, and for a snapshot.
    package var reasonForGap: String? { if case .store(let store) = content { store.reasonForGap } else { nil } }

    /// Describes the data of another store, which `fill` reads from `file`. See `DataDirectoryRestore.run`.
    package init(
        file: any File, image: DataDirectoryRestore.Image, progress: @escaping TransferProgress,
        fill: @escaping (any Backend, DataDirectoryRestore.Adjustment) throws -> Void
    ) {
        name = file.path
        self.image = image
        self.progress = progress
        content = .foreign(fill)
        checksHash = false
    }

    /// Describes an open store that nobody writes any more.
    ///
    /// - Parameters:
    ///   - name: Stands for the store in errors.
    ///   - memberID: The member that owns the store. A restore drops CORRUPT alarms that name another member.
    package init(
        _ source: any Backend, named name: String, clusterID: UInt64, memberID: MemberID,
        progress: @escaping TransferProgress
    ) throws {
        func makeWriter() throws -> SnapshotWriter {
            try SnapshotWriter(reader: try source.makeReader(), clusterID: clusterID, memberID: memberID)
        }

        image = Self.image(try makeWriter().header)
        content = .foreign { try Self.copy(try makeWriter(), into: $0, progress, adjusting: $1) }
        checksHash = false
        self.name = name
        self.progress = progress
    }

    /// - Parameters:
    ///   - checksHash: False to accept a missing or wrong SHA-256. The format's own checks always run.
    ///   - logDirectory: For a member's store, its `--wal-dir`.
    package init(
        path: String, checksHash: Bool, logDirectory: String = "", progress: @escaping TransferProgress = { _, _, _ in }
    ) throws {
        let file = try Self.open(path, operation: "open")
        name = file.path
        self.checksHash = checksHash
        self.progress = progress

        let head = try file.read(count: SnapshotFormat.headerBytes, at: 0)
        let isOwn = head.withUnsafeBytes(SnapshotFormat.isSnapshot)
        let isStore = try DataDirectory.isStore(file)
        guard try isOwn || isStore || EtcdStore.isStore(file) else { throw TransferError("\(path) is not a snapshot") }
        if checksHash, !TrailerCheck.hasTrailer(sizeBytes: try file.size()) {
            throw TransferError("snapshot missing hash but --skip-hash-check=false")
        }

        if isOwn {
            content = .martlet(file)
            image = try Self.naming(path) {
                let reader = SnapshotReader()
                reader.append(head)
                guard case .header(let header) = try reader.next() else {
                    throw SnapshotError.truncated(offset: UInt64(head.count))
                }
                return Self.image(header)
            }
        } else if isStore {
            let store = try StoreFile(path: file.path, logDirectory: logDirectory)
            content = .store(store)
            image = Self.image(try store.makeWriter().header)
            guard image.appliedIndex > .zero else { throw TransferError("\(path) holds no data") }
        } else {
            if checksHash { try forEachChunk(of: Self.chunks(file, "verifying", progress)) { _ in }.finish() }
            let store = try EtcdStore(file)
            content = .etcd(store)
            image = DataDirectoryRestore.Image(
                clusterID: 0, memberID: .none, appliedIndex: store.applied.index, appliedTerm: store.applied.term,
                currentRevision: store.currentRevision, compactRevision: store.compactRevision)
        }
    }

    /// Creates the data directory of a new member. Leaves no files behind if it fails.
    package func restore(_ plan: DataDirectoryRestore.Plan) throws -> DataDirectoryRestore.Result {
        // The source is open already, so it may be a file that only root can read.
        let directory = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory)
        return try (plan.owner ?? DirectoryOwner(of: directory)).act { try restore(plan, in: directory) }
    }

    private func restore(_ plan: DataDirectoryRestore.Plan, in directory: DataDirectory) throws
        -> DataDirectoryRestore.Result
    {
        let files = SystemFileSystem()
        progress("preparing", 0, nil)
        let layout = directory.layout
        var plan = plan
        if !directory.hasSeparateLog { plan.walDirectory = "" }

        // A store is never smaller than its compressed snapshot.
        var storeBytes = 0
        if case .martlet(let file) = content { storeBytes = try file.size() }
        let disk = TargetDisk(layout.snap)
        try disk.checkRoom(for: storeBytes)

        // After a failure, only the paths that do not exist yet are removed.
        let part = layout.restorePart
        let created = [directory.log, part + "-lock", part, layout.snap, layout.member, layout.directory].filter {
            do { return try files.kind(of: $0) == nil } catch { return false }
        }

        do {
            return try DataDirectoryRestore.run(plan, image: image, fileSystem: files, sha1: Digest.sha1, fill: copy)
        } catch {
            defer { for path in created { files.removeTree(path) } }
            let hasWritten = created.contains(part) && (try? files.exists(part)) == true
            throw hasWritten ? disk.explaining(error) : error
        }
    }

    /// Calls `body` with a temporary store that has the contents of the file.
    ///
    /// - Parameter parent: The directory for the store; nil for the system's directory for temporary files.
    package func withStore<R>(in parent: String?, _ body: (Store) throws -> R) throws -> R {
        let directory = try TemporaryDirectory("snapshot", in: parent)
        defer { directory.remove() }
        var options = LMDBOptions()
        options.isSyncOff = true
        let backend = try LMDBBackend.open(path: directory.path(SnapshotInstall.storeFileName), options: options)
        // The open file outlives its name, so no copy stays if the process is killed.
        directory.remove()

        try copy(into: backend) { _ in }
        return try body(try Store.open(backend: backend))
    }

    private func copy(into backend: any Backend, adjusting adjust: DataDirectoryRestore.Adjustment) throws {
        progress("copying", 0, nil)
        defer { progress("opening the store", 0, nil) }
        try Self.naming(name) {
            switch content {
            case .foreign(let fill): try fill(backend, adjust)
            case .etcd(let store):
                try store.copy(into: backend, progress: { progress("copying", $0, store.sizeBytes) }, adjusting: adjust)
            case .store(let source): try Self.copy(try source.makeWriter(), into: backend, progress, adjusting: adjust)
            case .martlet(let file):
                let restore = try SnapshotRestore(into: backend)
                let trailer = try forEachChunk(of: Self.chunks(file, "copying", progress)) {
                    try restore.append($0)
                }
                // The format's own checksums come first, because their errors say where the damage is.
                _ = try restore.finish(adjusting: adjust)
                if checksHash { try trailer.finish() }
            }
        }
    }

    private static func copy(
        _ writer: SnapshotWriter, into backend: any Backend, _ progress: TransferProgress,
        adjusting adjust: DataDirectoryRestore.Adjustment
    ) throws {
        let restore = try SnapshotRestore(into: backend)
        var doneBytes = 0
        while let chunk = try writer.nextChunk(compressing: false) {
            try restore.append(chunk)
            doneBytes += chunk.count
            progress("copying", doneBytes, writer.remainingBytes.map { doneBytes + Int($0) })
        }

        _ = try restore.finish(adjusting: adjust)
    }

    // MARK: Reading

    /// Opens a file, or the snapshot in a ZIP archive. The error has the same text as in etcd's tools.
    static func open(_ path: String, operation: String) throws -> any File {
        let file: any File
        do { file = try SystemFileSystem().open(StoreFile.locate(path), .readOnly) } catch {
            throw TransferError("\(operation) \(path): \(errorText(error.errno).lowercased())")
        }

        guard try ZippedSnapshot.isArchive(file) else { return file }
        return try ZippedSnapshot(file).unpack { start in
            try start.read(count: SnapshotFormat.headerBytes, at: 0).withUnsafeBytes(SnapshotFormat.isSnapshot)
                || EtcdStore.isStore(start)
        }
    }

    static func chunks(_ file: any File) -> (Int) throws -> Bytes { { try file.read(count: chunkBytes, at: $0) } }

    private static func chunks(
        _ file: any File, _ step: String, _ progress: @escaping TransferProgress
    ) throws -> (Int) throws -> Bytes {
        let sizeBytes = try file.size()
        return { offset in
            progress(step, offset, sizeBytes)
            return try chunks(file)(offset)
        }
    }

    /// Adds the path to errors of the stream.
    static func naming<R>(_ path: String, _ body: () throws -> R) throws -> R {
        do { return try body() } catch let error as SnapshotError { throw TransferError("\(path): \(error)") }
    }

    private static func image(_ header: SnapshotHeader) -> DataDirectoryRestore.Image {
        DataDirectoryRestore.Image(
            clusterID: header.clusterID, memberID: header.memberID, appliedIndex: header.appliedIndex,
            appliedTerm: header.appliedTerm, currentRevision: header.currentRevision,
            compactRevision: header.compactRevision)
    }
}
