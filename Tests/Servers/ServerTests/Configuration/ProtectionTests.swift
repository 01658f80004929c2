import Foundation
import MartletDiagnosis
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import MartletServer

extension ServerTests {
    /// Tests the shipped settings and guides with the certificates of `scripts/certificates`.
    @Suite("protection") final class Protection {
        private let folder: TestDirectory
        private let pki: String

        init() async throws {
            folder = try TestDirectory("protection")
            pki = folder.path("pki")
            let made = try await Shell.run([Repository.path("scripts/certificates"), pki, "127.0.0.1"])
            try #require(made.exitStatus == 0)
        }

        deinit { folder.remove() }

        /// The settings for hosts, for one member on loopback.
        private func settings(client: Int = 1, peer: Int = 2) -> [String: String] {
            var variables: [String: String] = [:]
            for line in Shell.read(Repository.path("manifests/deploy/systemd/martlet.env")).split(separator: "\n") {
                guard let match = line.wholeMatch(of: /(ETCD_\w+)=(.*)/) else { continue }
                variables[String(match.1)] = String(match.2).replacing("/etc/martlet/pki", with: pki)
                    .replacing(/0\.0\.0\.0|store-0\.example\.com/, with: "127.0.0.1")
                    .replacing(/:2379\b/, with: ":\(client)").replacing(/:2380\b/, with: ":\(peer)")
            }
            variables["ETCD_INITIAL_CLUSTER"] = nil
            variables["ETCD_LISTEN_METRICS_URLS"] = nil
            return variables
        }

        @Test("a user's certificate fails at the peer port, and the guide to users leaves the clients working")
        func guide() async throws {
            let client = try FreePorts.next()
            let peer = try FreePorts.next()
            let server = try TestServer(
                .martlet, folder: TestDirectory("guide"), clientPort: client, peerPort: peer, scheme: "https",
                arguments: ["--data-dir", folder.path("data"), "--bcrypt-cost=4"],
                environment: settings(client: client, peer: peer))
            try await server.start()

            _ = try await Shell.run([
                "curl", "-sk", "--cert", pki + "/client.crt", "--key", pki + "/client.key", "https://127.0.0.1:\(peer)",
            ])
            try await server.waitForLog("is none of the allowed ones")
            #expect(!server.logText.contains("the peer port"))

            // The commands are the code blocks of the guide's section.
            let sections = Shell.read(Repository.path("docs/operating/users.md")).components(separatedBy: "\n## ")
            let parts = try #require(sections.first { $0.hasPrefix("Users and roles") }).components(separatedBy: "```")
            let commands = stride(from: 1, to: parts.count, by: 2).map { parts[$0] }.joined()
            let script = """
                martletctl() { yes password | \(try Binaries.martlet())ctl "$@"; }
                \(commands)
                unset ETCDCTL_USER
                martletctl auth status
                martletctl put /registry/a b
                martletctl compaction 2
                martletctl snapshot save \(folder.path("backup"))
                """

            let result = try await Shell.run(
                ["bash", "-ec", script],
                environment: [
                    "ETCDCTL_ENDPOINTS": server.endpoint, "ETCDCTL_CACERT": pki + "/ca.crt",
                    "ETCDCTL_CERT": pki + "/client.crt", "ETCDCTL_KEY": pki + "/client.key",
                    "ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s",
                ], atMost: .seconds(180))

            #expect(result.exitStatus == 0, "\(result.errors)")
            #expect(result.output.contains("Status: true"), "\(result.errors)")
            await server.discard()
        }

        private static func parse(_ flags: [String], environment: [String: String]) throws -> ServerConfiguration {
            let command = try ServerCommand(arguments: flags, environment: environment) {
                (path) throws(ConfigurationError) in throw ConfigurationError("\(path): no such file")
            }
            guard case .run(let configuration) = command else { throw TestFailure("\(flags) start no member") }
            return configuration
        }

