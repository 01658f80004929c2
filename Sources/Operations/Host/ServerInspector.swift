import Glibc
package import MartletHostPlans
import MartletPrimitives

/// Builds the saved settings (`ServerRecord`) of this host's k3s server.
package enum ServerInspector {
    /// k3s writes these manifests at each start, so they need not be saved.
    private static let packagedManifests = [
        "ccm.yaml", "coredns.yaml", "local-storage.yaml", "metrics-server", "rolebindings.yaml", "runtimes.yaml",
        "traefik.yaml", "gateway-api-crd.yaml",
    ]

    /// - Parameters:
    ///   - earlier: The record in the store. If the k3s binary is unchanged, it need not be run to get its release.
    ///   - root: A prefix for every path; empty except in tests.
    package static func record(of host: HostFacts, after earlier: ServerRecord?, root: String = "") throws
        -> ServerRecord
    {
        var record = ServerRecord()
        record.name = host.memberName
        record.nodeName = host.nodeName
        record.tokens = [host.k3s.token, host.k3s.handMadeSecret].compactMap { $0 }.distinct
        record.settings = host.k3s.recordedSettings
        record.elections = host.elections
        record.leases = host.leaseStorage

        var status = stat()
        if let program = host.k3s.program, stat(root + program, &status) == 0 {
            record.programStamp = "\(status.st_size) \(status.st_mtim.tv_sec)"
            let known = earlier.flatMap {
                $0.programStamp == record.programStamp && !$0.release.isEmpty ? $0.release : nil
            }
            record.release = try known ?? K3sInspector.release(of: root + program)
        }
        if record.release.isEmpty, let earlier {
            // The binary is being replaced, or does not run. The next release must be compared with the last known one.
            record.release = earlier.release
            record.programStamp = earlier.programStamp
        }

        var collector = Collector(record: record)
        let named = NamedFiles(of: host, root: root).files
        func add(manifest path: String) {
            let full = "\(host.layout.manifests)/\(path)"
            guard let size = NamedFiles.sizeBytes(at: root + full) else { return }
            collector.add(.manifest, path, at: full, NamedFiles.content(at: root + full, sizeBytes: size))
        }

        // The most important files come first, because a record's size is limited.
        for file in named where file.role != .machine { collector.add(file) }
        for path in host.k3s.manifests where path.hasSuffix(".skip") { add(manifest: path) }
        for file in named where file.role == .machine { collector.add(file) }
        for path in host.k3s.manifests where !path.hasSuffix(".skip") { add(manifest: path) }
        return collector.record
    }

    /// The time at which k3s' binary, or the symlink to it, was put in place. A download may set the modification time
    /// to that of the release, so this is the time of the last status change.
    static func installedSeconds(of k3s: K3sFacts) -> Int? {
        var file = stat()
        var link = stat()
        guard let program = k3s.program, stat(program, &file) == 0, lstat(program, &link) == 0 else { return nil }
        return max(file.st_ctim.tv_sec, link.st_ctim.tv_sec)
    }

    /// The user's own files in a directory of manifests, by their paths from there.
    static func manifests(in directory: String, below prefix: String = "") -> [String] {
        HostFiles.names(in: directory + "/" + prefix).flatMap { name -> [String] in
            var status = stat()
            let path = prefix + name
            guard !packagedManifests.contains(path), !name.hasPrefix("."), stat("\(directory)/\(path)", &status) == 0
            else {
                return []
            }
            guard status.st_mode & S_IFMT == S_IFDIR else { return [path] }
            // The depth is limited, because symlinks may form a cycle.
            return path.split(atByte: "/").count < 8 ? manifests(in: directory, below: path + "/") : []
        }
    }

    private struct Collector {
        var record: ServerRecord
        var sizeBytes = 0

        mutating func add(_ file: NamedFiles.File) {
            add(file.role, file.path, at: file.path, file.content)
            if file.role != .machine { record.passedDirectories = (record.passedDirectories + file.passed).distinct }
        }

        mutating func add(_ role: ServerRecord.File.Role, _ path: String, at full: String, _ content: [UInt8]?) {
            guard let content, sizeBytes + content.count <= ServerRecord.filesBytesMax else {
                return record.leftOut.append(full)
            }
            sizeBytes += content.count + path.utf8.count
            record.files.append(ServerRecord.File(role, path, content))
        }
    }
}
