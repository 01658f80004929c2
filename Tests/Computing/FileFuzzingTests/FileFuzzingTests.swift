import MartletFileFuzzing
import MartletPrimitives
import Testing

/// Seeded runs of what `make fuzz` does to the readers of files. A trap in a reader crashes the test process.
@Suite struct FileFuzzingTests {
    private func edits(_ random: inout PRNG) -> [UInt8] {
        (0..<random.next(in: 4..<12)).map { _ in
            random.chance(oneIn: 4) ? [0, 0x7f, 0x80, 0xff][random.next(in: 0..<4)] : UInt8(random.next(in: 0..<256))
        }
    }

    @Test("the samples are sound, also with their checksums made anew", arguments: FileFuzzTarget.allCases)
    func samples(_ target: FileFuzzTarget) throws {
        let summary = try target.read(target.sample)
        let start: [FileFuzzTarget: String] = [.json: #"{"compare":[{"#, .snapshot: "entry 11, revision 6, 2 members"]
        #expect(summary.hasPrefix(start[target] ?? "entry 18, revision 8, 3 members"), "\(summary)")
        #expect(try target.read(target.edited(by: [], reseals: true)) == summary)
    }

    @Test("a file with checksums is refused, or read as it was", arguments: [FileFuzzTarget.snapshot, .etcdMembers])
    func damageIsNoticed(_ target: FileFuzzTarget) throws {
        let sound = try target.read(target.sample)

        for seed in 0..<500 as Range<UInt64> {
            var random = PRNG(seed: seed)
            guard let summary = try? target.read(target.edited(by: edits(&random), reseals: false)) else { continue }
            #expect(summary == sound, "seed \(seed)")
        }
    }

    @Test("a reader returns or throws, whatever is behind right checksums", arguments: FileFuzzTarget.allCases)
    func noTrap(_ target: FileFuzzTarget) {
        let seeds = 0..<1000 as Range<UInt64>
        let taken = seeds.count { seed in
            var random = PRNG(seed: seed)
            return (try? target.read(target.edited(by: edits(&random), reseals: true))) != nil
        }

        // Both outcomes occur, so the edits reach the checks and the code behind them.
        #expect(taken > 0)
        #expect(taken < seeds.count)
    }
}
