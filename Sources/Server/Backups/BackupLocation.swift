// Backups: what the server, which makes backups, shares with martletctl, which restores them.
//
// - `BackupLocation`: a directory or a bucket. `BackupUpload` writes and verifies a file there.
// - `IncrementalFile`: the format of committed entries. `AgeWriter`, `AgeReader`: encryption.
// - `BackupChoice`, `BackupArchive`: choose the files for a moment, and rebuild its store.
//
// The names of the files and the server's decisions are in BackupCore, which this module re-exports.
//
// Owner thread: none. Every call blocks, and each object is used by one thread at a time.
// Invariants: a file gets its name only when it is complete, and a restore never skips a missing or damaged entry.

import Glibc
@_exported public import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
package import MartletPrimitives
import MartletSystemIO

/// A directory or bucket for backups.
package protocol BackupLocation {
    /// The names of the files, in any order.
    func names() throws -> [String]
    /// The files whose names begin with `prefix` and sort after `start`. A bucket needs fewer requests for these.
    func entries(withPrefix prefix: String, after start: String) throws -> [LocationEntry]
    /// The entries of the named files that exist. The cost does not depend on the number of other files.
    func entries(named names: [String]) throws -> [LocationEntry]
    /// Stores the chunks that `next` returns. The name appears only when all of them are stored.
    func write(_ name: String, chunks next: () throws -> Bytes?) throws
    /// Reads a range of a file. Returns fewer bytes at the end of the file.
    func read(_ name: String, range: Range<Int>) throws -> Bytes
    /// Reads the first bytes of several files at once. It may leave out any file, and does so after an error.
    func readStarts(of names: [String], bytes count: Int) -> [String: Bytes]
    /// Removes a file. Succeeds even if the file does not exist.
    func remove(_ name: String) throws
    /// The free space; nil if the location does not tell it.
    func room() throws -> LocationRoom?
}

/// A file of any kind at a backup location.
package struct LocationEntry: Sendable {
    let text: String
    /// Nil if the location does not report sizes.
    let sizeBytes: Int?
}

/// A backup location has no room for a file.
package struct LocationFull: Error, CustomStringConvertible {
    package let description: String
}

extension BackupLocation {
    package func files(in scope: ListingScope) throws -> [BackupFile] {
        let found: [LocationEntry]
        switch scope {
        case .all: found = try entries(withPrefix: "", after: "")
        case .chain(let chain, let first):
            found = try entries(withPrefix: chain.prefix, after: chain.prefix(from: first))
        case .files(let names): found = try entries(named: names.map(\.text))
        }
        return found.compactMap { BackupFile($0.text, sizeBytes: $0.sizeBytes) }
    }

    package func readStarts(of names: [String], bytes count: Int) -> [String: Bytes] { [:] }

    package func room() throws -> LocationRoom? { nil }

    /// Returns a function that reads the next chunk of a file, and nil at its end.
    func chunks(of name: String, from start: Int = 0, bytes count: Int = 4 << 20) -> () throws -> Bytes? {
        var offset = start
        var isAtEnd = false
        return {
            if isAtEnd { return nil }
            let chunk = try self.read(name, range: offset..<offset + count)
            offset += chunk.count
            isAtEnd = chunk.count < count
            return chunk
        }
    }
}

/// Waits for at most that time, and returns true if the work is cancelled.
package typealias BackupPause = (_ milliseconds: Int) -> Bool

