import Foundation
import MartletPrimitives
import MartletTestSupport
import Testing

@testable import MartletConsole
@testable import MartletServer

/// Tests limits that show only with many processors, long passwords or many users.
@Suite struct LargeMachineTests {
    @Test("a member serves on a machine with 384 processors", .besideOthers, .needsMounts)
    func manyProcessors() async throws {
        let folder = try TestDirectory("processors")
        defer { folder.remove() }
        try Data("0-383\n".utf8).write(to: URL(filePath: folder.path("online")))
        let script =
            #"mount -t tmpfs none /sys/fs/cgroup && mount --bind "$0" /sys/devices/system/cpu/online && exec "$@""#
        let server = try TestServer(
            .martlet, environment: ["ETCD_EVENT_LOOPS": "0"],
            wrapper: ["unshare", "-m", "sh", "-c", script, folder.path("online")])

        try await server.start()
        let put = try await server.gateway("kv/put", #"{"key":"YQ=="}"#)
        let snapshot = try await server.gateway("maintenance/snapshot", "{}")
        let threads = try FileManager.default.contentsOfDirectory(atPath: "/proc/\(server.pid)/task").count
        await server.discard()

        #expect(put.status == 200)
        #expect(snapshot.body.contains("blob"))
        #expect(!snapshot.body.contains(#""error""#))
        #expect((16...64).contains(threads))
    }

    @Test("a member runs as many event loops as it is told", .besideOthers, arguments: [1, 5])
    func chosenLoops(count: Int) async throws {
        let server = try TestServer(.martlet, environment: ["ETCD_EVENT_LOOPS": "\(count)"])
        try await server.start()

        let put = try await server.gateway("kv/put", #"{"key":"YQ=="}"#)
        let tasks = "/proc/\(server.pid)/task"
        let names = try FileManager.default.contentsOfDirectory(atPath: tasks).map {
            ProcessNumbers.text(of: "\(tasks)/\($0)/comm")
        }
        await server.discard()

        #expect(put.status == 200)
        #expect(names.count { $0.hasPrefix("NIO-ELT-1-") } == count)
    }

    @Test("a file of the kernel is read to its end")
    func longFile() throws {
        let folder = try TestDirectory("proc")
        defer { folder.remove() }
        let text = String(repeating: "cpu0 1 2 3 4 5 6 7\n", count: 5000) + "btime 1700000000\n"
        try Data(text.utf8).write(to: URL(filePath: folder.path("stat")))

        #expect(ProcessNumbers.text(of: folder.path("stat")) == text)
    }

    @Test("only the first 72 bytes of a password count", arguments: [72, 73, 511, 512, 600, 100_000])
    func longPassword(_ count: Int) throws {
        let password = (0..<count).map { UInt8(1 + $0 % 250) }
        let hash = try #require(PasswordHasher(cost: 4).hash(Bytes(Array(password.prefix(72)))))

        #expect(PasswordHasher.matches(Bytes(password), hash))
        #expect(PasswordHasher.matches(Bytes(password + [0]), hash))
        #expect(!PasswordHasher.matches(Bytes(Array(password.prefix(71))), hash))
    }

    @Test("users who scan in the console take no place from an administrator")
    func consoleSlots() {
        func viewer(_ name: String) -> Viewer {
            Viewer(name: name, isAdministrator: name == "root", keys: .failure(.denied))
        }
        var slots = KeyRequestSlots()
        func admitted(_ name: String) -> Int { (0..<10).count { _ in slots.take(for: viewer(name)) } }

        #expect(["a", "b", "c", "d", "e", "root"].map(admitted) == [4, 4, 4, 4, 0, 4])

        for name in ["a", "root"] { slots.giveBack(for: viewer(name)) }
        #expect(["b", "e", "a", "root"].map(admitted) == [0, 1, 0, 1])
    }
}
