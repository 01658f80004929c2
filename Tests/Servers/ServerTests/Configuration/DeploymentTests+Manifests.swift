import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

/// Runs the deployments of the manifests with their flags and certificates, on ports and in directories of the test.
extension ServerTests.Deployments {
    private static let widgets = Resource(group: "example.com", name: "widgets")
    private static let widget = Unstructured(
        apiVersion: "example.com/v1", kind: "Widget", name: "a", namespace: "default")

    /// Makes the certificates with the script of the Job.
    private static func certificates(_ folder: TestDirectory) async throws {
        let objects = try ManifestFiles.documents("deploy/kubernetes/certificates-job.yaml")
        let script = objects.compactMap { $0["data"]?["make.sh"]?.string }.first
        let made = try await Shell.run(
            ["sh", "-s", "files-only"], environment: ["WORK": folder.root], input: try #require(script))
        guard made.exitStatus == 0 else { throw TestFailure("the script fails: \(made.errors)") }
    }

    /// Runs `body` with a client that has the Job's certificate, and closes the client afterwards.
    private static func withClient(
        _ folder: TestDirectory, _ endpoints: [String], _ body: (ObjectStore) async throws -> Void
    ) async throws {
        let tls = RemoteOptions.TLSOptions(
            trustedCAFile: folder.path("ca.crt"), certificateFile: folder.path("client.crt"),
            keyFile: folder.path("client.key"))
        var options = RemoteOptions(endpoints: endpoints, tls: tls)
        options.requestTimeout = .seconds(60)
        let store = try ObjectStore.remote(options)

        do {
            try await body(store)
        } catch {
            await store.close()
            throw error
        }
        await store.close()
    }

    /// Launches a server with the flags of a manifest. Values that belong to the cluster are replaced.
    private static func launch(
        _ flags: [String], _ folder: TestDirectory, _ replacements: [(String, String)], clientPort: Int, peerPort: Int
    ) throws -> ServerProcess {
        let words = flags.map { flag in
            replacements.reduce(flag) { $0.replacingOccurrences(of: $1.0, with: $1.1) }
        }
        var settings = ServerProcess.Settings(
            commandLine: [try Binaries.martlet()] + words, folder: folder.root, clientPort: clientPort,
            peerPort: peerPort)
        settings.logName = "log-\(clientPort)"

        let server = ServerProcess(settings)
        try server.launch()
        return server
    }

    private static func flags(of file: String) throws -> [String] {
        let containers = try ManifestFiles.documents(file).flatMap { ManifestFiles.containers(in: $0) }
        let words = containers.compactMap { $0["command"]?.array?.compactMap(\.string) }
        return Array(try #require(words.first { $0.first == "martlet" }).dropFirst())
    }

    private static func wait(until server: ServerProcess, serves store: ObjectStore) async throws {
        try await server.waitUntilServing(within: .seconds(60)) { (try? await store.currentResourceVersion()) != nil }
    }

    private static func freePorts(_ count: Int) throws -> [Int] {
        try (0..<count).map { _ in try FreePorts.next() }
    }

    @Test("the static pod's flags start a member that answers its probes and its clients")
    func kubeadm() async throws {
        let folder = try TestDirectory("store")
        defer { folder.remove() }
        try await Self.certificates(folder)

        let ports = try Self.freePorts(3)
        let client = ports[0]
        let peer = ports[1]
        let metrics = ports[2]
        let server = try Self.launch(
            Self.flags(of: "deploy/kubeadm/etcd.yaml"), folder,
            [
                (",https://NODE_IP:2379", ""), ("NODE_IP", "127.0.0.1"), ("NODE_NAME", "node"),
                (":2379", ":\(client)"), (":2380", ":\(peer)"), (":2381", ":\(metrics)"),
                ("/etc/kubernetes/pki/etcd", folder.root), ("/var/lib/etcd", folder.path("data")),
            ], clientPort: client, peerPort: peer)
        defer { withExtendedLifetime(server) {} }

        try await Self.withClient(folder, ["https://127.0.0.1:\(client)"]) { store in
            try await Self.wait(until: server, serves: store)
            try await store.objects(Self.widgets).create(Self.widget)

            for path in ["/livez", "/readyz", "/health", "/metrics"] {
                #expect(try await HTTPProbe.get(port: metrics, path).status == 200)
            }
            #expect(try await HTTPProbe.get(port: metrics, "/version").body.contains("\"etcdserver\":\"3."))
        }
    }

    @Test("the StatefulSet's flags and certificates make a cluster of three")
    func cluster() async throws {
        let folder = try TestDirectory("store")
        defer { folder.remove() }
        try await Self.certificates(folder)

        // There are three ports each for clients, peers and metrics, in this order.
        let ports = try Self.freePorts(9)
        let flags = try Self.flags(of: "deploy/kubernetes/statefulset.yaml")

        var servers: [ServerProcess] = []
        for member in 0..<3 {
            var replacements = [("$(POD_NAME)", "martlet-\(member)")]
            for other in 0..<3 {
                let host = "martlet-\(other).martlet.martlet.svc"
                replacements.append(("\(host):2380", "127.0.0.1:\(ports[3 + other])"))
                replacements.append(("\(host):2379", "127.0.0.1:\(ports[other])"))
            }
            replacements += [
                ("0.0.0.0:2379", "127.0.0.1:\(ports[member])"), ("0.0.0.0:2380", "127.0.0.1:\(ports[3 + member])"),
                ("0.0.0.0:2381", "127.0.0.1:\(ports[6 + member])"),
                ("/etc/martlet/server/ca", folder.path("ca")), ("/etc/martlet/peer/ca", folder.path("ca")),
                ("/etc/martlet/server/tls", folder.path("server")), ("/etc/martlet/peer/tls", folder.path("peer")),
                ("/var/lib/martlet", folder.path("data-\(member)")),
            ]

            // This directory replaces the volume.
            try FileManager.default.createDirectory(
                atPath: folder.path("data-\(member)"), withIntermediateDirectories: true)
            servers.append(
                try Self.launch(flags, folder, replacements, clientPort: ports[member], peerPort: ports[3 + member]))
        }
        defer { withExtendedLifetime(servers) {} }

        let endpoints = (0..<3).map { "https://127.0.0.1:\(ports[$0])" }
        try await Self.withClient(folder, endpoints) { store in
            try await Self.wait(until: servers[0], serves: store)
            let widgets = store.objects(Self.widgets)
            let created = try await widgets.create(Self.widget)

            for (number, endpoint) in endpoints.enumerated() {
                try await Self.withClient(folder, [endpoint]) { member in
                    try await Self.wait(until: servers[number], serves: member)
                    let seen = try await member.objects(Self.widgets).get("a", namespace: "default")
                    #expect(seen == created)
                }
            }

            try Self.checkMonitoring(try await HTTPProbe.get(port: ports[7], "/metrics").body)

            // One member is down. The store asks it first, and its calls then go to the others.
            await servers[0].killHard()
            try await Self.wait(until: servers[1], serves: store)
            try await widgets.guaranteedUpdate("a", namespace: "default") { $0["size"] = 1 }
            #expect(try await widgets.get("a", namespace: "default")["size"] == 1)

            // The last member is alone. It cannot serve linearizable reads, but Kubernetes must not kill it.
            await servers[1].killHard()
            let alone = ports[8]
            try await Self.waitFor(alone, "/readyz", status: 503)
            #expect(try await HTTPProbe.get(port: alone, "/livez").status == 200)
        }
    }

    private static func waitFor(_ port: Int, _ path: String, status: Int) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        while ContinuousClock.now < deadline {
            if (try? await HTTPProbe.get(port: port, path).status) == status { return }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw TestFailure("\(path) does not come to \(status)")
    }

    /// Checks that the rules and the dashboard only use exported metrics and labels, and that they use each metric
    /// according to its type.
    private static func checkMonitoring(_ page: String) throws {
        let exported = ExportedMetrics(page: page)
        var used: Set<String> = []
        for expression in try ManifestFiles.expressions() {
            #expect(exported.complaints(expression, used: &used) == [], "\(expression)")
        }
        #expect(used.count > 25)
    }

    @Test("the Job makes missing certificates with the same authority, and replaces none")
    func certificatesAgain() async throws {
        let folder = try TestDirectory("store")
        defer { folder.remove() }

        // A fake kubectl that stores secrets in directories.
        let kubectl = """
            #!/bin/sh
            shift 2; verb=$1; shift; [ "$1" = secret ] && shift; [ "$1" = generic ] && shift
            at=\(folder.root)/secrets/$1; shift
            case $verb in
            get) [ -d $at ] || exit 1
                case "${2:-}" in
                "") ;;
                *crt*) base64 < $at/tls.crt ;;
                *key*) base64 < $at/tls.key ;;
                esac ;;
            create) mkdir $at || exit 1
                for file; do file=${file#--from-file=}; cp "${file#*=}" $at/${file%%=*}; done ;;
            *) exit 1 ;;
            esac
            """

        for name in ["bin", "secrets", "work"] {
            try FileManager.default.createDirectory(atPath: folder.path(name), withIntermediateDirectories: true)
        }
        try kubectl.write(toFile: folder.path("bin/kubectl"), atomically: true, encoding: .utf8)

        let objects = try ManifestFiles.documents("deploy/kubernetes/certificates-job.yaml")
        let scripts = objects.compactMap { $0["data"]?["make.sh"]?.string }
        let script = try #require(scripts.first)
        func make() async throws {
            let path = folder.path("bin") + ":" + (Binaries.environment("PATH") ?? "/usr/bin:/bin")
            let line = "chmod 755 \(folder.path("bin/kubectl")); rm -f $WORK/*; exec sh -s"
            let made = try await Shell.run(
                ["sh", "-c", line], environment: ["WORK": folder.path("work"), "PATH": path], input: script)
            if made.exitStatus != 0 { throw TestFailure("the script fails: \(made.errors)") }
        }

        func file(_ name: String) -> Data? { FileManager.default.contents(atPath: folder.path("secrets/" + name)) }

        try await make()
        let names = ["martlet-ca", "martlet-server-tls", "martlet-peer-tls", "martlet-client-tls"]
        let before = names.map { file("\($0)/tls.crt") }
        #expect(!before.contains(nil))

        try FileManager.default.removeItem(atPath: folder.path("secrets/martlet-server-tls"))
        try await make()

        let after = names.map { file("\($0)/tls.crt") }
        #expect(after[0] == before[0])
        #expect(after[1] != before[1])
        #expect(after[2...] == before[2...])
        for name in names.dropFirst() {
            #expect(file("\(name)/ca.crt") == before[0])
            let verified = try await Shell.run([
                "openssl", "verify", "-CAfile", folder.path("secrets/martlet-ca/tls.crt"),
                folder.path("secrets/\(name)/tls.crt"),
            ])
            #expect(verified.exitStatus == 0, "\(name): \(verified.output) \(verified.errors)")
        }
    }

    @Test("the certificates of both kinds name all hosts that clients and members use")
    func names() async throws {
        let folder = try TestDirectory("store")
        defer { folder.remove() }
        try await Self.certificates(folder)

        let managed = try ManifestFiles.documents("deploy/kubernetes/certificates-cert-manager.yaml").first {
            $0["metadata"]?["name"]?.string == "martlet-server"
        }
        let patterns = Set(managed?["spec"]?["dnsNames"]?.array?.compactMap(\.string) ?? [])

        for host in [
            "martlet-0.martlet.martlet.svc", "martlet-2.martlet.martlet.svc.cluster.local", "martlet.martlet.svc",
            "martlet-client.martlet.svc", "martlet-client.martlet.svc.cluster.local", "localhost",
        ] {
            let wildcard = "*" + host.drop { $0 != "." }
            #expect(patterns.contains(host) || patterns.contains(wildcard), "\(host)")
            let checked = try await Shell.run([
                "openssl", "x509", "-noout", "-checkhost", host, "-in", folder.path("server.crt"),
            ])
            #expect(checked.output.contains("does match"), "\(host): \(checked.output)")
        }
    }

    @Test("the server notifies systemd when it serves clients, and not before it has a leader")
    func notify() async throws {
        #expect(try ManifestFiles.text("deploy/systemd/martlet.service").contains("\nType=notify\n"))

        let folder = try TestDirectory("store")
        defer { folder.remove() }

        // The test takes systemd's place at the notification socket.
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let path = Array(folder.path("notify").utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0
            }
        }
        #expect(bound)

        var timeout = timeval(tv_sec: 60, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))

        let members = try (0..<2).map { number in
            ServerProcess(
                try .init(command: [Binaries.martlet()], folder: folder.path("m\(number)"), name: "m\(number)"))
        }
        defer { withExtendedLifetime(members) {} }
        let metricsPorts = try Self.freePorts(2)
        let cluster = members.map(\.settings.clusterEntry).joined(separator: ",")
        for (number, socketPath) in [folder.path("notify"), ""].enumerated() {
            members[number].settings.initialCluster = cluster
            members[number].settings.flags = ["--listen-metrics-urls=http://127.0.0.1:\(metricsPorts[number])"]
            members[number].settings.environment = ["NOTIFY_SOCKET": socketPath]
        }

        // Without the second member the server is alive and takes part in elections.
        try members[0].launch()
        try await Self.waitFor(metricsPorts[0], "/livez", status: 200)
        var buffer = [UInt8](repeating: 0, count: 256)
        #expect(recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT)) < 0, "ready without a leader")

        try members[1].launch()
        let notification = try await onThread {
            var bytes = [UInt8](repeating: 0, count: 256)
            let count = recv(descriptor, &bytes, bytes.count, 0)
            return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
        }
        #expect(notification == "READY=1")
        #expect(try await HTTPProbe.get(port: members[0].settings.clientPort, "/readyz").status == 200)
    }
}
