import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests the lines that scripts and alerts search for.
    @Suite("log events") struct LogEventTests {
        @Test("--version begins with etcd's line")
        func version() async throws {
            let result = try await Shell.run([try Binaries.martlet(), "--version"], atMost: .seconds(90))
            #expect(result.exitStatus == 0)
            #expect(result.output.hasPrefix("etcd Version: 3.7.1\nMartlet Version: "))
        }

        @Test("martletctl has the server's version")
        func toolVersion() async throws {
            let server = try await Shell.run([try Binaries.martlet(), "--version"], atMost: .seconds(90)).output
            let tool = try await Tool.succeed(["version"])

            let version = try #require(tool.split(separator: "\n").first?.split(separator: " ").last)
            #expect(server.contains("Martlet Version: \(version)\n"))
        }

        @Test("slow requests, compactions and defragmentations are logged and counted, and no value is logged")
        func events() async throws {
            let flags = ["--warning-apply-duration=1ns", "--warning-unary-request-duration=1us", "--max-wals=7"]
            try await withServer(.martlet, flags + ["--compaction-batch-limit=1", "--compaction-sleep-interval=1ms"]) {
                server in
                let client = try server.client()
                for _ in 0..<4 { try await client.put("k", "secret") }
                try await client.compact(5, isPhysical: true)
                _ = try await client.defragment()
                await client.close()

                try await server.waitForLog("starting Martlet", #""without-effect":{"max-wals":7}"#)
                try await server.waitForLog("serving client traffic insecurely", server.endpoint)
                try await server.waitForLog("apply request took too long", #"put:<key:\"k\" value_size:6>"#)
                try await server.waitForLog("request stats", "/etcdserverpb.KV/Put", #""remote":"127.0.0.1:"#)
                try await server.waitForLog(
                    "finished scheduled compaction", #""compact-revision":5"#, #""number-of-keys-compacted":3"#)
                try await server.waitForLog("finished defragment")

                let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
                for sample in [
                    "etcd_debugging_mvcc_db_compaction_keys_total 3",
                    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count 1",
                    "etcd_disk_backend_defrag_duration_seconds_count 1", "etcd_disk_defrag_inflight 0",
                    #"etcd_server_feature_enabled{name="CompactHashCheck",stage="ALPHA"} 0"#,
                ] {
                    #expect(page.contains("\n\(sample)\n"), "\(sample)")
                }

                await server.terminate()
                #expect(!server.logText.contains("secret"))
                for line in server.logText.split(separator: "\n") {
                    let fields = try #require(JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])
                    #expect(Set(fields.keys).isSuperset(of: ["level", "ts", "caller", "msg"]))
                }
            }
        }

        @Test("the reason of a fatal end is JSON on a terminal too, and reaches a log file")
        func fatalLine() async throws {
            let folder = try TestDirectory("fatal")
            defer { folder.remove() }
            let file = folder.path("file")
            let log = folder.path("m.log")
            try Data().write(to: URL(fileURLWithPath: file))

            let terminal = ["python3", "-c", "import pty, sys; pty.spawn(sys.argv[1:])", try Binaries.martlet()]
            let result = try await Shell.run(
                terminal + ["--data-dir", file + "/data", "--log-outputs=stderr,\(log)"], atMost: .seconds(90))

            for text in [result.output, Shell.read(log)] {
                let levels = try text.split(whereSeparator: \.isNewline).map { line in
                    (try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])?["level"] as? String
                }
                #expect(levels.last == "fatal", "\(text)")
            }
        }

        @Test("the server rotates a full log file")
        func rotation() async throws {
            let folder = try TestDirectory("logs")
            defer { folder.remove() }
            let path = folder.path("m.log")
            try Data(repeating: 10, count: 1 << 20).write(to: URL(fileURLWithPath: path))
            let flags = [
                "--log-outputs=\(path),stderr", "--enable-log-rotation", #"--log-rotation-config-json={"maxsize":1}"#,
            ]

            try await withServer(.martlet, flags + ["--log-format=console"]) { server in
                try await server.waitForLog("\tinfo\t", "\tready to serve client requests")
                #expect(Shell.read(path).prefix { $0 != "\n" }.contains("\tstarting Martlet\t{"))
                #expect(try FileManager.default.contentsOfDirectory(atPath: folder.root).count == 2)
            }
        }
    }
}
