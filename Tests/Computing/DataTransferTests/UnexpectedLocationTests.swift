import MartletIOInterfaces
import MartletSystemIO
import Testing

@testable import MartletDataTransfer

/// Files in an unexpected place are named, not ignored.
@Suite struct UnexpectedLocationTests {
    @Test(
        "a log that --wal-dir passes over stops the start, until its files are moved", arguments: ["member/wal", "wal"])
    func unusedLog(_ place: String) throws {
        var fixture = try DirectoryFixture(["data/member/snap/db=store", "data/\(place)/1.wal=log", "log/"])
        fixture.logFlag = "log"
        let error = #expect(throws: TransferError.self) { try fixture.directory.settle() }
        #expect(error?.description.contains("data/\(place) holds a log") == true)

        try fixture.add("log/1.wal=log")
        #expect(
            try fixture.directory.settle().map { $0.contains("data/\(place) holds a log that is not used") } == [true])

        try fixture.files.remove(fixture.root.path("data/\(place)/1.wal"))
        #expect(try fixture.directory.settle() == [])
    }

    @Test("an archive of the links is refused at every start, and a wipe is not", arguments: ["", "wal", "store"])
    func bareLinks(without missing: String) throws {
        let fixture = try DirectoryFixture(["data/member/snap/db=store", "data/member/wal/1.wal=log"])
        try fixture.directory.lock().release()
        fixture.directory.linkEarlierPaths()

        // A wipe leaves the lock file.
        fixture.files.removeTree(fixture.root.path("data/member"))
        if !missing.isEmpty { fixture.files.removeTree(fixture.root.path("data/" + missing)) }
        try fixture.directory.lock().release()

        // An archive of the symlinks lacks it.
        try fixture.files.remove(fixture.root.path("data/lock"))
        for _ in 1...2 {
            let error = #expect(throws: IOError.self) { _ = try fixture.directory.lock() }
            #expect(error?.description.contains("an archive of them contains no data") == true)
        }

        try fixture.add("data/member/snap/db=store")
        try fixture.directory.lock().release()
    }

    @Test("a directory of 0.2 warns once that archives must take member")
    func warning() throws {
        let fixture = try DirectoryFixture(["data/store/data.mdb=store", "data/wal/1.wal=log", "data/member=notice"])
        #expect(try fixture.directory.settle().map { $0.contains("archives and copies must now include") } == [true])
        #expect(try fixture.directory.settle() == [])
    }
}
