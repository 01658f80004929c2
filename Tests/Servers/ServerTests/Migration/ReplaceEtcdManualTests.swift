import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

/// A control plane node in a directory. It does the kubelet's work: it runs the static pod that the manifest describes.
private final class Node {
    private static let etcdImage = "registry.k8s.io/etcd:3.5.1-0"

    let folder: TestDirectory
    private let pki: Certificates
    private let replacements: [(String, String)]
    private let martletImage: String
    private var manifest = ""
    private(set) var pod: ChildProcess?

    init() async throws {
        folder = try TestDirectory("node")
        pki = try await Certificates()
        for name in ["server", "peer"] { try await pki.issue(name, serial: name.count) }

        replacements =
            [
                ("/etc/kubernetes/pki/etcd", pki.folder.root), ("/etc/kubernetes/manifests", folder.root),
                ("/var/lib/etcd", folder.path("data")), ("/root/", folder.path("home-")), (",https://NODE_IP:2379", ""),
                ("NODE_IP", "127.0.0.1"),
            ] + (try ["2379", "2380", "2381"].map { (":\($0)\\b", ":\(try FreePorts.next())") })

        let own = try Repository.text(of: "manifests/deploy/kubeadm/etcd.yaml")
        martletImage = String(try #require(own.firstMatch(of: /image: (.*)/)).1)
        // This is kubeadm's manifest for etcd 3.5.
        let original = own.replacing(martletImage, with: Self.etcdImage).replacing("- martlet", with: "- etcd")
            .replacing("--watch-progress", with: "--experimental-watch-progress")
            .replacing("--feature-gates=InitialCorruptCheck", with: "--experimental-initial-corrupt-check")
        try localised(original).write(toFile: folder.path("etcd.yaml"), atomically: true, encoding: .utf8)
    }

    deinit {
        pod?.signal(SIGKILL)
        for folder in [folder, pki.folder] { folder.remove() }
    }

    private func localised(_ text: String) -> String {
        replacements.reduce(text) { $0.replacingOccurrences(of: $1.0, with: $1.1, options: .regularExpression) }
    }

    /// Runs commands in a shell, and keeps the pod in line with its manifest meanwhile. Returns their output.
    @discardableResult
    func run(_ commands: String) async throws -> String {
        let output = folder.path(UUID().uuidString)
        let programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
        let shell = try ChildProcess(
            ["bash", "-ec", "PATH=\(programs):$PATH\n" + localised(commands)], output: output, errors: output)

        try? await eventually("the commands end", within: .seconds(180)) {
            try await synchronise()
            return shell.exitStatus != nil
        }

        guard shell.exitStatus == 0 else {
            shell.signal(SIGKILL)
            throw TestFailure("\(commands)\n\(Shell.read(output))\n\(Shell.read(folder.path("log")).suffix(3000))")
        }
        return Shell.read(output)
    }

    /// Kills the old pod with SIGKILL, which is the hardest case.
    private func synchronise() async throws {
        let wanted = Shell.read(folder.path("etcd.yaml"))
        guard wanted != manifest else { return }

        manifest = wanted
        pod?.signal(SIGKILL)
        _ = await pod?.wait(atMost: .seconds(60))

        let programs = [Self.etcdImage: try Binaries.etcd(), martletImage: try Binaries.martlet()]
        guard let image = wanted.firstMatch(of: /image: (.*)/), let program = programs[String(image.1)] else { return }
        let flags = wanted.matches(of: /- (--.*)/).map { String($0.1) }
        pod = try ChildProcess([program] + flags, output: folder.path("log"), errors: folder.path("log"))
    }
}

extension ServerTests {
    /// Runs the commands of `docs/getting-started/kubeadm.md`.
    @Suite("the manual for replacing etcd") struct ReplaceEtcdManual {
        @Test("the commands replace a killed etcd and bring it back, with all writes and the same identity")
        func thereAndBack() async throws {
            let parts = try Repository.text(of: "docs/getting-started/kubeadm.md").components(separatedBy: "```")
            let blocks = stride(from: 1, to: parts.count, by: 2).map { parts[$0] }.filter {
                !$0.contains("kubeadm init") && !$0.hasPrefix("text")
            }
            try #require(blocks.count == 3)
            let variables = blocks[0] + "export ETCDCTL_COMMAND_TIMEOUT=60s\n"
            let replace = blocks[1]
            let back = blocks[2]

            let node = try await Node()
            func contents() async throws -> String {
                try await node.run(variables + "martletctl get --prefix / -w fields | grep -v RaftTerm")
            }

            try await node.run(variables + "until martletctl put /etcd 1; do sleep 0.1; done")
            var expected = try await contents()

            try await node.run(variables + replace)
            #expect(Shell.read("/proc/\(node.pod?.pid ?? 0)/comm") == "martlet\n")
            #expect(try await contents() == expected)

            try await node.run(variables + "martletctl put /martlet 2")
            expected = try await contents()
            try await node.run(variables + back)
            #expect(Shell.read("/proc/\(node.pod?.pid ?? 0)/comm") == "etcd\n")
            #expect(try await contents() == expected)
            for text in ["ClusterID", "/etcd", "/martlet"] { #expect(expected.contains(text)) }
        }
    }
}
