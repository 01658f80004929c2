import Glibc
package import HostPlans
import Primitives

/// Makes the record of this host's k3s server.
package enum ServerLook {
    /// k3s writes these files, or they are no part of a server.
    private static let outputs = [
        "log", "write-kubeconfig", "kubeconfig-output", "audit-log-path", "log-file", "resolv-conf", "token-file",
    ]
    /// The endings of the files that another file may name.
    private static let endings = [".yaml", ".yml", ".json", ".conf", ".kubeconfig", ".crt", ".cert", ".key", ".pem"]
    /// k3s writes these at each start.
    private static let packagedManifests = [
        "ccm.yaml", "coredns.yaml", "local-storage.yaml", "metrics-server", "rolebindings.yaml", "runtimes.yaml",
        "traefik.yaml", "gateway-api-crd.yaml",
    ]

    /// - Parameters:
    ///   - earlier: The record in the store, which spares a start of k3s' program.
    ///   - root: stands before every path; empty except in tests.
    package static func record(of host: HostFindings, after earlier: ServerRecord?, root: String = "") throws
        -> ServerRecord
    {
        var record = ServerRecord()
        record.name = host.memberName
        record.nodeName = host.nodeName
        record.tokens = [host.k3s.token, host.k3s.handMadeSecret].compactMap { $0 }.distinct
        record.settings = host.k3s.recordedSettings
        var about = stat()
        if let program = host.k3s.program, stat(root + program, &about) == 0 {
            record.programStamp = "\(about.st_size) \(about.st_mtim.tv_sec)"
            let known = earlier.flatMap {
                $0.programStamp == record.programStamp && !$0.release.isEmpty ? $0.release : nil
            }
            record.release = try known ?? K3sLook.release(of: root + program)
        }
        var collector = Collector(record: record, layout: host.layout, root: root)
        let named = namedFiles(in: record.settings)
        // The files that matter most come first, because the room may end.
        for (role, path) in named where role == .policy { try collector.add(role, path) }
        try collector.add(.registry, host.k3s.setting("private-registry")?.value ?? HostPath.k3sRegistries)
        let manifests = host.k3s.manifests
        for path in manifests where path.hasSuffix(".skip") { try collector.add(.manifest, path) }
        for (role, path) in named where role == .machine { try collector.add(role, path) }
        for path in manifests { try collector.add(.manifest, path) }
        return collector.record
    }

    /// The user's own files in a folder of manifests, by their paths from there.
    static func manifests(in folder: String, below prefix: String = "") -> [String] {
        HostFiles.names(in: folder + "/" + prefix).flatMap { name -> [String] in
            var about = stat()
            let path = prefix + name
            guard !packagedManifests.contains(path), !name.hasPrefix("."), stat("\(folder)/\(path)", &about) == 0 else {
                return []
            }
            guard about.st_mode & S_IFMT == S_IFDIR else { return [path] }
            // Links may form a circle.
            return path.split(separator: "/").count < 8 ? manifests(in: folder, below: path + "/") : []
        }
    }

    private static func namedFiles(in settings: [String: [String]]) -> [(role: ServerRecord.File.Role, path: String)] {
        settings.sorted { $0.key < $1.key }.flatMap { name, values in
            values.compactMap { value in
                let parts =
                    name.hasSuffix("-arg")
                    ? value.drop { $0 == "-" }.split(separator: "=", maxSplits: 1) : [name[...], value[...]]
                guard parts.count == 2, parts[1].hasPrefix("/"), !outputs.contains(String(parts[0])) else { return nil }
                return (SharedSettings.isShared(value, of: name) ? .policy : .machine, String(parts[1]))
            }
        }
    }

    private struct Collector {
        var record: ServerRecord
        let layout: HostLayout
        let root: String
        var sizeBytes = 0

        /// Adds a file, and those that it names, such as the certificates of a registry.
        mutating func add(_ role: ServerRecord.File.Role, _ path: String) throws {
            let full = ServerRecord.File(role, path, []).path(on: layout)
            // k3s takes these from its data.
            let isInData = ["tls", "cred"].contains { full.hasPrefix("\(layout.k3sServer)/\($0)/") }
            var about = stat()
            guard !isInData, !record.leftOut.contains(full), !record.files.contains(where: { $0.path == path }),
                stat(root + full, &about) == 0, about.st_mode & S_IFMT == S_IFREG
            else { return }
            guard sizeBytes + Int(about.st_size) <= ServerRecord.filesBytesMax,
                let content = try HostFiles.bytes(root + full),
                !content.starts(with: "#!".utf8), !content.starts(with: "\u{7f}ELF".utf8)
            else { return record.leftOut.append(full) }
            sizeBytes += content.count + path.utf8.count
            record.files.append(ServerRecord.File(role, path, content))
            guard role != .manifest else { return }
            let words = String(decoding: content, as: UTF8.self).split { $0.isWhitespace || "\"',{}[]".contains($0) }
            for word in words where word.hasPrefix("/") && endings.contains(where: word.hasSuffix) {
                try add(role, String(word))
            }
        }
    }
}
