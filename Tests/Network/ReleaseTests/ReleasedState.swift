import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import SwiftProtobuf
import Testing

/// One directory of `Data`, and the state that its release had.
struct ReleasedState: Sendable {
    let folder: String
    let hasUsers: Bool

    init(_ name: String) throws {
        folder = try #require(Bundle.module.resourceURL).path + "/Data/" + name
        hasUsers = !name.hasPrefix("0.1.0")
    }

    func client(of server: TestServer) throws -> EtcdClient {
        try server.client(user: hasUsers ? "root" : nil, password: "rootpw")
    }

    /// The lines of one section of `expected.txt`.
    func section(_ name: String) -> [String] {
        Shell.read(folder + "/expected.txt").split(separator: "\n").drop { $0 != "## " + name }.dropFirst()
            .prefix { !$0.hasPrefix("## ") }.map(String.init)
    }

    /// Compares everything that a snapshot keeps.
    func compareContents(_ server: TestServer) async throws {
        let client = try client(of: server)
        let json = try await Shell.run(["gzip", "-dc", folder + "/expected.json.gz"]).output
        let expected = try Etcdserverpb_RangeResponse(jsonString: json)

        var everything = Etcdserverpb_RangeRequest()
        everything.key = Data([0])
        everything.rangeEnd = Data([0])
        let found = try await client.range(everything)

        #expect(found.header.revision == expected.header.revision)
        #expect(found.kvs.map(\.key) == expected.kvs.map(\.key))
        #expect(expected.kvs.count > 5)
        for (one, other) in zip(found.kvs, expected.kvs) where one != other {
            Issue.record("\(String(decoding: one.key, as: UTF8.self)) differs")
        }

        // The hash covers every record of the history since the compaction.
        let hash = try await client.hashKV()
        #expect([#"{"hash":\#(hash.hash),"compact_revision":\#(hash.compactRevision)}"#] == section("hash"))

        everything.revision = hash.compactRevision
        #expect(try await client.range(everything).kvs.allSatisfy { $0.modRevision <= hash.compactRevision })
        everything.revision -= 1
        #expect(await failure { _ = try await client.range(everything) }?.code == .outOfRange)

        #expect(try await leases(client) == section("leases"))
        try await compareUsers(server, client)
        await client.close()
    }

    /// Compares the keys that `martletctl` reads with these flags.
    func compareKeys(_ flags: [String], with file: String = "expected.json.gz", atLeast count: Int = 6) async throws {
        let command = ["get", "", "--from-key", "-w", "json", "--command-timeout=60s"]
        let found = try await Shell.run([try Binaries.martlet() + "ctl"] + flags + command)
        try #require(found.exitStatus == 0, "\(found.errors)")

        let json = try await Shell.run(["gzip", "-dc", folder + "/" + file]).output
        let expected = try Etcdserverpb_RangeResponse(jsonString: json).kvs
        // The values are too large to be printed in a failure.
        let isEqual = try Etcdserverpb_RangeResponse(jsonString: found.output).kvs == expected
        #expect(isEqual)
        #expect(expected.count >= count)
    }

    /// Compares what only a data directory keeps.
    func compareCluster(_ server: TestServer) async throws {
        let client = try client(of: server)
        let list = try await client.memberList()
        let members = list.members.map {
            "\(String($0.id, radix: 16)), started, \($0.name), \($0.peerUrls.joined(separator: ","))"
        }
        // Members publish their client URLs again at each start.
        let expected = section("members").map { $0.split(separator: ", ").prefix(4).joined(separator: ", ") }
        #expect(members + [#""cluster_id":\#(list.header.clusterID)"#] == expected)

        let alarms = try await client.alarm(Etcdserverpb_AlarmRequest()).alarms.filter { $0.alarm == .nospace }
        // The tools that wrote these lines differ in their spaces.
        let stored = section("alarms").map { $0.replacing("  ", with: " ") }
        #expect(Set(alarms.map { "memberID:\($0.memberID) alarm:NOSPACE" }).isSuperset(of: stored))
        await client.close()
    }

    private func leases(_ client: EtcdClient) async throws -> [String] {
        var lines: [String] = []
        for lease in try await client.leaseLeases().leases.map(\.id).sorted() {
            var request = Etcdserverpb_LeaseTimeToLiveRequest()
            request.id = lease
            request.keys = true
            let answer = try await client.leaseTimeToLive(request)
            let keys = answer.keys.map { "\"\($0.base64EncodedString())\"" }.sorted().joined(separator: ",")
            lines.append(#"\#(String(lease, radix: 16)) {"granted":\#(answer.grantedTtl),"keys":[\#(keys)]}"#)
        }
        return lines
    }

    private func compareUsers(_ server: TestServer, _ root: EtcdClient) async throws {
        let status = try await root.authStatus()
        #expect(status.enabled == hasUsers)
        guard hasUsers else { return }

        #expect(status.authRevision == 9)
        #expect(try await root.userList().users == ["ann", "robot", "root"])

        let ann = try server.client(user: "ann", password: "annpw")
        #expect(try await ann.list("/registry/").count > 0)
        #expect(await failure { _ = try await ann.get("/big") }?.code == .permissionDenied)
        await ann.close()
    }
}