        @Test("the log and the report say when a client can pass for a member")
        func gaps() async throws {
            let other = try await Certificates()
            defer { other.folder.remove() }

            func gap(_ changes: [String: String]) throws -> PeerPortGap? {
                let configuration = try Self.parse([], environment: settings().merging(changes) { $1 })
                let isLogged = configuration.warnings.contains { $0.hasPrefix("the peer port") }
                #expect(isLogged == (configuration.peerPortGap != nil))
                return configuration.peerPortGap
            }

            #expect(try gap([:]) == nil)
            #expect(try gap(["ETCD_PEER_CERT_ALLOWED_CN": ""]) == .sharedAuthority)
            #expect(try gap(["ETCD_PEER_CERT_ALLOWED_CN": "", "ETCD_TRUSTED_CA_FILE": other.authority]) == nil)
            #expect(try gap(["ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2"]) == .noCertificate)
            #expect(try gap(["ETCD_LISTEN_PEER_URLS": "http://localhost:2"]) == nil)
        }

        @Test("neither a dry run nor a start converts a member whose certificate lacks its stored peer URL")
        func conversion() async throws {
            let client = try FreePorts.next()
            let peer = try FreePorts.next()
            let own = "https://localhost:\(peer)"
            let flags = [
                "--name=a", "--data-dir=\(folder.path("data"))", "--listen-peer-urls=https://127.0.0.1:\(peer)",
                "--initial-cluster=a=\(own),b=https://127.0.0.1:\(try FreePorts.next())",
                "--initial-advertise-peer-urls=\(own)", "--listen-client-urls=http://127.0.0.1:\(client)",
                "--advertise-client-urls=http://127.0.0.1:\(client)", "--peer-trusted-ca-file=\(pki)/ca.crt",
                "--peer-cert-file=\(pki)/peer.crt", "--peer-key-file=\(pki)/peer.key",
            ]

            let etcd = try TestServer(
                .etcd, folder: TestDirectory("etcd"), clientPort: client, peerPort: peer, arguments: flags)
            try etcd.launch()
            try await etcd.waitForLog("is starting a new election")
            await etcd.discard()

            let martlet = try Binaries.martlet()
            for more in [["--dry-run"], []] {
                let result = try await Shell.run([martlet] + flags + more)
                #expect(result.exitStatus == 1, "\(result.errors)")
                #expect(result.errors.contains("not for localhost"), "\(result.errors)")
            }

            _ = try await Shell.run([Repository.path("scripts/certificates"), pki, "localhost"])
            let result = try await Shell.run([martlet, "--dry-run"] + flags)
            #expect(result.output.hasPrefix("A start would convert"), "\(result.errors)")
        }

        @Test("a member's certificates are tried against its stored peer URL")
        func ownCertificates() async throws {
            let other = try await Certificates()
            defer { other.folder.remove() }

            func check(_ url: String, _ flags: [String] = [], members: Int = 3) -> String {
                do {
                    let configuration = try Self.parse(flags, environment: settings())
                    return "passed \(try OwnCertificates.check(configuration, peerURLs: [url], memberCount: members))"
                } catch {
                    return "refused: \(error)"
                }
            }

            let own = "https://127.0.0.1:2"
            #expect(check(own) == "passed []")
            #expect(check("http://elsewhere:2") == "passed []")

            let asServer = ["--peer-client-cert-file=\(pki)/server.crt", "--peer-client-key-file=\(pki)/server.key"]
            let asClient = ["--peer-cert-file=\(pki)/client.crt", "--peer-key-file=\(pki)/client.key"]
            for (text, reason) in [
                (check("https://10.0.0.1:2"), "not for 10.0.0.1"), (check(own, asServer), "none of the allowed"),
                (check(own, asClient), "purpose"), (check(own, ["--peer-trusted-ca-file", other.authority]), "issuer"),
            ] {
                #expect(text.hasPrefix("refused"), "\(text)")
                #expect(text.contains(reason), "\(text)")
            }

            #expect(check("https://10.0.0.1:2", members: 1).hasPrefix("passed [\"members with"))
        }
    }
}
