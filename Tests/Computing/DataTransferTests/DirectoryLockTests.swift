import Glibc
import MartletIOInterfaces
import MartletSystemIO
import Testing

@testable import MartletDataTransfer

@Suite struct DirectoryLockTests {
    /// A child process has such copies from its creation until its program starts.
    @Test func copiedDescriptorsDoNotProlongALock() throws {
        let fixture = try DirectoryFixture(["data/member/snap/"])
        let lock = try fixture.directory.lock()

        let files = fixture.files
        let held = try files.list("/proc/self/fd").filter { number in
            files.linkTarget("/proc/self/fd/" + number)?.contains(fixture.root.path("data")) == true
        }
        let copies = held.map { fcntl(Int32($0)!, F_DUPFD_CLOEXEC, 0) }
        defer { for copy in copies { close(copy) } }
        try #require(copies.count == 2)

        lock.release()

        #expect(throws: Never.self) { try fixture.directory.lock().release() }
    }
}
