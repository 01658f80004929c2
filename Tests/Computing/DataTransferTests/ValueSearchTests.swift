import MartletMVCC
import MartletPrimitives
import MartletWire
import Testing

@testable import MartletDataTransfer
@testable import MartletLMDBStore

/// The store has the record `intact`, and after it the record `damaged`, whose value was `right`.
struct ValueSearchTests {
    private let right = ValueSearch.Match(value: "right", isCertain: true)
    private var landmark: Bytes { put("intact", "1") }
    private var original: Bytes { put("damaged", "right") }

    @Test func onlyPutAfterAnIntactRecordIsCertain() throws {
        #expect(try search([put("damaged", "older"), landmark, original]) == right)
    }

    @Test func checksumDecidesBetweenPuts() throws {
        #expect(try search([original, put("damaged", "wrong")], hasChecksum: true) == right)
    }

    @Test func putWithAnotherLeaseWasRefused() throws {
        #expect(try search([landmark, original, put("damaged", "wrong", lease: 7)]) == right)
    }

    @Test func lastPutIsUncertainIfAnotherMayHaveMadeTheRecord() throws {
        let refused = put("damaged", "wrong")
        let logs = [
            [refused],
            [landmark, original, refused],
            [landmark, original, landmark, refused],
            [original, landmark, put("damaged", "", keepsValue: true), refused],
        ]

        for log in logs { #expect(try search(log) == ValueSearch.Match(value: "wrong", isCertain: false)) }
    }

    private func search(_ log: [Bytes], hasChecksum: Bool = false) throws -> ValueSearch.Match? {
        var damaged = try record("damaged", "right", revision: 3)
        damaged.place = nil
        if !hasChecksum { damaged.checksum = nil }

        var search = ValueSearch(newest: ["intact": try record("intact", "1", revision: 2), "damaged": damaged])
        var index = LogIndex.zero
        for payload in log {
            index = index.advanced(by: 1)
            search.add(Entry(term: Term(1), index: index, payload: payload))
        }
        return search.match(for: damaged.listed, applied: index)
    }

    private func put(_ key: Bytes, _ value: Bytes, lease: Int64 = 0, keepsValue: Bool = false) -> Bytes {
        let body = key.withUnsafeBytes { key in
            value.withUnsafeBytes {
                PutRequestView(key: key, value: $0, lease: lease, ignoreValue: keepsValue).encoded()
            }
        }
        return InternalRaftRequest.encode(id: 1, fieldNumber: InternalRaftRequest.FieldNumber.put, body: body)
    }

    private func record(_ key: Bytes, _ value: Bytes, revision main: Int64) throws -> LMDBSalvage.Record {
        let revision = Revision(main: main)
        let bytes = KeyValueCodec.encode(
            key: key, createRevision: main, modRevision: main, version: 1, value: value, lease: 0)
        let checksum = bytes.withUnsafeBytes { RecordChecksum.of(revision, isTombstone: false, $0) }
        let listed = bytes.withUnsafeBytes {
            ListedRecord(StoredRecord(revision: revision, isTombstone: false, checksum: checksum, bytes: $0))
        }
        return LMDBSalvage.Record(listed: try #require(listed), place: 0..<bytes.count, checksum: checksum)
    }
}
