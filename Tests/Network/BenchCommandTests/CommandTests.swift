import ArgumentParser
import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletToolSupport
import NIOCore
import Testing

@testable import martlet_bench

/// The options of `martlet-bench`, and the keys that a run leaves in the store.
struct CommandTests {
    @Test("a workload's help lists the options that it has, with its own defaults")
    func help() {
        let put = PutCommand.helpMessage(includeHidden: false, columns: 200)
        #expect(put.contains("--key-size"))
        #expect(put.contains("each connection. (default: 100)"))
        for option in ["--consistency", "--no-fill", "--watchers", "--objects", "--limit"] {
            #expect(!put.contains(option), "put has no \(option)")
        }

        let list = ListCommand.helpMessage(includeHidden: false, columns: 200)
        #expect(list.contains("--consistency"))
        #expect(!list.contains("--key-size"))
        #expect(!list.contains("--sequential-keys"))
        #expect(list.contains("Calls in flight on each connection. (default: 1)"))

        #expect(WatchCommand.helpMessage(includeHidden: false, columns: 200).contains("0 for none. (default: 500"))
        #expect(!KubeCommand.helpMessage(includeHidden: false, columns: 200).contains("--val-size"))
    }

    @Test("a run is bounded by time unless a number of calls is given")
    func bounds() throws {
        let plain = try LoadOptions<StandardDefaults>.parse([]).settings
        #expect(plain.total == nil)
        #expect(plain.duration == .seconds(10))
        #expect(plain.clients == 100)

        let counted = try LoadOptions<StandardDefaults>.parse(["--total", "5", "--clients", "7"]).settings
        #expect(counted.total == 5)
        #expect(counted.duration == nil)
        #expect(counted.clients == 7)

        #expect(throws: (any Error).self) { try KeyOptions.parse(["--key-size", "1", "--key-space-size", "37"]) }
    }

    @Test("numbers with which a workload cannot run are refused")
    func badNumbers() throws {
        for flag in ["--streams=-1", "--streams=0", "--watchers=-1"] {
            #expect(throws: (any Error).self) { try WatchCommand.parse([flag]) }
        }
        for flag in ["--limit=-1", "--rw-ratio=-1", "--rw-ratio=inf", "--rw-ratio=nan"] {
            #expect(throws: (any Error).self) { try TxnMixedCommand.parse([flag]) }
        }

        #expect(try WatchCommand.parse(["--watchers=0"]).watchers == 0)
        #expect(try TxnMixedCommand.parse(["--limit=0", "--rw-ratio=0"]).limit == 0)
    }

    @Test("range puts all keys, even if the loops cannot share them equally")
    func unevenFill() async throws {
        try await withServer { server in
            let result = try await Shell.run([
                try Binaries.martlet() + "-bench", "range", "--endpoints", server.endpoint, "--key-space-size=11",
                "--loops=4", "--total=20", "--warm-up=0s", "--keep",
            ])
            #expect(result.exitStatus == 0, "\(result)")

            let client = try server.client()
            #expect(try await client.list("/martlet-bench/").count == 11)
            await client.close()
        }
    }

    @Test("a comparison never uses a directory that may exist")
    func workDirectory() throws {
        let options = try CompareOptions.parse(["--martlet", "a", "--etcd", "b", "--work", "work"])
        let directories = Set((0..<2).map { _ in options.paths(isMartlet: false).directory })

        #expect(directories.count == 2)
        #expect(directories.allSatisfy { $0.hasPrefix("work/etcd-") })
    }

    @Test("kube deletes no key that another client writes during a run, or after one that was killed")
    func foreignKeys() async throws {
        try await withServer { server in
            let client = try server.client()
            let log = server.folder.path("bench")
            let command = [
                try Binaries.martlet() + "-bench", "kube", "--endpoints", server.endpoint, "--duration", "2m",
                "--conns", "1", "--clients", "1", "--rate", "100", "--objects", "100",
            ]

            let bench = try ChildProcess(command, output: log, errors: log)
            try await eventually("the run writes") { try await client.list("/registry/").count > 70 }
            _ = try await client.put("/registry/ranges/serviceips", "real")
            bench.signal(SIGTERM)
            #expect(await bench.wait(atMost: .seconds(60)) == 128 + SIGTERM)
            #expect(try await client.list("/registry/").kvs.map(\.value) == [Data("real".utf8)])

            // A killed run of release 0.7.0 has left this key, as a claim to the whole prefix.
            _ = try await client.put("martlet-bench-kube", "")
            #expect(try await Shell.run(command).errors.contains("/registry has 1 keys"))
            #expect(try await client.list("/registry/").count == 1)
            await client.close()
        }
    }

    @Test("a run whose store crashes prints its report, and fails")
    func crashedStore() async throws {
        try await withServer { server in
            let client = try server.client()
            let report = server.folder.path("report")
            let bench = try ChildProcess(
                [
                    try Binaries.martlet() + "-bench", "put", "--endpoints", server.endpoint, "--duration", "5s",
                    "--warm-up", "0s", "--conns", "1", "--clients", "1", "--rate", "100", "--json",
                ], output: report, errors: server.folder.path("errors"))

            try await eventually("the run writes") { try await client.list("/martlet-bench/").count > 1 }
            await client.close()
            await server.killHard()

            #expect(await bench.wait(atMost: .seconds(60)) == 1)
            #expect(Shell.read(report).contains("the workload's keys were not removed"))
        }
    }

    @Test("an interrupted run removes its keys", .timeLimit(.minutes(2)), arguments: [SIGINT, SIGTERM])
    func interrupt(signal: Int32) async throws {
        try await withServer { server in
            let client = try server.client()
            func keyCount() async throws -> Int64 {
                var request = Etcdserverpb_RangeRequest()
                request.key = Data([0])
                request.rangeEnd = Data([0])
                request.countOnly = true
                return try await client.range(request).count
            }

            let log = server.folder.path("bench")
            let bench = try ChildProcess(
                [
                    try Binaries.martlet() + "-bench", "put", "--endpoints", server.endpoint, "--duration", "2m",
                    "--conns", "1", "--clients", "1", "--rate", "500",
                ], output: log, errors: log)
            while try await keyCount() == 0 {
                try #require(bench.exitStatus == nil, "\(Shell.read(log))")
                try await Task.sleep(for: .milliseconds(20))
            }

            bench.signal(signal)
            #expect(await bench.wait(atMost: .seconds(60)) == 128 + signal)
            #expect(try await keyCount() == 0)
            await client.close()
        }
    }
}
