import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import NIOPosix
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Tests for the authentication of users.
    @Suite("users") struct Users {
        private static func prepare(_ client: EtcdClient) async throws {
            _ = try await client.userAdd(.with { ($0.name, $0.password) = ("root", "pw") })
            _ = try await client.userGrantRole(.with { ($0.user, $0.role) = ("root", "root") })
            _ = try await client.authEnable()
        }

        private static func client(_ server: TestServer, token: String) throws -> EtcdClient {
            guard let endpoint = Endpoint(server.endpoint) else { throw TestFailure("no endpoint") }
            var configuration = EtcdClient.Configuration(endpoints: [endpoint])
            configuration.token = token
            return EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
        }

        private static let keys: [(method: String, arguments: [String])] = [
            ("RS256", ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"]),
            ("PS512", ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"]),
            ("ES256", ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"]),
            ("ES512", ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-521"]),
        ]

        @Test("A JSON Web Token of etcd is good for Martlet, and the other way round", arguments: 0..<4)
        func webTokens(kind: Int) async throws {
            let (method, arguments) = Self.keys[kind]
            let folder = try TestDirectory("jwt")
            defer { folder.remove() }
            let key = folder.path("key.pem")
            let made = try await Shell.run(["openssl", "genpkey", "-out", key] + arguments)
            #expect(made.exitStatus == 0, "\(made.errors)")

            let token = "jwt,priv-key=\(key),sign-method=\(method),ttl=10m"
            try await withBothServers(["--auth-token", token, "--bcrypt-cost=4"]) { martlet, etcd in
                for (giver, taker) in [(martlet, etcd), (etcd, martlet)] {
                    if giver.kind == .martlet {
                        for server in [martlet, etcd] {
                            let client = try server.client()
                            try await Self.prepare(client)
                            await client.close()
                        }
                    }

                    let plain = try giver.client()
                    let answer = try await plain.authenticate(.with { ($0.name, $0.password) = ("root", "pw") })
                    let taking = try Self.client(taker, token: answer.token)
                    _ = try await taking.put(.with { $0.key = Data("a".utf8) })

                    // A token with a truncated signature is invalid.
                    let forging = try Self.client(taker, token: String(answer.token.dropLast(40)))
                    await #expect(throws: ClientError(.unauthenticated, "etcdserver: invalid auth token")) {
                        _ = try await forging.put(.with { $0.key = Data("a".utf8) })
                    }

                    for client in [plain, taking, forging] { await client.close() }
                }
            }
        }

        @Test("With --client-cert-auth a certificate's common name is the user")
        func certificates() async throws {
            let files = try await Certificates()
            try await files.issue("server", serial: 1)
            try await files.issue("root", serial: 2, commonName: "root")
            try await files.issue("ann", serial: 3, commonName: "ann")

            let server = try TestServer(
                .martlet,
                [
                    "--cert-file", files.certificate("server"), "--key-file", files.key("server"), "--client-cert-auth",
                    "--trusted-ca-file", files.authority,
                ], scheme: "https")
            try await server.start()

            func tool(_ user: String, _ line: String) async throws -> Shell.Result {
                try await Tool.run(
                    [
                        "--endpoints", server.endpoint, "--cacert", files.authority, "--cert", files.certificate(user),
                        "--key", files.key(user),
                    ] + line.split(separator: " ").map(String.init))
            }

            for line in [
                "user add root --no-password", "user add ann --no-password", "role add r",
                "role grant-permission r read a", "user grant-role ann r", "auth enable", "put a b",
            ] {
                #expect(try await tool("root", line).exitStatus == 0, "\(line)")
            }

            #expect(try await tool("ann", "get a").output == "a\nb\n")
            #expect(try await tool("ann", "put a c").errors == "Error: etcdserver: permission denied\n")
            #expect(try await tool("server", "get a").errors == "Error: etcdserver: permission denied\n")

            await server.discard()
            files.folder.remove()
        }
    }
}
