import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// What 0.6.0 has stored about a cluster's descent and addresses keeps its meaning.
extension ReleasedDataTests {
    private func administrator(of kind: String, in folder: TestDirectory) -> [String] {
        let pki = folder.path(kind + "/pki/")
        return ["--cacert", pki + "ca.crt", "--cert", pki + "client.crt", "--key", pki + "client.key"]
    }

    private func expectSplit(at server: TestServer, _ flags: [String] = []) async throws {
        let doctor = [try Binaries.martlet() + "ctl", "doctor", "-w", "json", "--endpoints", server.endpoint] + flags
        try await eventually("doctor reports the split") {
            try #require(server.isRunning, "\(server.logTail)")
            return try await Shell.run(doctor).output.contains(#""cluster-split""#)
        }
    }

    @Test("an image of a member from before its cluster grew stops when that cluster runs")
    func oldImage() async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: "0.6.0/grown", replacement: "m1-old", in: folder)

        for server in servers { try server.launch() }

        try await expectEnd(of: servers[0], saying: "is an old image")
        try await expectKeys(of: "0.6.0/grown", at: servers[1...])
        await discard(servers, folder)
    }

    @Test("such an image that was forced keeps running, and reports the split")
    func forcedImage() async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: "0.6.0/grown", replacement: "m1-forced", in: folder)

        for server in servers { try server.launch() }

        try await expectSplit(at: servers[0])
        try await expectKeys(of: "0.6.0/grown", at: servers[1...])
        await discard(servers, folder)
    }

    @Test("a member that was restored at a new address finds its former peers, and reports the split")
    func formerPeers() async throws {
        let folder = try TestDirectory("released")
        var servers = try await markedMembers(of: "0.6.0/grown", in: folder)
        try await unpack("m4-restored.tar.gz", of: try ReleasedState("0.6.0/grown"), into: folder)
        servers.append(try server("m4", directory: folder.path("grown/m4"), peerPort: try FreePorts.next()))

        for server in servers { try server.launch() }

        try await expectSplit(at: servers[3])
        try await expectKeys(of: "0.6.0/grown", at: servers[..<3])
        await discard(servers, folder)
    }

    @Test("members keep running beside one that was restored with --ignore-running-members, and report the split")
    func beside() async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: "0.6.0/beside", in: folder)

        for server in servers { try server.launch() }

        let flags = administrator(of: "beside/m2", in: folder)
        for server in servers[1...] {
            try await expectSplit(at: server, flags)
            try await ReleasedState("0.6.0/beside").compareKeys(["--endpoints", server.endpoint] + flags, atLeast: 1)
        }
        await discard(servers, folder)
    }

    @Test("two members finish the exchange of their addresses")
    func swapped() async throws {
        let folder = try TestDirectory("released")
        let released = try ReleasedState("0.6.0/swapped")
        try await unpack("data.tar.gz", of: released, into: folder)
        let ports = [("m1", 12380), ("m2", 32380), ("m3", 22380)]
        let servers = try ports.map { name, port in
            try server(
                name, directory: folder.path("swapped/" + name), peerPort: port, scheme: "https",
                ["--initial-advertise-peer-urls", "https://127.0.0.1:\(port)"])
        }

        for server in servers { try server.launch() }
        for server in servers { try await server.waitUntilServing() }

        let flags = ["--endpoints", servers[0].endpoint] + administrator(of: "swapped/m1", in: folder)
        try await released.compareKeys(flags, atLeast: 1)
        try await eventually("the members have their plain URLs") {
            let list = try await Shell.run([try Binaries.martlet() + "ctl", "member", "list"] + flags).output
            return ports.allSatisfy { list.contains("\($0), https://127.0.0.1:\($1),") }
        }
        await discard(servers, folder)
    }

    @Test("a restore takes the history that `setup --afresh` began, although the old one has a higher revision")
    func afresh() async throws {
        let folder = try TestDirectory("released")
        let released = try ReleasedState("0.6.0/host-afresh")
        try await unpack("place.tar.gz", of: released, into: folder)

        let source = [folder.path("place"), "--identity", released.folder + "/martlet-recovery.key"]
        let server = try await restored(source, to: folder.path("data"))

        try await released.compareKeys(["--endpoints", server.endpoint], atLeast: 1)
        await discard([server], folder)
    }
}
