import Glibc
import MartletServerProcesses
import MartletTestSupport
import Testing

/// A move that 0.8.0 has stored still tells the moved member from its old disk.
extension ReleasedDataTests {
    private static let moved = "0.8.0/moved"

    /// The moved member's stored port is one that the kernel also gives to outgoing connections. This waits until it is
    /// free, and returns a socket that keeps it from them. The socket does not listen, so a server can.
    private func reserveNewPort() async throws -> Int32 {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var reuses: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuses, 4)

        try await eventually("port 42380 is free", within: .seconds(120)) {
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = UInt16(42380).bigEndian
            address.sin_addr.s_addr = inet_addr("127.0.0.1")
            var generic = unsafeBitCast(address, to: sockaddr.self)
            return bind(descriptor, &generic, socklen_t(MemoryLayout<sockaddr>.size)) == 0
        }
        return descriptor
    }

    private func thirdMember(in directory: TestDirectory, peerPort: Int) throws -> TestServer {
        try server(
            "m3", directory: directory.path("moved/m3"), peerPort: peerPort,
            ["--initial-advertise-peer-urls", "http://127.0.0.1:\(peerPort)"])
    }

    @Test("a moved member serves at its new address, and its old disk stops", arguments: ["m3-old", "m3-duplicate"])
    func oldDiskOfMovedMember(_ archive: String) async throws {
        let reservation = try await reserveNewPort()
        defer { close(reservation) }

        let directory = try TestDirectory("released")
        var servers = try await markedMembers(of: Self.moved, count: 2, in: directory)
        servers.append(try thirdMember(in: directory, peerPort: 42380))
        for server in servers { try server.launch() }
        try await expectKeys(of: Self.moved, at: servers)

        let oldMachine = try TestDirectory("released")
        try await unpack(archive + ".tar.gz", of: try ReleasedState(Self.moved), into: oldMachine)
        let old = try thirdMember(in: oldMachine, peerPort: 32380)
        try old.launch()

        try await expectEnd(of: old, saying: "is a copy from before the move")
        try await expectKeys(of: Self.moved, at: servers)
        await discard([old], oldMachine)
        await discard(servers, directory)
    }

    @Test("a disk that is marked as a duplicate recovers in the moved member's place")
    func duplicateInPlaceOfMovedMember() async throws {
        let reservation = try await reserveNewPort()
        defer { close(reservation) }

        let directory = try TestDirectory("released")
        let peers = try await markedMembers(of: Self.moved, count: 2, replacement: "m3-duplicate", in: directory)
        let doctor = [try Binaries.martlet() + "ctl", "doctor", "--data-dir", directory.path("moved/m3")]
        #expect(try await Shell.run(doctor).output.contains("duplicate-member"))

        let duplicate = try thirdMember(in: directory, peerPort: 42380)
        for server in peers + [duplicate] { try server.launch() }

        try await wait(for: "recovered: this member votes again", in: duplicate)
        try await expectKeys(of: Self.moved, at: [duplicate])
        await discard(peers + [duplicate], directory)
    }
}
