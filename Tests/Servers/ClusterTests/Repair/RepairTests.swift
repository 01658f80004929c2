import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ClusterTests {
    /// A member replaces a damaged store with one from a peer.
    @Suite("members that replace their store") struct RepairTests {
        /// Writes a value, and stops a member whose store has it.
        private func stopped(in cluster: TestCluster) async throws -> (TestMember, store: URL) {
            try await surely { try await cluster[0].client.put("the key", "right value") }
            try await cluster.waitUntilEqual()
            await cluster[2].server.terminate()
            return (cluster[2], URL(filePath: cluster[2].dataDirectory + "/member/snap/db"))
        }

        private func flipBit(in file: URL) throws {
            var bytes = try Data(contentsOf: file)
            while let value = bytes.range(of: Data("right value".utf8)) { bytes[value.lowerBound] ^= 1 }
            try bytes.write(to: file)
        }

        private func expectRefusal(_ member: TestMember, _ flags: [String] = [], _ reason: String) async throws {
            try member.server.launch(flags)
            #expect(await member.server.waitForEnd(within: .seconds(60)) == 1)
            #expect(member.server.logText.split(separator: "\n").last?.contains(reason) == true)
        }

        /// Makes an HTTP/1.1 request on a connection that stays open, and returns the first part of the response.
        private func get(_ path: String, on socket: RawSocket) async throws -> String {
            try await onThread {
                try socket.send(Array("GET \(path) HTTP/1.1\r\nhost: localhost\r\n\r\n".utf8))
                var text = ""
                while !text.hasSuffix("ok\n"), let part = socket.receive(), !part.isEmpty {
                    text += String(decoding: part, as: UTF8.self)
                }
                return text
            }
        }

        private func openStores(of member: TestMember) throws -> Set<String> {
            let folder = "/proc/\(member.server.pid)/fd/"
            let targets = try FileManager.default.contentsOfDirectory(atPath: folder).compactMap {
                try? FileManager.default.destinationOfSymbolicLink(atPath: folder + $0)
            }
            return Set(targets.filter { $0.contains("/snap/") }.map { URL(filePath: $0).lastPathComponent })
        }

        @Test("a damaged, empty or missing store is repaired, but not a fourth time, and not against the flag")
        func damage() async throws {
            try await withCluster(3) { cluster in
                let (member, store) = try await stopped(in: cluster)
                try flipBit(in: store)
                let damaged = try Data(contentsOf: store)
                try await expectRefusal(member, ["--auto-repair=false"], "--auto-repair=false")

                for round in 0..<3 {
                    if round == 1 { try Data().write(to: store) }
                    if round == 2 { try FileManager.default.removeItem(at: store.deletingLastPathComponent()) }
                    try await surely { try await cluster[0].client.put("missed", "\(round)") }

                    try await member.server.start()
                    #expect(try await member.localValue("the key") == "right value")
                    #expect(try await member.localValue("missed") == "\(round)")
                    if round == 0 { #expect(try Data(contentsOf: store.appendingPathExtension("damaged")) == damaged) }
                    await member.server.terminate()
                }

                try flipBit(in: store)
                try await expectRefusal(member, [], "repaired 3 times within a day")
            }
        }

        @Test("doctor shows the repair of a member that waits for the others")
        func waitingRepair() async throws {
            try await withCluster(3) { cluster in
                let (member, store) = try await stopped(in: cluster)
                for other in cluster.members.prefix(2) { await other.server.killHard() }
                try FileManager.default.removeItem(at: store)

                let url = "http://127.0.0.1:\(try FreePorts.next())"
                try member.server.launch(["--listen-metrics-urls", url])
                try await eventually("the repair has begun") {
                    member.server.logText.contains("repairing the store")
                }

                let doctor = try await Shell.run([try Binaries.martlet() + "ctl", "doctor", "--endpoints", url])
                #expect(doctor.exitStatus == 1)
                #expect(doctor.output.contains("1. CRITICAL: This member repairs its store"))
                #expect(!doctor.output.contains("cannot be reached"))
            }
        }

        @Test("a member is not repaired from a cluster that was founded again")
        func otherFounding() async throws {
            try await withCluster(3) { cluster in
                let (member, store) = try await stopped(in: cluster)
                try flipBit(in: store)
                let damaged = try Data(contentsOf: store)

                for other in cluster.members.prefix(2) { await other.server.killHard() }
                for other in cluster.members.prefix(2) {
                    try other.wipe()
                    try other.server.launch()
                }
                for other in cluster.members.prefix(2) { try await other.server.waitUntilServing() }

                try await expectRefusal(member, [], "bootstrapped separately")
                #expect(try Data(contentsOf: store) == damaged)
            }
        }

        @Test("a store that differs is repaired, while connections stay open and counters go on")
        func difference() async throws {
            try await withCluster(3) { cluster in
                let (member, store) = try await stopped(in: cluster)
                try StoredHashTests.changeValue(in: store)
                try await member.server.start()
                let port = member.server.clientPort
                let id = try await member.id()
                #expect(try await member.localValue("the key") == "wrong value")

                for _ in 0..<5 { try await surely { try await member.client.put("counted", "1") } }
                let series = ["etcd_mvcc_put_total", "etcd_disk_wal_fsync_duration_seconds_count"]
                var before: [Double] = []
                for name in series { before.append(try await HTTPProbe.metric(port: port, name)) }

                let probes = try RawSocket(port: port)
                let watch = try RawCall(port: port, path: "/etcdserverpb.Watch/Watch", message: Data([0x0a, 0]))
                // The alarm travels on another connection, and must not overtake the watch.
                try await eventually("the watch exists") {
                    try await HTTPProbe.metric(port: port, "etcd_debugging_mvcc_watcher_total") == 1
                }

                _ = try await cluster[0].client.alarm(
                    .with { ($0.action, $0.alarm, $0.memberID) = (.activate, .corrupt, id) })
                try await eventually("the member has the right value again") {
                    let answer = try await get("/livez", on: probes)
                    #expect(answer.hasPrefix("HTTP/1.1 200"))
                    return (try? await member.localValue("the key")) == "right value"
                }

                // The stream ends, but the server neither closes the connection nor sends GOAWAY.
                #expect(try await onThread { try watch.drain() } > 0)
                #expect(try await cluster[0].client.alarm(.init()).alarms.isEmpty)
                for (name, count) in zip(series, before) {
                    #expect(try await HTTPProbe.metric(port: port, name) >= count, "\(name)")
                }
                #expect(try openStores(of: member) == ["db"])
                try await cluster.waitUntilEqual()
            }
        }

        @Test("a snapshot is installed without closing the probes' connection, and the old store is closed")
        func snapshot() async throws {
            try await withCluster(1) { cluster in
                try await surely { try await cluster[0].client.put("the key", "right value") }
                let newcomer = try await cluster.newcomer()
                let port = try FreePorts.next()
                try await cluster.add(newcomer, through: cluster[0])

                try newcomer.server.launch(["--listen-metrics-urls", "http://127.0.0.1:\(port)"])
                try await eventually("the port is open") { (try? RawSocket(port: port)) != nil }
                let probes = try RawSocket(port: port)
                try await eventually("the member serves") {
                    let answer = try await get("/livez", on: probes)
                    #expect(answer.hasPrefix("HTTP/1.1 200"))
                    return newcomer.server.logText.contains("ready to serve")
                }

                let leader = try await cluster[0].hexID()
                let series = "etcd_network_snapshot_receive_success{From=\"\(leader)\"}"
                #expect(try await HTTPProbe.metric(port: port, series) == 1)
                #expect(try openStores(of: newcomer) == ["db"])
                #expect(!newcomer.server.logText.contains("the old store stays open"))
            }
        }
    }
}
