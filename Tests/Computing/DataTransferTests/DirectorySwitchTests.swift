import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletDataTransfer

/// Tests that a conversion from or to etcd replaces the files of a data directory as a whole.
@Suite struct DirectorySwitchTests {
    enum Place: CaseIterable { case plain, separateLog, logSpelledOut, linksToOtherDisks }

    private func fixture(_ place: Place) throws -> (DirectoryFixture, log: String) {
        let log = place == .separateLog ? "log" : "data/member/wal"
        let links = ["a/", "b/", "data/member>a", "data/member/wal>b"]
        var fixture = try DirectoryFixture(
            (place == .linksToOtherDisks ? links : [])
                + ["data/member/snap/db=old", "data/member/snap/1.snap=old", log + "/1.wal=old", log + "/2.wal=old"])

        fixture.logFlag = place == .separateLog || place == .logSpelledOut ? log : ""
        fixture.canRenameAcrossDirectories = place != .linksToOtherDisks
        fixture.canLinkAndExchange = place != .linksToOtherDisks
        return (fixture, log)
    }

    private func convert(_ direction: DirectorySwitch.Direction, _ directory: DataDirectory) throws {
        let change = DirectorySwitch(direction, directory)
        _ = try change.run {
            for path in [change.newStore + "/db", change.newStore + "/1.snap", change.newLog + "/1.wal"] {
                try SystemFileSystem().create(path, DirectoryFixture.contents("new"))
            }
        }
    }

    @Test(
        "a crash at any step leaves the old files or the new ones", arguments: DirectorySwitch.Direction.allCases,
        Place.allCases)
    func crashes(_ direction: DirectorySwitch.Direction, _ place: Place) throws {
        var results: [String?] = []
        for changes in 0... {
            let (fixture, log) = try fixture(place)
            func words() -> [String?] {
                ["data/member/snap/db", "data/member/snap/1.snap", log + "/1.wal", log + "/2.wal"].map(fixture.word)
            }
            let old: [String?] = ["old", "old", "old", "old"]
            let new: [String?] = ["new", "new", "new", nil]

            let isComplete = try fixture.run(changes: changes) { try convert(direction, $0) }

            // An etcd that starts now must find all its files, or a store that it cannot open.
            let etcd = direction == .fromEtcd ? old : new
            #expect(words()[0] != nil, "after \(changes) changes")
            if words()[0] == etcd[0] { #expect(words() == etcd, "after \(changes) changes") }

            try DirectorySwitch.recover(fixture.directory)
            #expect(words() == old || words() == new, "after \(changes) changes")
            #expect(try fixture.paths(of: "old").count == 4, "after \(changes) changes")
            #expect(try (fixture.paths(of: "old") + fixture.paths(of: "new")).allSatisfy { !$0.contains(".part") })

            results.append(words()[0])
            if isComplete { break }
        }

        // One step decides: an earlier crash leaves the old files, and a later one the new files.
        #expect(results.first == "old")
        #expect(results.drop { $0 == "old" }.allSatisfy { $0 == "new" })
        #expect(results.last == "new")
    }

    @Test("an interrupted switch is not completed without its log")
    func otherLog() throws {
        for changes in 0... {
            var (fixture, _) = try fixture(.separateLog)
            _ = try fixture.run(changes: changes) { try convert(.toEtcd, $0) }
            guard try DirectorySwitch.isHalfDone(fixture.directory) else { continue }

            fixture.logFlag = ""
            #expect(throws: TransferError.self) { try DirectorySwitch.recover(fixture.directory) }
            #expect(fixture.word("data/member/snap/db") == "old")
            return
        }
    }

    @Test(
        "a conversion that version 0.2 has begun is undone or completed",
        arguments: [
            // From etcd: before the deciding exchange, after it, and after the log has moved.
            ("from", ["member/snap/db=right", "member/wal/1.wal=right", "W/member=notice", "W/store/data.mdb=wrong"]),
            ("from", ["member=notice", "W/member/snap/db=wrong", "W/store/data.mdb=right", "W/wal/1.wal=right"]),
            ("from", ["member=notice", "W/member/snap/db=wrong", "W/store/data.mdb=right", "wal/1.wal=right"]),
            ("from", ["W/member=notice", "W/member.old/snap/db=wrong", "W/store/data.mdb=right", "W/wal/1.wal=right"]),
            // To etcd: before and after the deciding rename.
            ("to", ["member=notice", "store/data.mdb=right", "wal/1.wal=right", "W/member/snap/db=wrong"]),
            (
                "to",
                [
                    "member=notice", "W/store/data.mdb=wrong", "wal/1.wal=wrong", "W/member/snap/db=right",
                    "W/member/wal/1.wal=right",
                ]
            ),
        ])
    func earlierVersion(_ direction: String, _ entries: [String]) throws {
        let work = "data/\(direction)-etcd.part"
        let fixture = try DirectoryFixture(entries.map { $0.hasPrefix("W") ? work + $0.dropFirst() : "data/" + $0 })
        try fixture.files.create(fixture.root.path(work + "/wal-dir"), Bytes())

        try fixture.directory.settle()

        #expect(try fixture.paths(of: "right") == ["data/member/snap/db", "data/member/wal/1.wal"])
        #expect(try !fixture.files.exists(fixture.root.path(work)))
    }
}
