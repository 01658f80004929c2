import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The directory that `scripts/clients` fills.
let clientsFolder = Repository.path(".build/clients")
let needsClients = ConditionTrait.needs("the clients in .build/clients") {
    FileManager.default.fileExists(atPath: clientsFolder)
}

extension ClusterTests {
    /// Programs that use the JSON gateway and share no code with Martlet.
    @Suite("clients of the JSON gateway", needsClients) struct OtherClientsTests {
        private static let python = """
            import os, queue, sys, etcd3gw
            from etcd3gw.watch import Watcher
            # The watcher's thread must not keep a failed run alive.
            sys.excepthook = lambda *error: (sys.__excepthook__(*error), os._exit(1))
            client = etcd3gw.client(host="127.0.0.1", port=int(sys.argv[1]), timeout=60)
            assert client.status()["leader"] == client.members()[0]["ID"]
            assert client.create("k/a", "1") and not client.create("k/a", "2")
            assert client.replace("k/a", "1", "3") and not client.replace("k/a", "1", "4")
            lease = client.lease(ttl=600)
            client.put("k/b", b"\\x00\\xff", lease=lease)
            assert lease.refresh() == 600 and lease.ttl() > 0 and lease.keys() == [b"k/b"]
            assert [value for value, _ in client.get_prefix("k/", sort_order="descend")] == [b"\\x00\\xff", b"3"]

            events = queue.Queue()
            watcher = Watcher(client, "k/", events.put, range_end="k0", start_revision=1)
            def seen():
                event = events.get(timeout=60)
                return event.get("type"), event["kv"]["key"], event["kv"].get("value")
            assert [seen()[2] for _ in range(3)] == [b"1", b"3", b"\\x00\\xff"]
            lease.revoke()
            assert seen() == ("DELETE", b"k/b", None) and lease.refresh() == -1
            for size in 10, 100_000, 1_000_000:
                client.put("k/c", "x" * size)
                assert seen() == (None, b"k/c", b"x" * size)
            watcher.stop()

            first, second = client.lock("l", ttl=600), client.lock("l", ttl=600)
            assert first.acquire() and not second.acquire() and first.release() and second.acquire()
            assert client.delete_prefix("k/") and client.get("k/a") == []
            """

        @Test("etcd3gw uses keys, transactions, leases, watches and locks", arguments: TestServer.Kind.allCases)
        func etcd3gw(kind: TestServer.Kind) async throws {
            try await withServer(kind) { server in
                let result = try await Shell.run(
                    ["python3", "-", "\(server.clientPort)"],
                    environment: ["PYTHONPATH": clientsFolder + "/python", "no_proxy": "*"], input: Self.python,
                    atMost: .seconds(180))

                #expect(result.exitStatus == 0, "\(result.errors)")
            }
        }

        @Test("curl writes and watches", arguments: ["--http1.0", "--http1.1", "--http2", "--http2-prior-knowledge"])
        func curl(version: String) async throws {
            try await withServer { server in
                let curl = ["curl", "--silent", "--show-error", "--fail", "--no-buffer", "--noproxy", "*", version]
                let events = server.folder.path("events")
                let watch = try ChildProcess(
                    curl + [server.endpoint + "/v3/watch", "-d", #"{"create_request": {"key": "YQ=="}}"#],
                    output: events, errors: events)
                try await eventually("the watch is created") { Shell.read(events).contains(#""created":true"#) }

                // With more than 1 MiB, curl asks for "100 Continue" first.
                let value = String(repeating: "eHh4", count: 270_000)
                let put = try await Shell.run(
                    curl + [server.endpoint + "/v3/kv/put", "--expect100-timeout", "600", "-d", "@-"],
                    input: #"{"key": "YQ==", "value": "\#(value)"}"#)
                #expect(put.output.contains(#""revision":"2""#), "\(put)")

                let end = Array(#""\#(value)"}}]}}\#n"#.utf8)
                try await eventually("the event has come") {
                    FileManager.default.contents(atPath: events).map { Array($0.suffix(end.count)) } == end
                }
                #expect(watch.exitStatus == nil)
            }
        }
    }
}
