package import MartletIOInterfaces
import MartletPrimitives

/// The address at which a member bootstrapped a cluster in an empty directory. Such a bootstrap may be a mistake, made
/// on a disk that was wiped or not mounted.
///
/// File: `founded` beside the log, with the member's peer URLs at the bootstrap, one on each line. A member without a
/// readable file has no origin, and is never displaced. That applies after a restore, a conversion or
/// `--force-new-cluster`, and to data of an earlier release.
package struct Origin: Sendable, Equatable {
    package static let fileName = "founded"

    let peerURLs: [String]

    package init(peerURLs: [String]) { self.peerURLs = peerURLs }

    // MARK: The file

    /// Returns no URLs if the file is missing or cannot be read.
    package static func peerURLs(in logDirectory: String, _ fileSystem: any FileSystem) -> [String] {
        let bytes: [UInt8] = (try? fileSystem.contents("\(logDirectory)/\(fileName)").array) ?? []
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    static func record(_ peerURLs: [String], in logDirectory: String, _ fileSystem: any FileSystem) throws {
        try forget(in: logDirectory, fileSystem)
        try fileSystem.createDirectory(logDirectory)
        try fileSystem.create("\(logDirectory)/\(fileName)", Bytes(Array(peerURLs.joined(separator: "\n").utf8)))
    }

    static func forget(in logDirectory: String, _ fileSystem: any FileSystem) throws(IOError) {
        guard try fileSystem.exists("\(logDirectory)/\(fileName)") else { return }
        try fileSystem.remove("\(logDirectory)/\(fileName)")
        try fileSystem.syncDirectory(logDirectory)
    }
}
