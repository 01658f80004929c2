import Glibc
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletLMDBStore
@testable import MartletMVCC

/// Tests the rewrite of a store's file, which leaves no compacted value on the disk.
@Suite struct RewriteTests {
    private static let keyCount = 600

    /// The lengths cover values within a leaf, and on one and on several overflow pages.
    private static func value(_ word: String, _ number: Int) -> Bytes {
        Bytes(utf8: String(repeating: word, count: 1 + number * 37 % 1500))
    }

    private static func offset(of word: String, in bytes: [UInt8]) -> Int? {
        let wanted = Array(word.utf8)
        return bytes.withUnsafeBytes { file in
            // Values repeat their word, so a stride that is coprime to its length meets one of the repetitions.
            stride(from: 0, to: file.count - wanted.count, by: 5).first {
                memcmp(file.baseAddress! + $0, wanted, wanted.count) == 0
            }
        }
    }

    /// Writes all keys twice, and compacts their first values.
    private static func fill(_ path: String) throws {
        let fixture = try Fixture(try LMDBBackend.open(path: path, options: .forTests), tailBytesMax: 0)
        for word in ["PLAIN-", "cipher"] {
            for number in 0..<keyCount { try fixture.put(Bytes(utf8: "key\(number)"), value(word, number)) }
            try fixture.persistAll()
        }

        try fixture.compact(fixture.store.currentRevision)
        try fixture.persistAll()
        while fixture.store.sweepStep(maxKeys: 1000) != .idle { try fixture.persistAll() }
        try fixture.persistAll()
    }

    @Test func onlyCompactedValuesDisappear() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        try Self.fill(path)
        try #require(Self.offset(of: "PLAIN-", in: try directory.read("data")) != nil)

        // The store is behind a symlink, has a mode of its own, and an earlier rewrite was interrupted.
        let link = directory.path + "/link"
        try #require(symlink(path, link) == 0)
        try #require(chmod(path, 0o640) == 0)
        try directory.write([1, 2, 3], to: "data.rewrite")
        try LMDBRewrite.run(path: link)

        #expect(Self.offset(of: "PLAIN-", in: try directory.read("data")) == nil)
        var status = stat()
        #expect(stat(path, &status) == 0)
        #expect(status.st_mode & 0o777 == 0o640)

        let backend = try LMDBBackend.open(path: link, options: .forTests)
        let fixture = try Fixture(backend, tailBytesMax: 0)
        #expect(fixture.store.compactRevision == Int64(2 * Self.keyCount + 1))
        #expect(!backend.catalog.isBehind)

        let reader = try fixture.store.makeReader()
        for number in 0..<Self.keyCount {
            #expect(try fixture.value(reader, Bytes(utf8: "key\(number)")) == Self.value("cipher", number))
        }
    }

    @Test func aDamagedStoreIsLeftForTheSalvage() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        try Self.fill(path)
        try LMDBRewrite.run(path: path)

        // A long run of the word can only be a live value, because unused space is smaller than a page.
        var bytes = try directory.read("data")
        bytes[try #require(Self.offset(of: String(repeating: "cipher", count: 1000), in: bytes))] ^= 1
        try directory.write(bytes, to: "data")

        #expect(throws: StoreError.self) { try LMDBRewrite.run(path: path) }
        let isUnchanged = try directory.read("data") == bytes
        #expect(isUnchanged)
        #expect(access(path + ".rewrite", F_OK) != 0)
    }
}
