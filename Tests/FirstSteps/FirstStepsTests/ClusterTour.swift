import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

/// Takes the README's cluster through each part of the product's purpose, with the commands of a user.
struct ClusterTour {
    let cluster: ExampleCluster
    let folder: TestDirectory

    func run() async throws {
        let leader = try await cluster.awaitLeader(among: [0, 1, 2])
        let survivors = [0, 1, 2].filter { $0 != leader }
        let written = try await cluster.control(leader, "put", "/lock", "free", "-w", "json")
        let revision = try ExampleCluster.number("revision", in: written)
        try await expectEvents("PUT\n/lock\nfree\n", from: revision, at: leader)

        let command = try await cluster.killMember(leader)
        try await cluster.awaitLeader(among: survivors)

        // Two clients know the same revision, and only the first one wins.
        #expect(try await swap(to: "alice", ifAt: revision, at: survivors[0]) == "SUCCESS\n\nOK\n")
        #expect(try await swap(to: "bob", ifAt: revision, at: survivors[1]) == "FAILURE\n")

        // The dead leader's watch resumes on another member.
        try await expectEvents("PUT\n/lock\nalice\n", from: revision + 1, at: survivors[1])

        try await refuseForeignPeer(command, at: survivors)
        try await rejoin(leader, command)
        try await restoreSnapshot(of: survivors)
    }

    private func swap(to owner: String, ifAt revision: UInt64, at member: Int) async throws -> String {
        try await cluster.control(member, "txn", input: "mod(\"/lock\") = \"\(revision)\"\n\nput /lock \(owner)\n\n\n")
    }

    private func expectEvents(_ expected: String, from revision: UInt64, at member: Int) async throws {
        let log = folder.path("watch-\(revision)")
        let command = cluster.command(member, ["watch", "/lock", "--rev", "\(revision)"])
        let watch = try ChildProcess(command, output: log, errors: log)
        defer { watch.signal(SIGKILL) }

        try await eventually("the watch has its events") { Shell.read(log).count >= expected.count }
        #expect(Shell.read(log) == expected)
    }

    /// The stranger has the dead member's data and trusts the cluster's CA. Only its certificate's issuer is wrong.
    private func refuseForeignPeer(_ command: [String], at survivors: [Int]) async throws {
        let foreign = folder.path("foreign")
        let issued = try await Shell.run([Repository.path("scripts/certificates"), foreign, "127.0.0.1"])
        try #require(issued.exitStatus == 0, "\(issued.errors)")

        let log = folder.path("stranger.log")
        let flags = ["--peer-cert-file", foreign + "/peer.crt", "--peer-key-file", foreign + "/peer.key"]
        let stranger = try ChildProcess(command + flags, output: log, errors: log)
        try await eventually("both members have refused the stranger's certificate") {
            try #require(stranger.exitStatus == nil, "\(Shell.read(log))")
            return survivors.allSatisfy {
                Shell.read(cluster.logPath($0)).contains(/rejected connection on peer endpoint.*was refused/)
            }
        }

        stranger.signal(SIGKILL)
        try #require(await stranger.wait(atMost: .seconds(60)) != nil)
    }

    /// With its own certificate, the member catches up. It is stopped again afterwards.
    private func rejoin(_ member: Int, _ command: [String]) async throws {
        let process = try ChildProcess(command, output: cluster.logPath(member), errors: cluster.logPath(member))
        try await cluster.awaitLeader(among: [0, 1, 2])

        var hashes: Set<UInt64> = []
        for member in 0..<3 {
            let output = try await cluster.control(member, "endpoint", "hashkv", "-w", "json")
            hashes.insert(try ExampleCluster.number("hash", in: output))
        }
        #expect(hashes.count == 1)

        process.signal(SIGTERM)
        try #require(await process.wait(atMost: .seconds(120)) != nil)
    }

    private func restoreSnapshot(of running: [Int]) async throws {
        let leader = try await cluster.awaitLeader(among: running)
        let snapshot = folder.path("snapshot")
        let text = String(repeating: "martlet ", count: 10_000)
        try await cluster.control(leader, "put", "/text", text)
        try await cluster.control(leader, "snapshot", "save", snapshot)
        #expect(try Data(contentsOf: URL(fileURLWithPath: snapshot)).count < text.count / 4, "it is not compressed")

        // All three disks are lost, after a write that the snapshot lacks.
        try await cluster.control(leader, "put", "/lock", "carol")
        try await cluster.stop()
        let members = (0..<3).map { "\(cluster.name($0))=\(cluster.peerURL($0))" }.joined(separator: ",")
        for member in 0..<3 {
            let data = "\(cluster.directory)/\(cluster.name(member)).martlet"
            try FileManager.default.removeItem(atPath: data)
            try await cluster.control(
                member, "snapshot", "restore", snapshot, "--data-dir", data, "--name", cluster.name(member),
                "--initial-cluster", members, "--initial-advertise-peer-urls", cluster.peerURL(member))
        }

        try await cluster.start()
        for member in 0..<3 {
            #expect(try await cluster.control(member, "get", "/lock") == "/lock\nalice\n")
            #expect(try await cluster.control(member, "get", "/text") == "/text\n\(text)\n")
        }
    }
}
