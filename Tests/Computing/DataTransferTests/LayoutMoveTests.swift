import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletDataTransfer

/// Tests how the data directories of releases 0.1 and 0.2 move to today's layout.
@Suite struct LayoutMoveTests {
    /// A directory of an earlier version, and the real paths of its store and log after the move.
    struct Shape: CustomTestStringConvertible {
        let testDescription: String
        var entries: [String]
        var logFlag = ""
        var earlierLog = "data/wal"
        var store = "data/member/snap"
        var log = "data/member/wal"
        var isOtherDisk = false
    }

    static let shapes = [
        Shape(testDescription: "0.1", entries: []),
        Shape(testDescription: "0.2", entries: ["data/member=notice"]),
        Shape(testDescription: "without exchange", entries: ["data/member=notice"], isOtherDisk: true),
        Shape(testDescription: "--wal-dir", entries: [], logFlag: "log", earlierLog: "log", log: "log"),
        Shape(testDescription: "--wal-dir at the old default", entries: [], logFlag: "data/wal", log: "data/wal"),
        Shape(
            testDescription: "--wal-dir in member", entries: [], logFlag: "data/member/wal",
            earlierLog: "data/member/wal"),
        Shape(
            testDescription: "member on another disk", entries: ["disk/", "data/member>disk"], store: "disk/snap",
            log: "disk/wal", isOtherDisk: true),
        Shape(
            testDescription: "store and log on other disks",
            entries: ["a/", "b/", "data/store>a", "data/wal>b", "data/member=notice"], store: "a", log: "b"),
    ]

    private func earlier(_ shape: Shape = shapes[1]) throws -> DirectoryFixture {
        var fixture = try DirectoryFixture(
            shape.entries + ["data/store/data.mdb=store", "data/store/data.mdb-lock=x", "data/store/damaged=x"]
                + ["1.wal=first", "2.wal=second", "synced.mark=mark"].map { "\(shape.earlierLog)/\($0)" })
        fixture.logFlag = shape.logFlag
        fixture.canRenameAcrossDirectories = !shape.isOtherDisk
        fixture.canLinkAndExchange = !shape.isOtherDisk
        return fixture
    }

    private func started() throws -> DirectoryFixture {
        let fixture = try earlier()
        try fixture.directory.settle()
        fixture.directory.linkEarlierPaths()
        return fixture
    }

    @Test("after a crash at any step, and another in the next start, the directory is whole", arguments: shapes)
    func crashes(_ shape: Shape) throws {
        for changes in 0... {
            let fixture = try earlier(shape)
            let isComplete = try fixture.run(changes: changes) { try $0.settle() }
            if shape.testDescription == "0.2" {
                // etcd starts only if `member` is no file and has no foreign store.
                #expect(fixture.word("data/member") != nil || fixture.word("data/member/snap/db") != nil)
            }

            _ = try fixture.run(changes: changes / 2) { try $0.settle() }
            try fixture.directory.settle()
            fixture.directory.linkEarlierPaths()

            #expect(try fixture.directory.content() == .martlet)
            #expect(try fixture.paths(of: "store") == [shape.store + "/db"], "after \(changes) changes")
            for (name, word) in [("1.wal", "first"), ("2.wal", "second"), ("synced.mark", "mark")] {
                #expect(try fixture.paths(of: word) == ["\(shape.log)/\(name)"], "after \(changes) changes")
                #expect(try fixture.files.exists("\(fixture.directory.log)/\(name)"))
                #expect(fixture.word("\(shape.earlierLog)/\(name)") == word)
            }

            #expect(fixture.word("data/member/snap/db") == "store")
            #expect(fixture.word("data/store/data.mdb") == "store")
            #expect(fixture.word("data/member/snap/damaged") != nil)
            #expect(fixture.word("data/store/damaged") != nil)

            #expect(try fixture.directory.settle() == [])
            #expect(try fixture.files.list(fixture.root.path("data")).allSatisfy { !$0.hasSuffix(".part") })
            if isComplete { break }
        }
    }

    @Test("without member, the earlier paths bring no data back")
    func wipe() throws {
        let fixture = try started()
        fixture.files.removeTree(fixture.root.path("data/member"))

        try fixture.directory.settle()

        #expect(try fixture.directory.content() == .nothing)
        #expect(try fixture.paths(of: "store") + fixture.paths(of: "first") == [])
    }

    @Test("copies that a tool has made by following the links give way to links")
    func followedLinks() throws {
        let fixture = try started()
        for name in ["store/data.mdb", "wal"] { try fixture.files.remove(fixture.root.path("data/" + name)) }
        for entry in ["store/data.mdb=store", "wal/1.wal=first", "wal/2.wal=second"] {
            try fixture.add("data/" + entry)
        }

        try fixture.directory.settle()
        fixture.directory.linkEarlierPaths()

        #expect(try fixture.paths(of: "store") == ["data/member/snap/db"])
        #expect(try fixture.paths(of: "first") == ["data/member/wal/1.wal"])
        #expect(fixture.word("data/store/data.mdb") == "store")
        #expect(fixture.word("data/wal/1.wal") == "first")
    }

    @Test(
        "data that the member would not use are refused, and stay",
        arguments: [
            ["data/store/data.mdb=kept", "data/member/snap/db=other"],
            ["data/store/data.mdb=kept", "data/member/wal/0.wal=other"],
            ["data/store/data.mdb=kept", "data/store/README=x"],
            ["data/store/db=kept"],
            ["data/wal/1.wal=kept", "data/member=notice"],
            ["data/wal/1.wal=kept", "data/member/wal/1.wal=other", "data/member/snap/db=other"],
            ["data/member=kept"],
            ["data/store/data.mdb=kept", "data/member>missing"],
            ["data/store/data.mdb=kept", "data/wal>missing"],
            ["data/x=kept", "data/store>missing"],
            ["data/member/snap/db=kept", "data/member/wal>missing"],
        ])
    func refusals(_ entries: [String]) throws {
        let fixture = try DirectoryFixture(entries)
        let before = try fixture.paths(of: "kept") + fixture.paths(of: "other")

        #expect(throws: TransferError.self) { try fixture.directory.settle() }
        #expect(try fixture.paths(of: "kept") + fixture.paths(of: "other") == before)
    }

    @Test("a new member uses a disk that waits at an earlier path")
    func waitingDisk() throws {
        let fixture = try DirectoryFixture(["disk/", "data/wal>disk", "data/member=notice"])

        try fixture.directory.settle()
        try fixture.add("data/member/wal/1.wal=first")

        #expect(try fixture.paths(of: "first") == ["disk/1.wal"])
    }

    @Test("two data directories that lead to one member exclude each other")
    func sharedMember() throws {
        let fixture = try DirectoryFixture(["disk/snap/", "data/member>disk", "other/member>disk"])
        let other = DataDirectory(fixture.root.path("other"), logDirectory: "")

        let lock = try fixture.directory.lock()
        #expect(throws: IOError.self) { try other.lock() }

        lock.release()
        try other.lock().release()
    }
}
