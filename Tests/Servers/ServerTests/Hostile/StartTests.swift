import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests that a server that cannot start exits at once, gives the reason, and does no harm.
    @Suite("failing starts") struct FailingStarts {
        /// Starts a server on a data directory that may be in use or damaged. Returns its exit status and its log.
        private func start(onDataOf folder: TestDirectory) async throws -> (status: Int32?, log: String) {
            let server = try TestServer(.martlet, dataFolder: folder.root)
            try server.launch()
            let status = await server.waitForEnd(within: .seconds(60))

            let log = server.logText
            await server.discard()
            return (status, log)
        }

        @Test("the error for a damaged file has its name", arguments: ["wal", "snap"])
        func damaged(_ part: String) async throws {
            let server = try await TestServer.started()
            let client = try server.client()
            for number in 0..<100 { try await client.put("key\(number)", "value") }
            await client.close()
            await server.terminate()

            let folder = server.folder.path("data/member/" + part)
            let names = try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
            let name = try #require(names.first { $0.hasSuffix(".wal") || $0 == "db" })
            let handle = try #require(FileHandle(forUpdatingAtPath: folder + "/" + name))
            // These offsets are in the header of a log segment, or in the two meta pages of the store.
            for offset in [40, 4096 + 40] as [UInt64] {
                try handle.seek(toOffset: offset)
                handle.write(Data(repeating: 0xff, count: 16))
            }
            try handle.close()

            let again = try await start(onDataOf: server.folder)
            #expect(again.status == 1)
            #expect(again.log.contains("\(part)/\(name)"), "\(again.log)")
            await server.discard()
        }

        @Test("a port in use is refused", arguments: ["--listen-metrics-urls", "--listen-peer-urls"])
        func port(_ flag: String) async throws {
            try await withServer { server in
                let url = "http://127.0.0.1:\(server.clientPort)"
                let second = try TestServer(.martlet, [flag, url])

                try second.launch()
                #expect(await second.waitForEnd(within: .seconds(60)) == 1)
                let reason = "listen tcp 127.0.0.1:\(server.clientPort): bind: address already in use"
                #expect(second.logText.contains(reason), "\(second.logText)")

                // The error is a JSON record, like all lines of the log.
                let last = second.logText.split(separator: "\n").last.map { Data($0.utf8) } ?? Data()
                let record = try JSONSerialization.jsonObject(with: last) as? [String: Any]
                #expect(record?["level"] as? String == "fatal", "\(second.logText)")
                await second.discard()
            }
        }

        @Test(
            "TLS without a certificate is refused", arguments: ["--listen-metrics-urls", "--listen-client-http-urls"])
        func certificate(_ flag: String) async throws {
            let server = try TestServer(.martlet, [flag, "https://127.0.0.1:\(try FreePorts.next())"])

            try server.launch()
            #expect(await server.waitForEnd(within: .seconds(60)) == 1)
            #expect(server.logText.contains(/--cert-file(,| and) --key-file/), "\(server.logText)")
            await server.discard()
        }

        /// The second start names three members. It must create that cluster, and not resume a one-member cluster left
        /// by the failed start.
        @Test("a failed first start leaves no identity behind", arguments: ["certificate", "peer certificate", "port"])
        func identity(_ fault: String) async throws {
            let folder = try TestDirectory("identity")
            let busy = try await TestServer.started()
            let faults = [
                "certificate": ["--cert-file", "/nofile.crt", "--key-file", "/nofile.key"],
                "peer certificate": ["--peer-cert-file", "/nofile.crt", "--peer-key-file", "/nofile.key"],
                "port": ["--listen-metrics-urls", "http://127.0.0.1:\(busy.clientPort)"],
            ]

            let first = try TestServer(.martlet, try #require(faults[fault]), dataFolder: folder.root)
            try first.launch()
            #expect(await first.waitForEnd(within: .seconds(60)) == 1)

            let peers = "default=http://127.0.0.1:\(first.peerPort),b=http://127.0.0.1:1,c=http://127.0.0.1:2"
            let second = try TestServer(
                .martlet, folder: first.folder, clientPort: first.clientPort, peerPort: first.peerPort,
                arguments: [
                    "--data-dir", folder.path("data"), "--listen-client-urls", first.endpoint,
                    "--advertise-client-urls", first.endpoint, "--initial-cluster", peers,
                    "--listen-peer-urls", "http://127.0.0.1:\(first.peerPort)",
                    "--initial-advertise-peer-urls", "http://127.0.0.1:\(first.peerPort)",
                ])

            try second.launch()
            try await eventually("the second start founds its cluster") {
                second.logText.contains("\"first-start\":\"true\"")
            }

            for server in [second, busy] { await server.discard() }
            folder.remove()
        }

        @Test("a wrong command line gives Go's plain error and exit code, and a log record")
        func usage() async throws {
            let result = try await Shell.run([try Binaries.martlet(), "--no-such-flag"])

            #expect(result.exitStatus == 2)
            #expect(result.errors.hasPrefix("flag provided but not defined: -no-such-flag"))
            #expect(result.errors.contains("{\"level\":\"fatal\""))
        }

        @Test("a part of etcd's data directory is refused, and not served as empty", arguments: ["wal", "snap"])
        func foreignData(_ part: String) async throws {
            let etcd = try await TestServer.started(.etcd)
            await etcd.terminate()
            let folder = etcd.folder
            try FileManager.default.removeItem(atPath: folder.path("data/member/" + part))

            let (status, log) = try await start(onDataOf: folder)
            #expect(status == 1)
            #expect(log.contains("cannot convert etcd's data directory"), "\(log)")
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: folder.path("data")).sorted() == ["lock", "member"])
            folder.remove()
        }
    }

    /// Tests of unusual starts that must work.
    @Suite("unusual starts") struct UnusualStarts {
        @Test("a member with data ignores the flags for its first start, as etcd does")
        func otherFlags() async throws {
            let server = try await TestServer.started()
            let client = try server.client()
            try await client.put("a", "b")
            await client.close()
            await server.terminate()

            try server.launch([
                "--name", "other", "--initial-advertise-peer-urls", "http://127.0.0.1:1",
                "--initial-cluster", "x=http://127.0.0.1:2,y=nonsense", "--initial-cluster-token", "z",
            ])
            try await server.waitUntilServing()

            let again = try server.client()
            #expect(try await again.get("a").kvs.first?.value == Data("b".utf8))
            await again.close()
            await server.discard()
        }

        @Test("a process waits for a data directory in use, and serves when it is free")
        func locked() async throws {
            let first = try await TestServer.started()
            let client = try first.client()
            try await client.put("a", "b")
            await client.close()

            let second = try TestServer(.martlet, dataFolder: first.folder.root)
            let third = try TestServer(.martlet, dataFolder: first.folder.root)
            for server in [second, third] {
                try server.launch()
                try await eventually("it says that it waits") { server.logText.contains("pid \(first.pid)") }
            }

            // A waiting process exits at once after a signal.
            #expect(await third.terminate() == 128 + SIGTERM)
            #expect(second.isRunning)

            await first.terminate()
            try await second.waitUntilServing()
            let again = try second.client()
            #expect(try await again.get("a").kvs.first?.value == Data("b".utf8))
            await again.close()
            for server in [second, third, first] { await server.discard() }
        }

        @Test("--initial-cluster gives a warning if its members differ from the stored ones")
        func otherMembers() async throws {
            let server = try await TestServer.started()
            await server.terminate()
            #expect(!server.logText.contains("--initial-cluster is ignored"))

            try server.launch(["--initial-cluster", "default=http://127.0.0.1:\(server.peerPort),b=http://127.0.0.1:1"])
            try await server.waitUntilServing()
            #expect(server.logText.contains("--initial-cluster is ignored"), "\(server.logTail)")
            await server.discard()
        }

        @Test("the data directory is created with its parents, and only its owner can open it")
        func directories() async throws {
            let folder = try TestDirectory("parents")
            let server = try TestServer(.martlet, dataFolder: folder.path("a/b"))
            try await server.start(within: .seconds(60))
            await server.terminate()

            let data = folder.path("a/b/data")
            func mode() throws -> Int? {
                (try FileManager.default.attributesOfItem(atPath: data)[.posixPermissions] as? NSNumber)?.intValue
            }
            #expect(try mode() == 0o700)

            // Permissions that an operator has set, or that a volume's group needs, are kept.
            try FileManager.default.setAttributes([.posixPermissions: 0o2775], ofItemAtPath: data)
            try await server.start(within: .seconds(60))
            #expect(try mode() == 0o2775)
            #expect(server.logText.contains("has mode 2775"), "\(server.logText)")

            await server.discard()
            folder.remove()
        }

        @Test("a request of the maximum size is accepted")
        func largeRequest() async throws {
            let server = try await TestServer.started(.martlet, ["--max-request-bytes", "\(48 << 20)"])
            let client = try server.client(timeoutSeconds: 60)

            try await client.put("large", Data(repeating: 7, count: 40 << 20))
            #expect(try await client.get("large").kvs.first?.value.count == 40 << 20)

            await client.close()
            await server.discard()
        }
    }
}
