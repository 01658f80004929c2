import Glibc
import IOInterfaces
import Primitives
import Testing

@testable import DataTransfer

/// A data directory whose store and log each consist of one word.
private struct Fixture {
    let root: TemporaryDirectory
    let files = SystemFileSystem()
    let direction: DirectorySwitch.Direction
    let logDirectory: String
    var directory: String { root.path("data") }

    init(_ direction: DirectorySwitch.Direction, hasSeparateLog: Bool) throws {
        root = try TemporaryDirectory()
        self.direction = direction
        logDirectory = hasSeparateLog ? root.path("log") : ""
        try files.createDirectory(directory)
        if direction == .fromEtcd { try files.createDirectory(directory + "/member") }
        for place in places(ofEtcd: direction == .fromEtcd) {
            try files.createDirectory(place)
            try files.create(place + "/file", "old")
        }
    }

    func places(ofEtcd: Bool) -> [String] {
        let log = logDirectory.isEmpty ? directory + (ofEtcd ? "/member/wal" : "/wal") : logDirectory
        return [directory + (ofEtcd ? "/member/snap" : "/store"), log]
    }

    func words(ofEtcd: Bool) -> [Bytes?] { places(ofEtcd: ofEtcd).map { try? files.contents($0 + "/file") } }

    func countOld(below path: String) throws -> Int {
        guard try files.isDirectory(path) else { return try files.contents(path) == "old" ? 1 : 0 }
        return try files.list(path).reduce(0) { try $0 + countOld(below: "\(path)/\($1)") }
    }

    /// Returns whether the switch was complete before it was interrupted.
    func run(renames: Int, canExchange: Bool = true) throws -> Bool {
        var change = DirectorySwitch(direction, directory: directory, logDirectory: logDirectory)
        var left = renames
        change.beforeRename = {
            if left == 0 { throw CancellationError() }
            left -= 1
        }
        if !canExchange {
            change.exchange = { _, _ in
                left += 1
                return -EINVAL
            }
        }
        do {
            _ = try change.run {
                for place in [change.newStore, change.newLog] { try files.create(place + "/file", "new") }
            }
            return true
        } catch is CancellationError { return false }
    }
}

@Suite struct DirectorySwitchTests {
    @Test(
        "a crash before any rename leaves the old files or the new ones", arguments: DirectorySwitch.Direction.allCases,
        [(false, true), (true, true), (false, false)])
    func crashes(_ direction: DirectorySwitch.Direction, _ variant: (Bool, Bool)) throws {
        let (hasSeparateLog, canExchange) = variant
        for renames in 0... {
            let fixture = try Fixture(direction, hasSeparateLog: hasSeparateLog)
            let isComplete = try fixture.run(renames: renames, canExchange: canExchange)
            // An etcd that starts now must find either a complete `member` directory, or a file that prevents its
            // start.
            let member = fixture.directory + "/member"
            if try fixture.files.isDirectory(member) {
                let word: Bytes = direction == .fromEtcd ? "old" : "new"
                #expect(fixture.words(ofEtcd: true) == [word, word])
            } else if canExchange {
                #expect(try fixture.files.exists(member))
            }
            try DirectorySwitch.recover(directory: fixture.directory, logDirectory: fixture.logDirectory)
            let isEtcd = (direction == .toEtcd) == (renames > 0)
            let word: Bytes = renames > 0 ? "new" : "old"
            #expect(try EtcdImport.isNeeded(directory: fixture.directory) == isEtcd)
            #expect(fixture.words(ofEtcd: isEtcd) == [word, word], "after \(renames) renames")
            #expect(try fixture.countOld(below: fixture.root.path) == 2)
            #expect(try fixture.files.list(fixture.directory).filter { $0.hasSuffix(".part") } == [])
            if isComplete { break }
        }
    }

    @Test("an interrupted switch is not completed without its log")
    func otherLog() throws {
        let fixture = try Fixture(.toEtcd, hasSeparateLog: true)
        #expect(try !fixture.run(renames: 1))
        #expect(throws: TransferError.self) {
            try DirectorySwitch.recover(directory: fixture.directory, logDirectory: "")
        }
        #expect(try !fixture.files.isDirectory(fixture.directory + "/member"))
    }

    @Test("a directory with the data of both servers is refused")
    func both() throws {
        let fixture = try Fixture(.fromEtcd, hasSeparateLog: false)
        try fixture.files.createDirectory(fixture.directory + "/store")
        #expect(throws: TransferError.self) { try EtcdImport.isNeeded(directory: fixture.directory) }
        #expect(try fixture.countOld(below: fixture.root.path) == 2)
    }
}
