import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A member of a `TestCluster`: a process that can be killed, suspended, restarted and wiped.
final class TestMember: Sendable {
    let name: String
    let server: TestServer
    /// The URL for the other members. With links it leads to the member's proxy.
    let peerURL: String
    /// The disk with the member's data, if the test can stall and fill it.
    let disk: TestDisk?
    /// Delays the member's syncs and writes, if the cluster was made with `hasSlowDisks`.
    let slowDisk: SlowDisk?
    /// The arguments of the process, except for the data directory.
    let arguments: [String]
    /// A client for this member alone. Its calls end within 30 s.
    let client: EtcdClient
    /// A client with a short time limit, for a member that may not respond.
    private let probe: EtcdClient

    init(
        name: String, server: TestServer, peerURL: String, arguments: [String], disk: TestDisk?, slowDisk: SlowDisk?
    ) throws {
        self.name = name
        self.server = server
        self.peerURL = peerURL
        self.arguments = arguments
        self.disk = disk
        self.slowDisk = slowDisk
        client = try server.client(timeoutSeconds: 30)
        probe = try server.client(timeoutSeconds: 1)
    }

    var dataDirectory: String { (disk?.directory ?? server.folder.root) + "/data" }
    var isRunning: Bool { server.isRunning }

    /// The member's status; nil if it does not respond within a second.
    func status() async -> Etcdserverpb_StatusResponse? { try? await probe.status() }

    /// The member's ID. The member must be running.
    func id() async throws -> UInt64 { try await client.status().header.memberID }

    /// The member's ID in etcdctl's format.
    func hexID() async throws -> String { String(try await id(), radix: 16) }

    /// Waits until the member responds, with or without a leader.
    func waitUntilAnswering(within limit: Duration = .seconds(60)) async throws {
        try await eventually("\(name) answers", within: limit) {
            guard isRunning else { throw TestFailure("\(name) ended while starting\n\(server.logTail)") }
            return await status() != nil
        }
    }

    /// Removes the member's data. The member must not be running.
    func wipe() throws { try FileManager.default.removeItem(atPath: dataDirectory) }

    /// The value of a key in this member's state, from a serializable read; nil if the key does not exist.
    func localValue(_ key: String) async throws -> String? {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.utf8)
        request.serializable = true
        return try await client.range(request).kvs.first.map { String(decoding: $0.value, as: UTF8.self) }
    }

    /// What `martletctl doctor` prints as JSON.
    func findings() async throws -> String {
        try await Shell.run([try Binaries.martlet() + "ctl", "--endpoints", server.endpoint, "doctor", "-w", "json"])
            .output
    }

    /// Runs etcdctl 3.4 against this member alone.
    func etcdctl(_ line: String, input: String = "") async throws -> Shell.Result {
        try await server.etcdctl(line.split(separator: " ").map(String.init), input: input)
    }

    /// Runs etcdctl 3.4 against this member and throws if it fails.
    @discardableResult
    func etcdctlOutput(_ line: String) async throws -> String {
        let result = try await etcdctl(line)
        guard result.exitStatus == 0 else { throw TestFailure("etcdctl \(line): \(result.errors)") }
        return result.output
    }

    /// The message with which etcdctl fails; empty if it succeeds.
    func etcdctlError(_ line: String) async throws -> String {
        let result = try await etcdctl(line)
        guard result.exitStatus != 0 else { return "" }
        return result.errors.split(separator: "\n").last { $0.hasPrefix("Error: ") }.map { String($0.dropFirst(7)) }
            ?? result.errors
    }

    func close() async {
        await client.close()
        await probe.close()
    }
}
