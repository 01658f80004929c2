import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Testing

@testable import MartletMemberCore

/// History gives way to the smaller of two rooms: that in the quota, and that on the disk.
@Suite struct DiskRoomTests {
    /// The space of a store with one key of 1 MiB in some versions, all of them persisted.
    private func space(versions: Int, quotaMiB: Int64, freeMiB: UInt64?) throws -> HistorySpace {
        let fixture = try TurnFixture()
        for _ in 0..<versions {
            let entry = fixture.put(bytes: 1 << 20)
            _ = try fixture.stateMachine.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0)
        }
        try fixture.persistAll()

        var turn = StoreTurn(store: fixture.store, writer: fixture.writer)
        _ = turn.nextCommit(StoreView(freeBytes: freeMiB.map { $0 << 20 } ?? .max, isLogFull: false), now: 0)
        return HistorySpace(
            fixture.store.numbers(), quota: SpaceQuota(bytes: quotaMiB << 20), diskCapacityBytes: turn.capacityBytes,
            isOutOfSpace: false)
    }

    @Test("History crowds a small disk as it crowds a small quota", arguments: [2048, -1] as [Int64])
    func crowding(quotaMiB: Int64) throws {
        #expect(try space(versions: 12, quotaMiB: quotaMiB, freeMiB: 20).isCrowding)
        #expect(try space(versions: 12, quotaMiB: 20, freeMiB: 2048).isCrowding)
        #expect(try !space(versions: 12, quotaMiB: quotaMiB, freeMiB: 100).isLarge)
        #expect(try !space(versions: 12, quotaMiB: quotaMiB, freeMiB: nil).isLarge)
    }

    @Test("A small history stays on a disk that other files fill")
    func otherFiles() throws {
        #expect(try !space(versions: 3, quotaMiB: 2048, freeMiB: 0).isCrowding)
    }
}
