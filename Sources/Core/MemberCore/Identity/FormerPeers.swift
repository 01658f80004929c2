package import MartletIOInterfaces
import MartletPrimitives

/// The peer URLs of the members that a restore or `--force-new-cluster` has left behind. This member keeps dialling
/// them, because those members may still serve, or may have been restored or forced too.
///
/// File: `former-peers` beside the log, with one URL on each line, the newest first. The operator may remove it.
package enum FormerPeers {
    package static let fileName = "former-peers"
    private static let countMax = 16

    /// Returns no URLs if the file is missing or cannot be read.
    package static func urls(in logDirectory: String, _ fileSystem: any FileSystem) -> [String] {
        let bytes: [UInt8] = (try? fileSystem.contents("\(logDirectory)/\(fileName)").array) ?? []
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// Adds URLs durably. The directory must exist.
    package static func add(_ new: [String], in logDirectory: String, _ fileSystem: any FileSystem) throws {
        guard !new.isEmpty else { return }

        var seen: Set<String> = []
        let all: [String] = (new + urls(in: logDirectory, fileSystem)).filter { seen.insert($0).inserted }

        let lines: [String] = all.prefix(countMax).map { $0 + "\n" }
        try fileSystem.replace("\(logDirectory)/\(fileName)", with: Bytes(utf8: lines.joined()))
    }
}
