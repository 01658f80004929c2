import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Discovery, and `martlet gateway`. The processes of a test are killed when it releases them.
    @Suite("discovery and proxy") final class DiscoveryTests {
        private let folder: TestDirectory
        private var servers: [TestServer] = []
        private var nameServer: ChildProcess?
        /// The command prefix that makes a process use the test's name server; empty until that server is started.
        private var wrapper: [String] = []

        init() throws { folder = try TestDirectory("discovery") }

        deinit {
            let folders = [folder] + servers.map(\.folder)
            servers = []
            for folder in folders { folder.remove() }
        }

        private func launch(_ arguments: [String], client: Int, scheme: String = "http") throws -> TestServer {
            let server = try TestServer(
                .martlet, folder: TestDirectory("discovered"), clientPort: client, peerPort: 0, scheme: scheme,
                arguments: arguments, wrapper: wrapper)
            servers.append(server)
            try server.launch()
            return server
        }

        private func member(
            _ name: String, _ flags: [String], ports: Int? = nil, scheme: String = "http"
        ) throws -> TestServer {
            let port = try ports ?? FreePorts.next(2)
            let client = "\(scheme)://127.0.0.1:\(port)"
            let peer = "http://127.0.0.1:\(port + 1)"
            return try launch(
                [
                    "--name", name, "--data-dir", folder.path("\(port)"), "--listen-client-urls", client,
                    "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls",
                    peer,
                ] + flags, client: port, scheme: scheme)
        }

        private func gateway(_ flags: [String]) throws -> TestServer {
            let port = try FreePorts.next()
            return try launch(["gateway", "--listen-addr=127.0.0.1:\(port)", "start"] + flags, client: port)
        }

        private func expectEnd(_ server: TestServer, _ text: String) async {
            #expect(await server.waitForEnd(within: .seconds(60)) == 1)
            #expect(server.logText.contains(text))
        }

        private func wait(_ server: TestServer, logs text: String) async throws {
            try await eventually(text) { server.logText.contains(text) || !server.isRunning }
            try #require(server.isRunning, "\(server.logTail)")
        }

        private func expectCluster(_ members: [TestServer], names: [String]) async throws {
            for member in members { try await member.waitUntilServing() }
            for member in members {
                let listed = try await member.client().memberList().members.map(\.name)
                #expect(listed.sorted() == names)
            }
        }

        /// Starts dnsmasq on a loopback address of its own. All records lead to localhost.
        private func serveNames(_ records: [(name: String, port: Int)]) async throws {
            let unique = try FreePorts.next()
            let address = "127.53.\(unique >> 8).\(unique & 255)"
            let settings = folder.path("resolv.conf")
            let log = folder.path("names")
            try "nameserver \(address)\noptions timeout:30\n".write(toFile: settings, atomically: true, encoding: .utf8)

            nameServer = try ChildProcess(
                [
                    "/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--local=/#/",
                    "--bind-interfaces", "--listen-address=\(address)",
                ] + records.map { "--srv-host=\($0.name),localhost,\($0.port)" }, output: log, errors: log)
            try await eventually("dnsmasq has started") { Shell.read(log).contains("started") }

            wrapper = [
                "unshare", "-m", "/bin/sh", "-c", "mount --bind '\(settings)' /etc/resolv.conf && exec \"$0\" \"$@\"",
            ]
        }

        @Test(
            "Members find each other by a token, across a restart of the service", arguments: TestServer.Kind.allCases)
        func token(kind: TestServer.Kind) async throws {
            try await withServer(kind, ["--bcrypt-cost=4"]) { service in
                let client = try service.client()
                _ = try await client.put("/_etcd/registry/t/_config/size", "2")
                _ = try await client.put("/_etcd/registry/bad/_config/size", "0")
                _ = try await client.put("/_etcd/registry/secret/_config/size", "2")
                _ = try await client.put("/_etcd/registry/secret/members/1", "nonsense")
                _ = try await client.userAdd(.with { ($0.name, $0.password) = ("root", "pw") })
                _ = try await client.userGrantRole(.with { ($0.user, $0.role) = ("root", "root") })
                _ = try await client.authEnable()

                let flags = [
                    "--discovery-endpoints=127.0.0.1:\(try FreePorts.next()),\(service.endpoint)",
                    "--discovery-token=t",
                    "--discovery-user=root:pw",
                ]
                let first = try member("a", flags)
                try await wait(first, logs: "waiting for peers")

                await expectEnd(try member("a", flags), "choose another --name")
                await expectEnd(try member("b", flags + ["--discovery-token=none"]), "size key not found")
                await expectEnd(try member("b", flags + ["--discovery-token=bad"]), "size key is bad")
                await expectEnd(try member("b", flags + ["--discovery-token=secret"]), "/TOKEN/members/1 is")
                await expectEnd(try member("b", flags + ["--discovery-user=root:x"]), "authentication failed")
                await expectEnd(try member("b", flags + ["--discovery-srv=x"]), "multiple discovery")

                await service.terminate()
                let second = try member("b", flags)
                try await service.start()
                try await expectCluster([first, second], names: ["a", "b"])
                await expectEnd(try member("c", flags), "cluster is full")

                // A member with data restarts without the discovery service.
                await service.killHard()
                await first.killHard()
                try await first.start()
            }
        }

        @Test("Members, the tool and the gateway read SRV records", .needsMounts)
        func records() async throws {
            let ports = try (0..<3).map { _ in try FreePorts.next(2) }
            try await serveNames(
                ports.map { ("_etcd-server-x._tcp.a.test", $0 + 1) } + ports.map { ("_etcd-client-x._tcp.a.test", $0) })

            let flags = ["--discovery-srv=a.test", "--discovery-srv-name=x"]
            let members = try zip(["a", "b", "c"], ports).map { try member($0, flags, ports: $1) }
            try await expectCluster(members, names: ["a", "b", "c"])

            await expectEnd(try member("d", flags), "cannot find local etcd member")
            await expectEnd(try member("d", ["--discovery-srv=a.test"]), "_etcd-server._tcp.a.test: no such host")

            let tool =
                wrapper + [try Binaries.martlet() + "ctl", "--command-timeout=60s", "endpoint", "status"] + flags
            let status = try await Shell.run(tool)
            for port in ports { #expect(status.output.contains("http://localhost:\(port), ")) }
            #expect(try await Shell.run(tool + ["--insecure-discovery=false"]).errors.contains("no endpoint with TLS"))

            try await expectCluster([try gateway(flags + ["--insecure-discovery"])], names: ["a", "b", "c"])
            await expectEnd(try gateway(flags), "no endpoints found")
        }

        @Test("Secure discovery demands a certificate for the domain", .needsMounts)
        func certificates() async throws {
            let files = try await Certificates()
            defer { files.folder.remove() }
            try await files.issue("s", serial: 1)
            let server = try member(
                "a", ["--cert-file", files.certificate("s"), "--key-file", files.key("s")], scheme: "https")
            try await server.waitUntilServing()
            try await serveNames(
                ["localhost", "forged.test"].map { ("_etcd-client-ssl._tcp.\($0)", server.clientPort) })

            let tool =
                wrapper + [
                    try Binaries.martlet() + "ctl", "--command-timeout=60s", "--cacert", files.authority,
                    "--insecure-discovery=false", "put", "/_etcd/registry/t/_config/size", "1", "-d",
                ]
            #expect(try await Shell.run(tool + ["localhost"]).output == "OK\n")
            #expect(try await Shell.run(tool + ["forged.test"]).errors.contains("not for forged.test"))

            let flags = ["--trusted-ca-file", files.authority, "--discovery-srv"]
            await expectEnd(try gateway(flags + ["forged.test"]), "no endpoints found")

            // The discovery service is reached with TLS, through the gateway.
            let proxy = try gateway(flags + ["localhost"])
            let service = [
                "--discovery-endpoints=127.0.0.1:\(proxy.clientPort)", "--discovery-cacert", files.authority,
            ]
            try await expectCluster([try member("b", service + ["--discovery-token=t"])], names: ["b"])
        }

        @Test("The gateway spreads connections, passes a dead member over, and leaks no socket")
        func proxy() async throws {
            let members = [try member("a", []), try member("b", [])]
            for member in members { try await member.waitUntilServing() }
            let proxy = try gateway(members.map { "--endpoints=\($0.endpoint)" } + ["--retry-delay=1ms"])
            try await wait(proxy, logs: "ready to proxy client requests")
            let descriptors = proxy.descriptorCount

            func reached() async throws -> String {
                let client = try proxy.client()
                let value = Data(repeating: .random(in: 0...255), count: 1 << 20)
                _ = try await client.put("large", value)
                #expect(try await client.get("large").kvs.first?.value == value)
                let name = try await client.memberList().members[0].name
                await client.close()
                return name
            }

            for name in ["a", "b"] { try await eventually("\(name) is reached") { try await reached() == name } }

            await members[0].killHard()
            for _ in 0..<2 { #expect(try await reached() == "b") }
            try await wait(proxy, logs: "deactivated endpoint")

            try await members[0].start()
            try await eventually("a is reached again") { try await reached() == "a" }
            try await eventually("all sockets are closed") { proxy.descriptorCount <= descriptors }

            await expectEnd(try gateway(["--listen-addr=127.0.0.1:\(proxy.clientPort)"]), "address already in use")
            await expectEnd(try gateway(["--listen-addr=localhost:2379"]), "should not resolve to the gateway")
            await expectEnd(try gateway(["--endpoints=a:b"]), "error parsing endpoint")

            #expect(await proxy.terminate() == 128 + SIGTERM)
        }
    }
}
