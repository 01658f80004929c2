import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests on a real device whose blocks change or cannot be read.
    @Suite("worn disks") struct WornDisks {
        private static let store = "data/member/snap/db"
        private static let log = "data/member/wal/*.wal"
        /// The needle is in a block that holds nothing else.
        private static let value = String(repeating: "-", count: 5000) + "needle" + String(repeating: "-", count: 5000)

        private func fill(_ server: TestServer) async throws {
            try await server.start()
            try await server.asRoot { client in
                for key in ["before", "key", "later"] { try await client.put(key, key == "key" ? Self.value : key) }
            }
            await server.terminate()
        }

        private func expectAll(_ server: TestServer) async throws {
            let values = try await server.asRoot { try await $0.get("key").kvs + $0.get("later").kvs }.map(\.value)
            #expect(values == [Data(Self.value.utf8), Data("later".utf8)])
        }

        @Test(
            "an unreadable block is damage to the start and to doctor, and doctor's remedy loses nothing",
            arguments: [store, log])
        func unreadable(_ file: String) async throws {
            try await WornDisk.withServer { server, disk in
                try await fill(server)
                try await disk.breakBlock(with: "needle", in: file)

                try server.launch()
                #expect(await server.waitForEnd(within: .seconds(60)) == 1)
                #expect(server.logText.split(separator: "\n").last?.contains("the disk cannot read a") == true)

                let doctor = try await Tool.run(["doctor", "--data-dir", disk.directory + "/data"])
                let problem = file == Self.store ? "The store is damaged" : "The log cannot be used"
                #expect(doctor.exitStatus == 1, "\(doctor)")
                #expect(doctor.output.contains("CRITICAL: " + problem), "\(doctor)")

                let remedy = try #require(doctor.output.split(separator: "\n").first { $0.contains("$ martletctl ") })
                let rescued = try TestServer(.martlet)
                let command = remedy.replacing("$ martletctl", with: try Binaries.martlet() + "ctl")
                // This disk takes no new directories, so the result goes to another one, as the manual says.
                let elsewhere = command.replacing(
                    /--data-dir \S+ --replace/, with: "--data-dir " + rescued.folder.path("data"))
                let salvage = try await Shell.run(["sh", "-c", String(elsewhere)])
                #expect(salvage.output.contains("3 keys"), "\(salvage)")
                #expect(salvage.output.contains("Nothing is lost"), "\(salvage)")

                try await rescued.start()
                try await expectAll(rescued)
                await rescued.discard()
            }
        }

        @Test("the background check finds damage that the page cache hides, and heals it in the store and in the log")
        func hiddenDamage() async throws {
            try await WornDisk.withServer { server, disk in
                try await fill(server)
                try await server.start()

                for file in [Self.store, Self.log] { try await disk.changeByte(of: "needle", in: file) }
                try await disk.passHours()

                try await server.waitForLog("the store is damaged on its disk")
                try await server.waitForLog("the log is damaged on its disk")
                let metrics = try await HTTPProbe.get(port: server.clientPort, "/metrics")
                #expect(metrics.body.contains("\nmartlet_disk_damage_healed_total 2\n"))

                let folder = disk.directory + "/data/member/wal"
                try await eventually("the damaged segment is gone") {
                    try FileManager.default.contentsOfDirectory(atPath: folder)
                        .allSatisfy { !$0.hasPrefix("0000000000000001-") }
                }

                await server.killHard()
                try await disk.remount()
                try await server.start()
                try await expectAll(server)
            }
        }
    }
}
