import MartletIOInterfaces
import MartletSystemIO
import Testing

@testable import MartletLMDBStore

/// Tests the memory map through which the store's file is verified.
@Suite struct MappedFileTests {
    /// A store has pages of 4 KiB also on a kernel with pages of 16 KiB, as that of a Raspberry Pi 5.
    @Test("a prefetch need not begin at one of the kernel's pages")
    func unalignedPrefetch() throws {
        let directory = try TemporaryDirectory("mapped")
        defer { directory.remove() }
        try LMDBBackend.open(path: directory.path("db")).close()

        let file = try #require(try MappedFile(path: directory.path("db"), probedBytesMax: 0, rereadsDisk: false))
        #expect(file.prefetch(1024..<5120))
    }
}
