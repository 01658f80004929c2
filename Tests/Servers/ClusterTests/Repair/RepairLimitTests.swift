import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// A repair must not spread wrong data, repeat without limit or wait for a removed member.
    @Suite("what a repair must not do") struct RepairLimitTests {
        private func store(of member: TestMember) -> URL { URL(filePath: member.dataDirectory + "/member/snap/db") }

        private func isCopy(_ member: TestMember) -> Bool {
            FileManager.default.fileExists(atPath: member.dataDirectory + "/member/snap/unconfirmed")
        }

        @Test("a wrong store and its copy do not outvote the right one, and the printed remedy heals both")
        func copyIsNoWitness() async throws {
            try await withCluster(3, ["--feature-gates=InitialCorruptCheck=true"]) { cluster in
                try await surely { try await cluster[0].client.put("the key", "right value") }
                try await cluster.waitUntilEqual()

                let wrong = cluster[0]
                let copy = cluster[1]
                let intact = cluster[2]
                for member in cluster.members { await member.server.terminate() }
                try StoredHashTests.changeValue(in: store(of: wrong))
                try FileManager.default.removeItem(at: store(of: copy))
                for member in [wrong, copy] { try member.server.launch() }
                try await copy.server.waitUntilServing()
                #expect(try await copy.localValue("the key") == "wrong value")

                // The copy must remember what it is.
                await copy.server.terminate()
                try await copy.server.start()

                try await intact.server.start()
                try await copy.server.waitForLog("a copy cannot tell which is right")
                let id = try await copy.id()
                try await eventually("the alarm names the copy") {
                    try await intact.client.alarm(.init()).alarms.map(\.memberID) == [id]
                }
                #expect(try await intact.localValue("the key") == "right value")
                #expect(!intact.server.logText.contains("repairing the store"))

                for member in [wrong, copy] { await member.server.terminate() }
                for member in [wrong, copy] {
                    try FileManager.default.removeItem(at: store(of: member))
                    try member.server.launch()
                }

                for member in [wrong, copy] {
                    try await eventually("\(member.name) has the right value, and is a witness again") {
                        (try? await member.localValue("the key")) == "right value" && !isCopy(member)
                    }
                }
                #expect(try await intact.client.alarm(.init()).alarms.isEmpty)
            }
        }

        @Test(
            "a full disk gets three transfers, none after a restart, and the next when it has room",
            .needsMounts)
        func fullDisk() async throws {
            try await withCluster(3, hasDisks: true) { cluster in
                for number in 0..<8 {
                    try await surely { try await cluster[0].client.put("k\(number)", Data(count: 1 << 20)) }
                }
                try await PoorLinkTests.persist(cluster)

                let member = cluster[2]
                let disk = try #require(member.disk)
                await member.server.terminate()
                try FileManager.default.removeItem(at: store(of: member))
                // This leaves 2 MiB free, which is too little for the store.
                let spare = URL(filePath: disk.directory + "/spare")
                try Data(count: 2 << 20).write(to: spare)
                try await disk.fill()
                try FileManager.default.removeItem(at: spare)

                let port = try FreePorts.next()
                for _ in 0..<2 {
                    await member.server.killHard()
                    try member.server.launch(["--listen-metrics-urls", "http://127.0.0.1:\(port)"])
                    try await eventually("the repair waits for room") {
                        (try? await HTTPProbe.get(port: port, "/version"))?.body.contains("refused 3 stores") == true
                    }
                    #expect(try await HTTPProbe.get(port: port, "/livez").status == 200)
                }
                #expect(member.server.logText.components(separatedBy: "receiving database snapshot").count - 1 == 3)

                try await disk.relieve()
                try await member.server.waitUntilServing()
                #expect(try await member.client.list("k", countOnly: true).count == 8)
            }
        }

        @Test("a member that is left alone does not wait for a removed one to repair it")
        func shrunkToOne() async throws {
            try await withCluster(2, ["--strict-reconfig-check=false"]) { cluster in
                let last = cluster[0]
                let other = cluster[1]
                try await surely { try await last.client.put("the key", "1") }
                let note = URL(filePath: last.dataDirectory + "/member/wal/repair.note")
                let knowsOther = { (try? Data(contentsOf: note))?.range(of: Data(other.peerURL.utf8)) != nil }
                try await eventually("the note names the other member") { knowsOther() }

                try await cluster.remove(try await other.hexID(), through: last)
                try await eventually("the note has forgotten it") { !knowsOther() }

                await last.server.terminate()
                try FileManager.default.removeItem(at: store(of: last))
                try last.server.launch()
                #expect(await last.server.waitForEnd(within: .seconds(60)) == 1)
            }
        }
    }
}