/// The address of a backup location, and the settings of its S3 server.
package struct LocationSettings: Sendable {
    /// A directory, or `s3://BUCKET/PREFIX`.
    package var address = ""
    /// Empty for Amazon's endpoint of the region.
    package var s3Endpoint = ""
    package var s3Region = "us-east-1"
    package var s3CAFile = ""
    /// Empty for the credentials of the environment.
    package var s3CredentialsFile = ""
    /// True if the bucket is a part of the host's name, and not of the path.
    package var s3UsesVirtualHost = false
    /// The directories of the store and of its log. Backups on the same disk leave room for them.
    package var sparedDirectories: [String] = []
    /// The kubelet evicts its pods when less than this percentage of its disk is free; nil for k3s' limits.
    package var freePercent: Int?

    package init() {}

    package var isBucket: Bool { address.hasPrefix(S3Bucket.scheme) }
    package var isURL: Bool { address.drop { $0.isLetter || $0.isNumber }.hasPrefix("://") }

    /// A warning for each environment variable of Amazon's tools that differs from the setting in use, and is ignored.
    package var warnings: [String] {
        guard isBucket else { return [] }

        let endpoint = s3Endpoint.isEmpty ? amazonURL(of: "s3") : s3Endpoint
        let settings = [
            ("AWS_REGION", "region", s3Region), ("AWS_DEFAULT_REGION", "region", s3Region),
            ("AWS_ENDPOINT_URL", "endpoint", endpoint), ("AWS_ENDPOINT_URL_S3", "endpoint", endpoint),
        ]

        return settings.compactMap { variable, flag, used in
            guard let value = S3Credentials.variable(variable),
                value.split(atByte: "/") != used.split(atByte: "/")
            else { return nil }
            return
                "\(variable) is set, but has no effect: use --backup-s3-\(flag) or ETCD_BACKUP_S3_\(flag.uppercased())"
        }
    }

    /// Checks the settings, but does not contact the location: an outage there must not keep a member from starting.
    ///
    /// - Parameter createsDirectory: True to create a missing directory whose parent exists.
    package func open(createsDirectory: Bool, pause: @escaping BackupPause) throws -> any BackupLocation {
        if isBucket { return try S3Bucket(self, pause: pause) }
        guard !isURL else { throw TransferError("the backup location must be a directory or s3://BUCKET/PREFIX") }
        return BackupDirectory(
            path: address, isCreated: createsDirectory, sparedDirectories: sparedDirectories, freePercent: freePercent)
    }

    /// The address of a service of Amazon in the region.
    func amazonURL(of service: String) -> String {
        "https://\(service).\(s3Region).amazonaws.com" + (s3Region.hasPrefix("cn-") ? ".cn" : "")
    }
}

/// Backups in a directory.
struct BackupDirectory: BackupLocation {
    /// The store's own disk keeps a quarter of its size free, or this much if that is less.
    private static let reserveBytesMax = 512 << 20
    /// With less free space than this, a directory counts as full, whatever the error says.
    private static let roomBytesMin = 64 << 10
    /// The kubelet watches the disks of its own directory and of the images. The store may be on another one.
    private static let kubeletDirectories = ["/var/lib/kubelet", "/var/lib/rancher/k3s"]
    /// A network share reports the size of its transfers as its block size.
    private static let blockBytesMax = 4096

    let path: String
    let isCreated: Bool
    let sparedDirectories: [String]
    var freePercent: Int? = 0
    private let files = SystemFileSystem()

    func names() throws -> [String] {
        if isCreated { try explaining { try files.createDirectory(path) } }
        return try asOwnerIfRefused(of: path) { () throws(IOError) in try files.list(path) }
    }

    func entries(withPrefix prefix: String, after start: String) throws -> [LocationEntry] {
        try names().filter { $0.utf8.starts(with: prefix.utf8) && $0 > start }.map {
            LocationEntry(text: $0, sizeBytes: try? size(of: $0))
        }
    }

    func entries(named names: [String]) throws -> [LocationEntry] {
        try names.compactMap { name in
            do throws(IOError) { return LocationEntry(text: name, sizeBytes: try size(of: name)) } catch {
                guard error.errno == ENOENT else { throw error }
                return nil
            }
        }
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        let file = try explaining { try SnapshotFile(partOf: "\(path)/\(name)", checksHash: false) }

        var directoryStatus = stat()
        if stat(path, &directoryStatus) == 0,
            let mode = SharedDirectory.mode(of: name, inDirectoryWith: directoryStatus.st_mode)
        {
            chmod("\(path)/\(name)\(SnapshotFile.partSuffix)", mode)
        }

        while let chunk = try next() {
            try checkRoom(for: chunk.count)
            try explaining { try chunk.withUnsafeBytes(file.append) }
        }
        try explaining(file.finish)
    }

