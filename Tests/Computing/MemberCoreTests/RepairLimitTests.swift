import MartletFakes
import MartletIOInterfaces
import MartletMemberCore
import Testing

/// Tests the limits on repairs and on transfers. All times are the machine's uptime.
@Suite struct RepairLimitTests {
    private static let day = RepairRules.periodSeconds

    @Test func threeRepairsCountForADay() {
        #expect(RepairRules.allowsRepair(after: [0, 0, 0], now: 1))
        #expect(RepairRules.allowsRepair(after: [0, 20, 30], now: 40))
        #expect(!RepairRules.allowsRepair(after: [10, 20, 30], now: Self.day + 9))
        #expect(RepairRules.allowsRepair(after: [10, 20, 30], now: Self.day + 10))
    }

    /// The second times are those of version 0.3: seconds since 1970.
    @Test(arguments: [Int64(900_000), 1_800_000_000]) func aBootDoesNotLiftTheLimit(_ time: Int64) {
        #expect(!RepairRules.allowsRepair(after: [time, time, time], now: 5))
        #expect(RepairRules.allowsRepair(after: [time, time, time], now: Self.day))
    }

    @Test func aRepairAgesOverManyBoots() {
        var age = RepairAge(number: 30)
        var writes = 0
        var hours = 0

        // The machine runs five hours a day, and the member checks once a minute.
        while age.number != 0, hours < 100 {
            for minute in 0..<Int64(60) {
                let next = age.advanced(to: 30 + Int64(hours % 5) * 3600 + minute * 60)
                if next != age { writes += 1 }
                age = next
            }
            hours += 1
        }

        #expect((24...31).contains(hours))
        #expect(writes <= hours)
    }

    @Test func refusedTransfersWaitForRoomOrTime() throws {
        let free: Int64 = 100 << 20
        let files = MemoryFileSystem(seed: 1, capacityBytes: Int(free))
        try files.createDirectory("snap")
        try files.syncDirectory(".")

        for _ in 0..<TransferFailures.countMax {
            #expect(TransferFailures(in: "snap", files).allowsTransfer(freeBytes: free, now: 50))
            try TransferFailures.note(in: "snap", files, now: 50)
            files.crash()
        }

        let failures = TransferFailures(in: "snap", files)
        #expect(!failures.allowsTransfer(freeBytes: free + (2 << 20), now: 60))
        #expect(!failures.allowsTransfer(freeBytes: free, now: 10))
        #expect(failures.allowsTransfer(freeBytes: free + (11 << 20), now: 60))
        #expect(failures.allowsTransfer(freeBytes: free, now: 50 + TransferFailures.pauseSeconds))

        try files.open("snap/" + SnapshotInstall.incomingFileName, .create).close()
        try SnapshotInstall.publish(in: "snap", files)
        #expect(TransferFailures(in: "snap", files).count == 0)
    }
}
