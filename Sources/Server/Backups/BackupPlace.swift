// Backups: what the server, which makes backups, shares with martletctl, which restores them.
//
// - `BackupPlace`: a folder or a bucket. `BackupName` describes the files there, and `BackupChain` groups them.
// - `BackupUpload`, `BackupRetention`: write and verify a file; decide which files go.
// - `ChangePiece`: the format of committed entries. `AgeWriter`, `AgeReader`: encryption.
// - `BackupArchive`: chooses a moment and rebuilds its store.
//
// Owner thread: none. Every call blocks, and each object is used by one thread at a time.

import DataTransfer
import Glibc
import IOInterfaces
package import Primitives
import SystemIO

/// A place for backups.
package protocol BackupPlace {
    /// The names of the files, in any order.
    func names() throws -> [String]
    /// Stores the chunks that `next` returns. The name appears only when all of them are stored.
    func write(_ name: String, chunks next: () throws -> Bytes?) throws
    /// Returns fewer bytes at the end of the file.
    func read(_ name: String, range: Range<Int>) throws -> Bytes
    /// Succeeds also if the file does not exist.
    func remove(_ name: String) throws
}

extension BackupPlace {
    /// Returns a function that reads the next chunk of a file, and nil at its end.
    func chunks(of name: String, bytes count: Int = 4 << 20) -> () throws -> Bytes? {
        var (offset, isAtEnd) = (0, false)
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

/// The address of a place, and the settings of its S3 server.
package struct PlaceSettings: Sendable {
    /// A folder, or `s3://BUCKET/PREFIX`.
    package var address = ""
    /// Empty for Amazon's endpoint of the region.
    package var s3Endpoint = ""
    package var s3Region = "us-east-1"
    package var s3CAFile = ""
    /// Empty for the credentials of the environment.
    package var s3CredentialsFile = ""
    /// True if the bucket is a part of the host's name, and not of the path.
    package var s3UsesVirtualHost = false

    package init() {}

    package var isBucket: Bool { address.hasPrefix(S3Bucket.scheme) }
    package var isURL: Bool { address.drop { $0.isLetter || $0.isNumber }.hasPrefix("://") }

    /// Checks the settings, but does not contact the place: an outage there must not keep a member from starting.
    ///
    /// - Parameter createsFolder: True to create a missing folder whose parent exists.
    package func open(createsFolder: Bool, pause: @escaping BackupPause) throws -> any BackupPlace {
        if isBucket { return try S3Bucket(self, pause: pause) }
        guard !isURL else { throw TransferError("the place for backups must be a folder or s3://BUCKET/PREFIX") }
        return BackupFolder(path: address, isCreated: createsFolder)
    }

    /// The address of a service of Amazon in the region.
    func amazonURL(of service: String) -> String {
        "https://\(service).\(s3Region).amazonaws.com" + (s3Region.hasPrefix("cn-") ? ".cn" : "")
    }
}

/// Backups in a folder.
struct BackupFolder: BackupPlace {
    let path: String
    let isCreated: Bool
    private let files = SystemFileSystem()

    func names() throws -> [String] {
        if isCreated { try files.createDirectory(path) }
        return try files.list(path)
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        let file = try SnapshotFile(partOf: "\(path)/\(name)", checksHash: false)
        while let chunk = try next() { try chunk.withUnsafeBytes(file.append) }
        try file.finish()
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        let file = try files.open("\(path)/\(name)", .readOnly)
        let left = max(0, try file.size() - range.lowerBound)
        return left == 0 ? Bytes() : try file.read(count: min(left, range.count), at: range.lowerBound)
    }

    func remove(_ name: String) throws {
        do throws(IOError) { try files.remove("\(path)/\(name)") } catch { if error.errno != ENOENT { throw error } }
    }
}
