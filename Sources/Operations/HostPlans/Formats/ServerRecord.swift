import MartletPrimitives

/// The saved server settings: the configuration and files that a k3s server has outside its datastore. Each member
/// keeps its record in the store, so every backup contains it.
///
/// Format: lines of words, each after the first in Base64. A reader skips lines that it does not know.
package struct ServerRecord: Equatable, Sendable {
    package struct File: Equatable, Sendable {
        package enum Role: String, Sendable {
            /// A file that a shared setting names, so all servers need the same content.
            case policy
            /// `registries.yaml`, or a file that it names.
            case registry
            /// A file that only a machine-specific setting names.
            case machine
            /// A manifest, whose path is relative to k3s' directory `manifests`.
            case manifest
        }

        package let role: Role
        package let path: String
        /// Nil in an outline.
        package private(set) var content: [UInt8]?
        package let checksum: String

        package init(_ role: Role, _ path: String, _ content: [UInt8]) {
            self.init(role, path, content, checksum: Self.checksum(content))
        }

        fileprivate init(_ role: Role, _ path: String, _ content: [UInt8]?, checksum: String) {
            self.role = role
            self.path = path
            self.content = content
            self.checksum = checksum
        }

        /// Returns a checksum that detects different contents. It does not protect against forgery.
        static func checksum(_ bytes: [UInt8]) -> String { bytes.withUnsafeBytes { CRC32C.checksum($0) }.hex(width: 8) }

        var isSkip: Bool { role == .manifest && path.hasSuffix(".skip") }

        package func path(on layout: HostLayout) -> String { role == .manifest ? layout.manifests + "/" + path : path }
    }

    /// The limit for all files together. The record must fit into one request, also inside an invitation.
    package static let filesBytesMax = 512 << 10

    /// The name of the server's member.
    package var name = ""
    package var nodeName = ""
    /// The release of k3s, such as `v1.36.1+k3s1`.
    package var release = ""
    /// The size and modification time of the k3s binary. While they are unchanged, `release` is still valid.
    package var programStamp = ""
    package var tokens: [String] = []
    /// The settings as k3s combines them, without those that connect it to Martlet.
    package var settings: [String: [String]] = [:]
    package var files: [File] = []
    /// The paths of the files that are not saved, because they are too large or are executables.
    package var leftOut: [String] = []
    /// The directories that precede a `..` in the path of a file. Such a path works only if they exist.
    package var passedDirectories: [String] = []
    /// The timers that k3s gets, also those that martletctl has set.
    package var elections: Elections = Elections()
    /// Nil unless the user has chosen where the Leases are kept.
    package var leases: LeaseStorage?
    /// The former values of the settings that the data depends on, by their keys in `SharedSettings`. Each stays until
    /// the setting has that value again, or the user accepts the change.
    package var oldValues: [String: String] = [:]
    /// The former versions of `keyFile`, the newest first. Secrets that were not rewritten still need them.
    package var earlierKeyFiles: [File] = []
    package var upgrade: K3sUpgrade?

    package init() {}

    package init(text: String) {
        var recorded: Elections?
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ", omittingEmptySubsequences: false)
            let fields = words.dropFirst().compactMap { Base64.standard.decode($0.utf8) }
            let texts = fields.map { String(decoding: $0, as: UTF8.self) }
            guard let first = texts.first, fields.count == words.count - 1 else { continue }

            switch words[0] {
            case "name": name = first
            case "node": nodeName = first
            case "release": release = first
            case "program": programStamp = first
            case "token": tokens.append(first)
            case "elections": recorded = Elections(text: first)
            case "leases": leases = LeaseStorage(rawValue: first)
            case "left-out": leftOut.append(first)
            case "directory" where Self.isPlain(first, .policy): passedDirectories.append(first)
            case "setting": settings[first] = Array(texts.dropFirst())
            case "upgrade": upgrade = K3sUpgrade(fields: texts)
            case "old-value" where texts.count >= 2: oldValues[first] = texts[1]
            case "earlier-keys" where texts.count >= 2 && Self.isPlain(first, .policy):
                earlierKeyFiles.append(File(.policy, first, fields[1]))
            case "file" where texts.count >= 3:
                guard let role = File.Role(rawValue: first), Self.isPlain(texts[1], role) else { continue }
                files.append(File(role, texts[1], fields.count > 3 ? fields[3] : nil, checksum: texts[2]))
            default: continue
            }
        }

        // A record of 0.6.0 has only the user's own timers.
        elections = recorded ?? Elections(nil) { [settings] in settings[$0] ?? [] }
    }

    package var text: String {
        func line(_ word: String, _ texts: [String], _ bytes: [UInt8]? = nil) -> String {
            let fields: [[UInt8]] = texts.map { Array($0.utf8) } + (bytes.map { [$0] } ?? [])
            return ([word] + fields.map { String(decoding: Base64.standard.encode($0), as: UTF8.self) })
                .joined(separator: " ") + "\n"
        }

        let head = [
            ("name", name), ("node", nodeName), ("release", release), ("program", programStamp),
            ("elections", elections.text), ("leases", leases?.rawValue ?? ""),
        ]
        var lines: [String] = head.filter { !$0.1.isEmpty }.map { line($0.0, [$0.1]) }
        lines += tokens.map { line("token", [$0]) } + leftOut.map { line("left-out", [$0]) }
        lines += passedDirectories.map { line("directory", [$0]) }
        lines += settings.sorted { $0.key < $1.key }.map { line("setting", [$0.key] + $0.value) }
        lines += files.map { line("file", [$0.role.rawValue, $0.path, $0.checksum], $0.content) }
        lines += oldValues.sorted { $0.key < $1.key }.map { line("old-value", [$0.key, $0.value]) }
        lines += earlierKeyFiles.map { line("earlier-keys", [$0.path], $0.content) }
        if let upgrade { lines.append(line("upgrade", upgrade.fields)) }
        return lines.joined()
    }

    package var shared: SharedSettings { SharedSettings(settings) }

    /// The part of the record that a joining host needs before it changes anything. It contains no secret.
    package var outline: ServerRecord {
        var outline = ServerRecord()
        outline.release = release
        outline.elections = elections
        outline.settings = shared.settings.filter { $0.key != SharedSettings.agentToken }
        outline.files = files.filter { $0.role == .policy || $0.role == .registry || $0.isSkip }.map {
            File($0.role, $0.path, nil, checksum: $0.checksum)
        }
        return outline
    }

    /// Returns the record for the member with this name: its own, or else the one with the most files.
    package static func choose(from records: [ServerRecord], for name: String) -> ServerRecord? {
        records.first { $0.name == name } ?? records.max { $0.files.count < $1.files.count }
    }

    /// Returns whether a path is safe to write: it has no `..`, and is relative only for a manifest.
    private static func isPlain(_ path: String, _ role: File.Role) -> Bool {
        path.starts(withByte: "/") == (role != .manifest) && !path.split(atByte: "/").contains("..")
    }
}
