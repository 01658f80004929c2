import Foundation
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletSystemIO
import MartletTestSupport
import Testing

@testable import MartletPeers

/// The file into which a snapshot is received.
@Suite struct IncomingSnapshotTests {
    @Test func aLeftoverIsReplacedAndAnAbortLeavesNothing() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/incoming.mdb"
        let image = try Image.kubernetes(objects: 200, seed: 20)

        // The first attempt leaves its file behind, the second aborts, and the third finishes.
        for attempt in 0..<3 {
            let incoming = try IncomingSnapshot(path: path, options: Image.options())
            let source = try image.source()
            try incoming.append(try #require(try source.nextChunk(compressing: true)))
            #expect(incoming.header == source.header)

            if attempt == 1 {
                incoming.abort()
                incoming.abort()
                #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).isEmpty)
            }

            guard attempt == 2 else { continue }
            while let chunk = try source.nextChunk(compressing: attempt == 2) { try incoming.append(chunk) }
            let status = try incoming.finish(adjusting: { $0.append(MetaChange(key: "mark", value: "here")) })
            incoming.abort()
            #expect(status.header == source.header)
            #expect(throws: SnapshotError.self) { try incoming.finish() }

            let backend = try LMDBBackend.open(path: path, options: Image.options())
            let reader = try backend.makeReader()
            try reader.begin()
            defer { reader.end() }
            #expect(try reader.meta("mark") == "here")
            #expect(try reader.recordCount() == 200)
        }
    }

    @Test func aStreamThatIsCutOffIsNotTaken() throws {
        let directory = try TemporaryDirectory()
        let image = try Image.kubernetes(objects: 200, seed: 21)
        let incoming = try IncomingSnapshot(path: directory.path + "/incoming.mdb", options: Image.options())
        let source = try image.source()
        var chunks: [Bytes] = []
        while let chunk = try source.nextChunk(compressing: true) { chunks.append(chunk) }

        for chunk in chunks.dropLast() { try incoming.append(chunk) }
        #expect(throws: SnapshotError.self) { try incoming.finish() }

        incoming.abort()
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).isEmpty)
    }
}
