import MartletPrimitives

/// What a k3s server has outside of its datastore. Each member keeps its record in the store, so every backup has it.
///
/// Format: lines of words, each after the first in Base64. A reader skips lines that it does not know.
package struct ServerRecord: Equatable, Sendable {
    package struct File: Equatable, Sendable {
        package enum Role: String, Sendable {
            /// A shared setting names it, so all servers need the same.
            case policy
            /// `registries.yaml`, or a file that it names.
            case registry
            /// A setting of this machine alone names it.
            case machine
            /// Its path counts from k3s' directory `manifests`.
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

        /// Tells files apart. It is no protection.
        static func checksum(_ bytes: [UInt8]) -> String { bytes.withUnsafeBytes { CRC32C.checksum($0) }.hex(width: 8) }

        var isSkip: Bool { role == .manifest && path.hasSuffix(".skip") }

        package func path(on layout: HostLayout) -> String { role == .manifest ? layout.manifests + "/" + path : path }
    }

    /// The limit for all files together. The record must fit into one request, also inside an invitation.
    package static let filesBytesMax = 512 << 10

    /// The member's.
    package var name = ""
    package var nodeName = ""
    /// Such as `v1.36.1+k3s1`.
    package var release = ""
    /// The size and time of k3s' program. While they stay, `release` does.
    package var programStamp = ""
    package var tokens: [String] = []
    /// As k3s has combined them, without those that connect it to Martlet.
    package var settings: [String: [String]] = [:]
    package var files: [File] = []
    /// The paths of the files that are too large, or are programs.
    package var leftOut: [String] = []
    /// The directories that the path of a file leaves again by `..`. That path works only if they exist.
    package var passedDirectories: [String] = []
    /// The timers that k3s gets, also those that the commands have set.
    package var elections: Elections = Elections()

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
            case "left-out": leftOut.append(first)
            case "directory" where Self.isPlain(first, .policy): passedDirectories.append(first)
            case "setting": settings[first] = Array(texts.dropFirst())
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
            ("elections", elections.text),
        ]
        var lines: [String] = head.filter { !$0.1.isEmpty }.map { line($0.0, [$0.1]) }
        lines += tokens.map { line("token", [$0]) } + leftOut.map { line("left-out", [$0]) }
        lines += passedDirectories.map { line("directory", [$0]) }
        lines += settings.sorted { $0.key < $1.key }.map { line("setting", [$0.key] + $0.value) }
        lines += files.map { line("file", [$0.role.rawValue, $0.path, $0.checksum], $0.content) }
        return lines.joined()
    }

    package var shared: SharedSettings { SharedSettings(settings) }

    /// What a joining host needs to know before it changes anything. It has no secret.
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

    /// The record that a host of this name follows: its own, or else the one with the most files.
    package static func choose(from records: [ServerRecord], for name: String) -> ServerRecord? {
        records.first { $0.name == name } ?? records.max { $0.files.count < $1.files.count }
    }

    private static func isPlain(_ path: String, _ role: File.Role) -> Bool {
        path.hasPrefix("/") == (role != .manifest) && !path.split(separator: "/").contains("..")
    }
}
