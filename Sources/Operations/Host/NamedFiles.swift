import Glibc
import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives

/// The files that k3s' settings name, and those that these files name in turn, such as the certificates of a registry.
struct NamedFiles {
    struct File {
        let role: ServerRecord.File.Role
        /// The path as k3s opens it. It is absolute, but may contain `..`.
        let given: String
        /// The path without `.` and `..`.
        let path: String
        /// The directories that precede a `..` in `given`.
        let passed: [String]
        /// The file's content; nil if the saved server settings cannot contain it.
        let content: [UInt8]?
    }

    /// The settings whose files are not saved. k3s writes most of them, and a token file is saved as the token.
    private static let outputs = [
        "log", "write-kubeconfig", "kubeconfig-output", "audit-log-path", "log-file", "token-file", "agent-token-file",
    ]
    /// Files in these directories are created anew on every machine, or change constantly. References to them in other
    /// files are not followed.
    private static let transient = ["/proc/", "/sys/", "/dev/", "/run/", "/var/run/", "/var/log/"]

    /// The files of shared settings come first, then those of registries, and then those of this machine.
    private(set) var files: [File] = []
    private let k3s: K3sFacts
    private let server: String
    private let root: String

    /// - Parameter root: A prefix for every path; empty except in tests.
    init(of host: HostFacts, root: String = "") {
        k3s = host.k3s
        server = host.layout.k3sServer
        self.root = root

        let named = Self.paths(in: k3s.recordedSettings, from: server)
        for (role, path) in named where role == .policy { add(role, path) }
        add(.registry, k3s.setting("private-registry")?.value ?? HostPath.k3sRegistries)
        for (role, path) in named where role == .machine { add(role, path) }
    }

    /// The paths, from k3s' directory `server`, that must stay when that directory is moved aside.
    var inServer: [String] {
        (files.map(\.given) + k3s.tokenFiles).flatMap { Self.usersPaths(of: $0, in: server, k3s: k3s, root: root) }
            .distinct
    }

    /// The entries of k3s' directories `db`, `cred` and `tls` on which a path depends, without k3s' own files.
    static func usersPaths(of path: String, in server: String, k3s: K3sFacts, root: String = "") -> [String] {
        entries(of: path, in: server, root: root).filter { !K3sServerFiles.isOwn($0, encrypts: k3s.encryptsSecrets) }
    }

    /// Returns the entries of `db`, `cred` and `tls` to which a path leads. A setting may reach a directory through
    /// other symlinks than k3s does, and the file may be a symlink itself.
    private static func entries(of path: String, in server: String, root: String) -> [String] {
        let parent = parentDirectory(of: root + path)
        let name = path.split(atByte: "/").last ?? ""
        let spellings = [
            root + normalized(path).path, "\(HostFiles.resolved(parent))/\(name)", HostFiles.resolved(root + path),
        ]

        return K3sServerFiles.ofCluster.flatMap { directory -> [String] in
            let full = "\(root)\(server)/\(directory)"
            return [full, HostFiles.resolved(full)].flatMap { base in
                spellings.filter { $0.hasPrefix(base + "/") }.map { directory + $0.dropFirst(base.count) }
            }
        }.distinct
    }

    /// Returns the content of a file for a record; nil if it is an executable, too large or unreadable.
    static func content(at path: String, sizeBytes: Int) -> [UInt8]? {
        guard sizeBytes <= ServerRecord.filesBytesMax, let content = try? HostFiles.bytes(path),
            !content.starts(with: "#!".utf8), !content.starts(with: "\u{7f}ELF".utf8)
        else { return nil }
        return content
    }

    /// Nil unless the path leads to a regular file.
    static func sizeBytes(at path: String) -> Int? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        return Int(status.st_size)
    }

    private mutating func add(_ role: ServerRecord.File.Role, _ given: String) {
        let (path, passed) = Self.normalized(given)
        guard !files.contains(where: { $0.path == path }), let size = Self.sizeBytes(at: root + given) else { return }

        // k3s restores its own files from its datastore, so they need not be saved.
        var entries = Self.entries(of: given, in: server, root: root)
        if path.hasPrefix(server + "/") { entries.append(String(path.dropFirst(server.count + 1))) }
        guard !entries.contains(where: { K3sServerFiles.isOwn($0, encrypts: k3s.encryptsSecrets) }) else { return }

        let content = Self.content(at: root + given, sizeBytes: size)
        files.append(File(role: role, given: given, path: path, passed: passed, content: content))

        let text = String(decoding: content ?? [], as: UTF8.self)
        for inner in Self.paths(in: text, from: parentDirectory(of: given))
        where !Self.transient.contains(where: inner.hasPrefix) {
            add(role, inner)
        }
    }

    /// Returns every word in the settings that may be a path. The components run in k3s' directory `server`.
    private static func paths(in settings: [String: [String]], from server: String)
        -> [(role: ServerRecord.File.Role, path: String)]
    {
        var found: [(role: ServerRecord.File.Role, path: String)] = []
        for (name, values) in settings.sorted(by: { $0.key < $1.key }) {
            let isArgument = name.hasSuffix("-arg")
            for value in values {
                let parts =
                    isArgument ? value.drop { $0 == "-" }.split(separator: "=", maxSplits: 1) : [name[...], value[...]]
                guard parts.count == 2, !outputs.contains(String(parts[0])) else { continue }

                // A value can contain several paths, as in `tls-sni-cert-key=a.crt,a.key:example.com`.
                let words = ([parts[1]] + parts[1].split { $0 == "," || $0 == ":" }).map { String($0) }.distinct
                let role: ServerRecord.File.Role = SharedSettings.isShared(value, of: name) ? .policy : .machine
                found += words.filter { isArgument || $0.hasPrefix("/") }.map { (role, absolute($0, from: server)) }
            }
        }
        return found
    }

    /// Returns everything in a YAML or JSON file that may be a path: each word that begins with a slash, and each
    /// line's value, which may contain spaces or be relative to the file.
    private static func paths(in text: String, from directory: String) -> [String] {
        let lines = text.split(whereSeparator: \.isNewline).map(\.trimmed).filter { !$0.hasPrefix("#") }
        return lines.flatMap { line -> [String] in
            let words = line.split { $0.isWhitespace || "\"',{}[]".contains($0) }.prefix { !$0.hasPrefix("#") }
            let value = Settings.words(line.drop { $0 != ":" }.dropFirst()).first.map {
                absolute(String($0.dropLast($0.hasSuffix(",") ? 1 : 0)), from: directory)
            }
            return words.filter { $0.hasPrefix("/") }.map { String($0) } + [value].compactMap { $0 }
        }
    }

    private static func absolute(_ path: String, from directory: String) -> String {
        path.hasPrefix("/") ? path : "\(directory)/\(path)"
    }

    private static func normalized(_ path: String) -> (path: String, passed: [String]) {
        var parts: [Substring] = []
        var passed: [String] = []
        for part in path.split(atByte: "/") where part != "." {
            if part != ".." {
                parts.append(part)
            } else if !parts.isEmpty {
                passed.append("/" + parts.joined(separator: "/"))
                parts.removeLast()
            }
        }
        return ("/" + parts.joined(separator: "/"), passed)
    }
}
