import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// `martletctl lock` and `elect` never go on after they have lost their key.
    @Suite("lock and elect") struct LockCommandTests {
        enum Loss: CaseIterable { case revocation, deletion, server, holder }

        /// A shell that ignores SIGTERM, with a child that does too. It writes both process IDs when it is ready.
        private static let stubborn = #"trap "" TERM; sleep 600 & echo $$ $! > "$0"; wait"#

        private func start(_ words: [String], _ server: TestServer, _ folder: TestDirectory) throws -> ChildProcess {
            try ChildProcess(
                [Binaries.martlet() + "ctl", "--endpoints", server.endpoint, "--command-timeout=60s"] + words,
                output: folder.path("output"), errors: folder.path("output"))
        }

        private func runs(_ process: Substring) -> Bool {
            let stat = FileHandle(forReadingAtPath: "/proc/\(process)/stat").flatMap { try? $0.readToEnd() }
            return stat.map { !String(decoding: $0, as: UTF8.self).contains(") Z ") } ?? false
        }

        @Test("a command and its children do not outlive the lock", arguments: Loss.allCases)
        func loss(_ loss: Loss) async throws {
            let folder = try TestDirectory("lock")
            defer { folder.remove() }
            try await withServer { server in
                // Only the loss of the server needs the lease's time to pass. The others must be noticed long before.
                let ttl = loss == .server ? "8" : "3000"
                let ids = folder.path("ids")
                let lock = try start(["lock", "l", "--ttl", ttl, "--", "sh", "-c", Self.stubborn, ids], server, folder)
                try await eventually("the command runs") { Shell.read(ids).hasSuffix("\n") }
                var processes = Shell.read(ids).split(whereSeparator: \.isWhitespace)
                #expect(processes.count == 2)
                #expect(processes.allSatisfy(runs))

                let client = try server.client()
                let record = try #require(try await client.list("l/").kvs.first)
                switch loss {
                case .revocation: _ = try await client.leaseRevoke(.with { $0.id = record.lease })
                case .deletion: _ = try await client.deleteRange(.with { $0.key = record.key })
                case .server: await server.killHard()
                case .holder: lock.signal(SIGKILL)
                }
                await client.close()

                #expect(await lock.wait(atMost: .seconds(60)) == (loss == .holder ? 128 + SIGKILL : 1))
                #expect(loss == .holder || Shell.read(folder.path("output")).contains("the lock was lost"))

                // On a terminal the command has no process group of its own, so the kernel kills only the shell.
                if loss == .holder, FileHandle(forReadingAtPath: "/dev/tty") != nil {
                    _ = pid_t(processes.removeLast()).map { kill($0, SIGKILL) }
                }
                try await eventually("the processes end") { [processes] in !processes.contains(where: runs) }
            }
        }

        @Test("a signal goes to the command, which holds the lock until it ends", arguments: [SIGTERM, SIGHUP])
        func signal(_ number: Int32) async throws {
            let folder = try TestDirectory("lock")
            defer { folder.remove() }
            try await withServer { server in
                let state = folder.path("state")
                let script = """
                    trap 'echo signalled > "$0"' TERM HUP; echo ready > "$0"
                    while [ -e "$0" ]; do sleep 0.05; done; exit 7
                    """
                let words = ["lock", "l", "--ttl", "3000", "--", "env", "--default-signal", "sh", "-c", script, state]
                let lock = try start(words, server, folder)
                try await eventually("the command runs") { Shell.read(state) == "ready\n" }

                lock.signal(number)
                try await eventually("the command has the signal") { Shell.read(state) == "signalled\n" }
                let client = try server.client()
                #expect(try await client.list("l/").count == 1)

                try FileManager.default.removeItem(atPath: state)
                #expect(await lock.wait(atMost: .seconds(60)) == 7)
                #expect(try await client.list("l/").count == 0)
                await client.close()
            }
        }

        @Test(
            "a holder without a command ends when its key is deleted",
            arguments: [["lock", "l"], ["elect", "l", "me"]])
        func holder(_ words: [String]) async throws {
            let folder = try TestDirectory("lock")
            defer { folder.remove() }
            try await withServer { server in
                let holder = try start(words, server, folder)
                try await eventually("it holds the key") { Shell.read(folder.path("output")).hasPrefix("l/") }

                try await Tool.succeed([
                    "--endpoints", server.endpoint, "--command-timeout=60s", "del", "l/", "--prefix",
                ])

                #expect(await holder.wait(atMost: .seconds(60)) == 1)
                #expect(Shell.read(folder.path("output")).hasSuffix("session expired\n"))
            }
        }
    }
}
