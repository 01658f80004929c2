import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import Testing

extension ClusterTests {
    /// Members that need entries which the leader's log no longer contains.
    @Suite("members that catch up by a snapshot") struct CatchUpTests {
        @Test("a member whose event loops wake up late closes its old store before it installs a snapshot")
        func lateEventLoops() async throws {
            let library = try await SlowDisk.build("late-wakeups")
            try await withCluster(1) { cluster in
                let newcomer = try await cluster.newcomer()
                try await cluster.add(newcomer, through: cluster[0], isLearner: true)

                // With this interval, a tick is due whenever a loop wakes up.
                let flags = ["--data-dir", newcomer.dataDirectory, "--watch-progress-notify-interval=200ms"]
                let late = try TestServer(
                    .martlet, folder: newcomer.server.folder, clientPort: newcomer.server.clientPort,
                    peerPort: newcomer.server.peerPort, arguments: newcomer.arguments + flags,
                    environment: ["LD_PRELOAD": library])

                try late.launch()
                let installed: Void? = try? await late.waitForLog("applied snapshot")
                await late.killHard()

                #expect(installed != nil, "\(late.logTail)")
                #expect(!late.logText.contains("the old store stays open"), "\(late.logTail)")
            }
        }

        @Test("a member that was down while the log was truncated catches up by a snapshot")
        func snapshotCatchUp() async throws {
            try await withCluster(3) { cluster in
                let (leader, followers) = try await cluster.roles()
                let away = followers[0]
                try await surely { try await leader.client.put("before", "1") }
                await away.server.killHard()

                // Writes more than the 256 MiB of log that members keep, plus the unfinished segments.
                let client = cluster.client([leader], timeoutSeconds: 30)
                let value = Data(repeating: 0x5a, count: 1 << 20)
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for writer in 0..<4 {
                        group.addTask {
                            for number in 0..<120 {
                                // So many writes may slow the disk down until leadership moves.
                                try await eventually("a write is taken") {
                                    (try? await client.put("big/\(writer)/\(number % 4)", value)) != nil
                                }
                            }
                        }
                    }
                    try await group.waitForAll()
                }

                try await client.compact(try await client.get("before").header.revision)
                let first = try await surely { try await client.put("after", "1") }
                await client.close()

                try away.server.launch()
                try await away.waitUntilAnswering()

                // These reads wait for entries that are only in the snapshot. They delay the restart that installs the
                // snapshot, and meanwhile the leader offers a second snapshot.
                let patient = cluster.client([away], timeoutSeconds: 60)
                let reads = Task {
                    await withTaskGroup { group in
                        for _ in 0..<4 { group.addTask { _ = try? await patient.get("after") } }
                    }
                }
                try await eventually("the member has caught up") {
                    guard away.isRunning else { throw TestFailure("the member ended") }
                    return (try? await away.localValue("after")) == "1"
                }
                await reads.value
                await patient.close()
                try await away.server.waitUntilServing()

                #expect(away.server.logText.contains("applying snapshot"), "the log was not cut")
                let (next, attempts) = try await counted { try await away.client.put("from it", "1") }
                #expect((1...attempts).contains(Int(next - first)))
                #expect(try await away.client.list("big/", countOnly: true).count == 16)
                try await cluster.waitUntilEqual()

                // The leader now knows the member's position, so it sends further entries from its log.
                let offers = away.server.logText.components(separatedBy: "receiving database snapshot").count
                for number in 0..<3 {
                    try await surely { try await leader.client.put("one more", "\(number)") }
                    try await cluster.waitUntilEqual()
                }
                #expect(away.server.logText.components(separatedBy: "receiving database snapshot").count == offers)

                // The member restarts from the installed snapshot.
                await away.server.killHard()
                try await away.server.start()
                try await cluster.waitUntilEqual()
            }
        }
    }
}
