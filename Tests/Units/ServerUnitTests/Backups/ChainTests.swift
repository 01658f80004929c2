import MartletBackups
import MartletPrimitives
import Testing

extension ServerUnitTests {
    @Suite("names and choice of backups") struct ChainTests {
        /// A file whose revisions and times count like its indexes.
        /// One index gives a snapshot, and two give an incremental file with that range of entries.
        private func file(
            _ first: UInt64, _ last: UInt64? = nil, chain: Int = 1, history: UInt64 = 7
        ) -> BackupName {
            let index = last ?? first
            let end = BackupMoment(
                entry: EntryID(term: Term(2), index: LogIndex(index)), revision: Int64(index),
                seconds: Int(index))
            return BackupName(
                last == nil ? .snapshot : .changes, of: ChainID(number: chain, history: history),
                first: LogIndex(first),
                end: end, isEncrypted: false)
        }

        private func chosen(_ target: BackupTarget, _ names: [BackupName]) -> String {
            do {
                return "\(try target.chain(among: BackupChain.group(names)).id?.number ?? 0)"
            } catch {
                return "\(error)"
            }
        }

        @Test func namesOfTheReleasesAndOfTheTimerAreRead() {
            #expect(BackupName("martlet-8e9e05c52164694d-20260131T120000Z.snapshot")?.end.seconds == 1_769_860_800)
            #expect(BackupName("20260131T120000.123Z.snapshot")?.end.seconds == 1_769_860_800)
            #expect(BackupName(file(3, 9).text) == file(3, 9))

            for text in [
                "martlet-1-20260231T120000Z.snapshot", file(3, 9).text + ".part", "my-1-20260131T120000Z.snapshot",
            ] {
                #expect(BackupName(text) == nil)
            }
        }

        @Test func aChainWithoutASnapshotIsLeftOutWithAWarning() throws {
            let sound = [file(10), file(11, 20)]
            for later in [file(25, 30, chain: 2), file(25, 30, chain: 2, history: 8)] {
                let choice = try BackupChoice(.newest, among: BackupChain.group(sound + [later]))
                #expect(choice.chain.id?.number == 1)
                let warnings = try choice.warnings(ancestors: []).map { "\($0)" }
                try #require(warnings.count == 1, "\(warnings)")
                #expect(warnings[0].contains("has no snapshot"), "\(warnings)")
            }

            let earlier = [file(2, 5), file(10, chain: 2)]
            #expect(try BackupChoice(.newest, among: BackupChain.group(earlier)).warnings(ancestors: []).isEmpty)
        }

        @Test func momentsBetweenChainsAndInTwoHistoriesAreRefused() {
            let names = [file(10), file(11, 20), file(30, chain: 2), file(31, 40, chain: 2)]
            let targets: [BackupTarget] = [.newest, .revision(20), .revision(30), .time(20), .time(35), .time(99)]
            #expect(targets.map { chosen($0, names) } == ["2", "1", "2", "1", "2", "2"])

            for target in [BackupTarget.revision(25), .time(25)] {
                #expect(chosen(target, names).contains("--to-revision 20"))
            }
            #expect(chosen(.revision(41), names).contains("--to-revision 40"))
            #expect(chosen(.time(9), names).contains("the oldest moment is revision 10"))

            let fork = names + [file(33, chain: 3, history: 8), file(34, 36, chain: 3, history: 8)]
            for target in [BackupTarget.revision(35), .time(34)] { #expect(chosen(target, fork).contains("--chain")) }
        }

        @Test func missingFirstSnapshotIsNamed() {
            let whole = [file(10), file(11, 15), file(16, 22), file(20), file(23, 31)]
            // Retention leaves the incremental file around the oldest snapshot, and a new chain may begin with one.
            for names in [whole, Array(whole[2...]), [file(19, 19), file(20)]] {
                #expect(BackupChain.group(names)[0].missingStart == nil)
            }

            let cut = Array(whole[1...])
            for target in [BackupTarget.revision(12), .revision(17), .time(17)] {
                let text = chosen(target, cut)
                #expect(text.contains("lacks the snapshot before \(whole[1].text)"))
                #expect(text.contains("the oldest moment is revision 20"))
            }
            #expect(chosen(.revision(20), cut) == "1")

            let earlier = [file(2, chain: 0), file(3, 5, chain: 0)]
            for target in [BackupTarget.revision(17), .time(17)] {
                let text = chosen(target, earlier + cut)
                #expect(text.contains("snapshot before"), "\(text)")
                #expect(text.contains("--to-revision 5"), "\(text)")
            }
        }

        @Test func everyDamagedByteOfAPieceIsFound() throws {
            let entries = [
                Entry(term: Term(2), index: LogIndex(5), payload: "put"), Entry(term: Term(3), index: LogIndex(6)),
            ]
            let batch = ChangeBatch(entries: entries, seconds: 9, revision: 4, stateHash: 77)
            let late = ChangeBatch(
                entries: [Entry(term: Term(3), index: LogIndex(7))], seconds: 9, revision: 4, stateHash: 7, isLate: true
            )
            let piece = IncrementalFile(chain: ChainID(number: 1, history: 7), batches: [batch, late])

            let bytes = piece.encoded().array
            #expect(try IncrementalFile(decoding: bytes) == piece)

            for offset in bytes.indices {
                var changed = bytes
                changed[offset] ^= 1
                #expect(throws: (any Error).self) { try IncrementalFile(decoding: changed) }
                #expect(throws: (any Error).self) { try IncrementalFile(decoding: Array(bytes[..<offset])) }
            }
        }
    }
}
