import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// The guardian cleans up after a test program that exits early.
    @Suite("clean-up after tests") struct GuardianTests {
        /// The shared guardian acts only when this program exits, so the test creates and releases its own guardian.
        @Test("watched processes end with the program, even suspended ones, and released processes stay")
        func processes() async throws {
            let folder = try TestDirectory("guardian")
            let children = try (0..<3).map { _ in
                try ChildProcess(["sleep", "600"], output: folder.path("out"), errors: folder.path("out"))
            }

            var guardian: Guardian? = Guardian()
            for child in children { guardian?.watch(child.pid) }
            guardian?.forget(children[1].pid)
            children[2].signal(SIGSTOP)

            guardian = nil

            #expect(await children[0].wait(atMost: .seconds(30)) == 128 + SIGKILL)
            #expect(await children[2].wait(atMost: .seconds(30)) == 128 + SIGKILL)
            #expect(children[1].exitStatus == nil)

            children[1].signal(SIGKILL)
            #expect(await children[1].wait(atMost: .seconds(30)) == 128 + SIGKILL)
            folder.remove()
        }

        @Test(
            "file systems are unmounted when the program ends, even frozen ones",
            .needsMounts)
        func mounts() async throws {
            let folder = try TestDirectory("guardian")
            let disk = try await TestDisk(in: folder)
            var guardian: Guardian? = Guardian()
            guardian?.watch(mount: disk.directory)
            try await disk.freeze()

            guardian = nil
            try await eventually("the disk is unmounted") {
                !Shell.read("/proc/mounts").contains(disk.directory)
            }

            Guardian.shared.forget(mount: disk.directory)
            folder.remove()
        }
    }
}