    /// Throws if writing that many bytes would use the space that is reserved for the store.
    func checkRoom(for count: Int) throws {
        guard let room = try room(), room.reserveBytes > 0, room.freeBytes < room.reserveBytes + count else { return }
        throw LocationFull(
            description: "\(path) is on the store's disk, whose last \(room.reserveBytes >> 20) MiB stay free")
    }

    func room() throws -> LocationRoom? {
        // Some FUSE file systems report no size, or an endless one.
        var disk = statvfs()
        guard statvfs(path, &disk) == 0 else { return nil }
        let unitBytes = Int(clamping: disk.f_frsize)
        let unitCount = Int(clamping: disk.f_blocks)
        guard unitBytes > 0, unitCount > 0, unitCount < Int.max / 4 / unitBytes else { return nil }

        let diskBytes = unitCount * unitBytes
        var room = LocationRoom(
            freeBytes: min(unitCount, Int(clamping: disk.f_bavail)) * unitBytes, diskBytes: diskBytes)
        room.blockBytes = min(unitBytes, Self.blockBytesMax)

        let isOnStoreDisk = sharesDisk(withAnyOf: sparedDirectories)
        if isOnStoreDisk { room.reserveBytes = min(Self.reserveBytesMax, diskBytes / 4) }
        if isOnStoreDisk || sharesDisk(withAnyOf: Self.kubeletDirectories) {
            room.sparePods(percent: freePercent)
        }
        return room
    }

    private func sharesDisk(withAnyOf directories: [String]) -> Bool {
        func device(_ path: String) -> dev_t? {
            var status = stat()
            guard stat(path, &status) == 0 else { return nil }
            return status.st_dev
        }

        guard let own = device(path) else { return false }
        return directories.contains { device($0) == own }
    }

    /// Tells a full disk from other errors, and adds the remedy for a directory that may not be written.
    func explaining<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch {
            let cause = error as? IOError
            let isReadOnly = cause?.errno == EROFS || (access(path, W_OK) != 0 && errno == EROFS)
            if isReadOnly {
                throw TransferError(
                    "\(error). Under systemd, create the directory for the user martlet, add "
                        + "ReadWritePaths=\(unitWord(path)) to [Service] with `systemctl edit martlet`, and "
                        + "restart the member")
            }

            let isFull = cause?.isNoSpace == true || ((try? files.freeBytes(path)) ?? .max) < Self.roomBytesMin
            guard isFull else { throw error }
            throw LocationFull(description: "\(error)")
        }
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        try asOwnerIfRefused(of: "\(path)/\(name)") { () throws(IOError) in
            let file = try files.open("\(path)/\(name)", .readOnly)
            let left = max(0, try file.size() - range.lowerBound)
            return left == 0 ? Bytes() : try file.read(count: min(left, range.count), at: range.lowerBound)
        }
    }

    func remove(_ name: String) throws {
        do throws(IOError) {
            try asOwnerIfRefused(of: path) { () throws(IOError) in try files.remove("\(path)/\(name)") }
        } catch { if error.errno != ENOENT { throw error } }
    }

    private func size(of name: String) throws(IOError) -> Int {
        try asOwnerIfRefused(of: path) { () throws(IOError) in try files.size("\(path)/\(name)") }
    }

    /// Runs `body`, and runs it again as the item's owner if root is denied access. By default, an NFS server treats
    /// root as nobody.
    private func asOwnerIfRefused<Result>(of item: String, _ body: () throws(IOError) -> Result) throws(IOError)
        -> Result
    {
        do { return try body() } catch {
            guard error.errno == EACCES, let owner = SharedDirectory.owner(of: item) else { throw error }
            return try owner.act(body)
        }
    }
}
