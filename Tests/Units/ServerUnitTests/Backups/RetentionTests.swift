import MartletBackups
import MartletPrimitives
import MartletStateMachine
import Testing

/// Names of backups whose revisions count like their indexes.
enum Names {
    /// A Monday at midnight.
    static let monday = 1_769_385_600

    static func moment(_ index: UInt64, at seconds: Int?, term: UInt64 = 2) -> BackupMoment {
        BackupMoment(
            entry: EntryID(term: Term(term), index: LogIndex(index)), revision: Int64(index),
            seconds: seconds ?? monday + Int(index))
    }

    static func single(
        _ index: UInt64, at seconds: Int? = nil, member: UInt64 = 1, history: UInt64 = 7, term: UInt64 = 2
    ) -> BackupName {
        BackupName(
            member: MemberID(member), history: history, end: moment(index, at: seconds, term: term), isEncrypted: false)
    }

    /// A snapshot, or an incremental file if it has a last entry.
    static func file(
        _ first: UInt64, _ last: UInt64? = nil, at seconds: Int? = nil, chain: Int = 1, history: UInt64 = 7,
        term: UInt64 = 2
    ) -> BackupName {
        BackupName(
            last == nil ? .snapshot : .changes, of: ChainID(number: chain, history: history), first: LogIndex(first),
            end: moment(last ?? first, at: seconds, term: term), isEncrypted: false)
    }
}

extension ServerUnitTests {
    @Suite("what retention removes") struct RetentionTests {
        /// The last name is the snapshot that was just created.
        private func expired(
            _ names: [BackupName], counts: BackupRetention.Counts = .init(newest: 2), interval: Int = 10,
            ended: [EndedHistory] = [], terms: TermHistory = TermHistory()
        ) -> [BackupName] {
            let newest = names[names.count - 1]
            let maker: BackupRetention.Maker =
                if newest.chain != nil {
                    .leader
                } else if let member = newest.member {
                    .member(member)
                } else {
                    .timer
                }

            var retention = BackupRetention(
                maker, history: newest.history ?? 0,
                branch: Branch(entry: EntryID(term: newest.end.entry.term, index: LogIndex(500)), terms: terms),
                counts: counts
            )
            retention.abandoned = [MemberID(9)]
            retention.intervalSeconds = interval
            retention.ended = ended

            return retention.expired(among: names, newest: newest)
        }

        @Test func namesCarryTheirHistory() {
            let timer = BackupName(history: 7, end: Names.moment(5, at: nil), milliseconds: 42)
            #expect(timer.text == "20260126T000005.042Z-h0000000000000007-i5-t2-r5.snapshot")

            for name in [timer, Names.single(5)] { #expect(BackupName(name.text) == name) }
            #expect(BackupName(Names.single(5).text.replacing("-i5", with: "-x5")) == nil)
        }

        @Test func backupsOfRemovedMembersAgeOutAndThoseOfOthersStay() {
            let gone = [Names.single(5, member: 9), Names.single(10)]
            let kept = [Names.single(5, member: 8), Names.single(25, member: 9), Names.single(20), Names.single(30)]
            #expect(expired(gone + kept) == gone)
        }

        @Test func otherAndUnknownHistoriesStay() {
            let unknown = BackupName(member: MemberID(1), seconds: 5, isEncrypted: false)
            let others = [
                unknown, Names.single(1, history: 8), Names.file(1, history: 8), Names.file(2, 3, history: 8),
            ]

            #expect(expired(others + [10, 20, 30].map { Names.single($0) }) == [Names.single(10)])
            #expect(expired(others + [10, 20, 30].map { Names.file($0, chain: 2) }) == [Names.file(10, chain: 2)])

            let timer = [(8, 1), (7, 10), (7, 20), (7, 30)].map {
                BackupName(history: $0, end: Names.moment($1, at: nil), milliseconds: 0)
            }
            #expect(expired([Names.single(2)] + timer) == [timer[1]])
        }

        @Test func indexesGiveTheOrder() {
            let names = [
                Names.single(10, at: Names.monday + 99_999), Names.single(20, at: 5), Names.single(30, at: 50),
            ]
            #expect(expired(names) == [names[0]])
        }

        @Test func whatIsAheadOfTheMemberStays() {
            let ahead = [Names.single(900), Names.single(5, term: 3), Names.file(4), Names.file(5, 900)]
            #expect(expired(ahead + [Names.single(20), Names.single(30)]).isEmpty)
            #expect(expired(ahead + [Names.file(20, chain: 2), Names.file(30, chain: 2)]).isEmpty)
        }

        @Test func keptSnapshotsKeepTheirPieces() {
            let names = [
                Names.file(10), Names.file(9, 15), Names.file(16, 22), Names.file(20), Names.file(23, 31),
                Names.file(30),
            ]

            #expect(expired(names) == Array(names[..<2]))
            // Snapshots that follow each other quickly come from crashes.
            #expect(expired(names, interval: 100).isEmpty)
        }

        /// Chain 2 was begun at an old entry, and has gone further than chain 1.
        private let overtaken = [Names.file(31, chain: 2), Names.file(32, 40, chain: 2), Names.file(41, 52, chain: 2)]

        @Test func newestStateStaysThoughAnotherChainHasLaterSnapshots() {
            func afterRefusal(_ names: [BackupName], live: Int?) -> [BackupName] {
                let branch = Branch(entry: Names.moment(60, at: nil).entry)
                var retention = BackupRetention(.leader, history: 7, branch: branch, counts: .init(newest: 1))
                retention.live = live.map { ChainID(number: $0, history: 7) }
                return retention.expired(among: names)
            }

            let later = [Names.file(39), Names.file(40, 49), Names.file(49)]
            #expect(afterRefusal(later + overtaken, live: 2) == Array(later[..<2]))
            #expect(afterRefusal(later + overtaken, live: nil) == Array(later[..<2]))

            // The incremental files that the leader has yet to send need the snapshot too.
            #expect(afterRefusal([later[2], overtaken[0]], live: 2).isEmpty)

            // A chain that has ended before the other's snapshot goes.
            #expect(afterRefusal([later[2]] + overtaken[..<2], live: nil) == Array(overtaken[..<2]))
            #expect(afterRefusal(later + overtaken + [Names.file(52, chain: 3)], live: 3).count == 6)
        }

        @Test func newestStateThatARestoreLeftOutMayRestOnAnEarlierSnapshot() {
            let old = [Names.file(39), Names.file(49)] + overtaken
            let new = [60, 70].map { Names.file($0, chain: 3, history: 8) }

            #expect(expired(old + new, ended: [end(7, at: 52, taken: 45)]) == [old[0]])
            #expect(expired(old + new, ended: [end(7, at: 52, taken: 52)]).count == old.count)
        }

        private func end(
            _ history: UInt64, at last: UInt64, taken: UInt64, term: UInt64 = 2, terms: TermHistory = TermHistory()
        ) -> EndedHistory {
            let branch = Branch(entry: EntryID(term: Term(term), index: LogIndex(last)), terms: terms)
            return EndedHistory(history: history, branch: branch, end: LogIndex(last), taken: LogIndex(taken))
        }

        @Test func onlyAnEndedHistoryIsPruned() {
            let old = [Names.file(3, history: 6), Names.file(5, history: 6), Names.file(4, 9, history: 6)]
            let new = [Names.file(20, chain: 2), Names.file(30, chain: 2)]

            #expect(expired(old + new).isEmpty)
            #expect(expired(old + new, ended: [end(5, at: 9, taken: 9)]).isEmpty)
            #expect(expired(old + new, ended: [end(6, at: 9, taken: 9)]) == old)

            // Its snapshots count as the older ones.
            #expect(expired(old + [new[0]], ended: [end(6, at: 9, taken: 9)]) == [old[0]])

            // The restore left out entry 9, so the history keeps its newest state.
            #expect(expired(old + new, ended: [end(6, at: 9, taken: 8)]) == [old[0]])

            // It has written past its end.
            #expect(expired(old + new, ended: [end(6, at: 8, taken: 8)]).isEmpty)

            // Its clock was ahead.
            let late = [Names.file(3, at: Names.monday + 999_999, history: 6)]
            #expect(expired(late + new, ended: [end(6, at: 9, taken: 9)]) == late)

            // It was restored from an earlier one.
            let first = Names.file(90, history: 5)
            let both = [end(6, at: 9, taken: 9), end(5, at: 90, taken: 90)]
            #expect(expired([first] + old + [new[0]], ended: both) == [first, old[0]])
        }

        /// Term 2 up to entry 10, and then term 9. Another branch went on in term 2, or in term 5.
        private var forkedTerms: TermHistory {
            var terms = TermHistory()
            terms.append(EntryID(term: Term(2), index: LogIndex(3)))
            terms.append(EntryID(term: Term(9), index: LogIndex(11)))
            return terms
        }

        @Test func otherBranchStays() {
            let other = [Names.single(12), Names.single(15, term: 5)]
            // The store has forgotten the term of entry 1.
            let own = [Names.single(1), Names.single(10)] + [14, 30, 40].map { Names.single($0, term: 9) }
            #expect(expired(other + own, terms: forkedTerms) == Array(own[..<3]))

            // Both branches have resumed one chain. The other one needs what precedes the fork.
            let needed = [Names.file(5), Names.file(6, 10), Names.file(11, 13, term: 5)]
            let gone = [Names.file(20, term: 9), Names.file(11, 25, term: 9)]
            let kept = [30, 40].map { Names.file($0, term: 9) }
            #expect(expired(needed + gone + kept, terms: forkedTerms) == gone)
        }

        @Test func snapshotOfAnotherBranchKeepsNoOtherFileOfItsChain() {
            let other = Names.file(35, term: 5)
            let gone = [Names.file(20, term: 9), Names.file(21, 25, term: 9)]
            let kept = [30, 40].map { Names.file($0, term: 9) }

            #expect(expired([other] + gone + kept, terms: forkedTerms) == gone)
        }

        @Test func branchOfTheAncestorThatWasNotRestoredStays() {
            let other = [Names.single(15, history: 6, term: 5), Names.single(90, history: 6, term: 5)]
            let old = [Names.single(10, history: 6), Names.single(20, history: 6, term: 9)]
            let new = [30, 40].map { Names.single($0, term: 9) }
            let ended = [end(6, at: 90, taken: 90, term: 9, terms: forkedTerms)]

            #expect(expired(other + old + new, ended: ended, terms: forkedTerms) == old)
        }

        @Test func memberThatLagsSeesNoFork() {
            let branch = Branch(entry: EntryID(term: Term(9), index: LogIndex(20)), terms: forkedTerms)
            let later = Names.single(30, term: 10)

            #expect(!branch.contradicts(later))
            #expect(!branch.contradicts(Names.single(30, term: 9), isLatest: true))
            #expect(branch.contradicts(later, isLatest: true))
            #expect(branch.contradicts(Names.single(30, term: 5)))
        }

        @Test func advisedSettingsReachBackAMonth() throws {
            var names: [BackupName] = []
            for step in 1...400 {
                let now = Names.monday + step * 6 * 3600
                names.append(Names.single(UInt64(step), at: now))
                let gone = expired(names, counts: .init(newest: 4, daily: 7, weekly: 6), interval: 6 * 3600)
                names.removeAll { gone.contains($0) }

                guard step > 200 else { continue }
                let days = names.map { now / 86_400 - $0.end.seconds / 86_400 }
                try #require(Set(days).isSuperset(of: 0..<7))
                try #require((35..<42).contains(days[0]))
                try #require(names.count <= 17)
            }
        }
    }

    @Suite("who continues a chain") struct ChainResumptionTests {
        private let whole = [Names.file(10), Names.file(11, 20), Names.file(21, 30)]

        /// The leader's journal has the entries after `base`.
        private func decide(_ names: [BackupName], base: UInt64 = 25, broken: Int? = nil) -> ChainResumption {
            ChainResumption(among: BackupChain.group(names), history: 7, broken: broken.map(id)) {
                (base...40).contains($0.index.rawValue) && $0.term == Term(2)
            }
        }

        private func id(_ number: Int) -> ChainID { ChainID(number: number, history: 7) }

        @Test func leaderResumesOnlyAWholeChainThatItsJournalContinues() {
            let resumed = ChainResumption.resume(id(1), after: LogIndex(30), hasSnapshot: true)
            #expect(decide(whole) == resumed)
            #expect(decide(whole + [Names.file(50, chain: 4, history: 8)]) == resumed)
            #expect(decide(whole + [Names.file(35)]) == resumed)
            #expect(decide([Names.file(5), Names.file(30)]) == resumed)
            #expect(decide([whole[2]]) == .resume(id(1), after: LogIndex(30), hasSnapshot: false))

            #expect(decide([]) == .begin(id(1)))
            #expect(decide([Names.file(30, chain: 4, history: 8)]) == .begin(id(5)))
            #expect(decide(whole, base: 31) == .begin(id(2)))
            #expect(decide([whole[0], whole[2]]) == .begin(id(2)))
            #expect(decide(whole + [Names.file(31, 50)]) == .begin(id(2)))
            #expect(decide(whole, broken: 3) == .begin(id(4)))
        }

        @Test func leaderLeavesAChainThatAnEarlierOneHasOvertaken() {
            let last = [Names.file(26, chain: 2), Names.file(27, 30, chain: 2)]
            let resumed = ChainResumption.resume(id(2), after: LogIndex(30), hasSnapshot: true)

            #expect(decide([Names.file(27)] + last) == .begin(id(3)))
            #expect(decide([Names.file(26)] + last) == resumed)
            #expect(decide([Names.file(27, history: 8)] + last) == resumed)

            let clone = Names.file(900, term: 5)
            let beside = ChainResumption(
                among: BackupChain.group([clone] + last), history: 7, isForked: { $0 == clone },
                continues: { $0.index == LogIndex(30) })
            #expect(beside == resumed)
        }

        @Test func auditFindsEveryMissingFile() {
            #expect(ChainAudit(whole, sent: LogIndex(30)) == .sound(from: LogIndex(10)))
            #expect(ChainAudit(whole + [Names.file(25)], sent: LogIndex(30)) == .sound(from: LogIndex(21)))
            #expect(ChainAudit([whole[1], whole[2]], sent: LogIndex(30)) == .broken(last: nil))
            #expect(ChainAudit([whole[0], whole[2]], sent: LogIndex(30)) == .broken(last: whole[0].end))
            #expect(ChainAudit([whole[0], whole[1]], sent: LogIndex(30)) == .broken(last: whole[1].end))
            #expect(ChainAudit([], sent: LogIndex(30)) == .broken(last: nil))
        }
    }

    @Suite("the choice among histories and times") struct BackupChoiceTests {
        /// The revision of the nearest snapshot and the warnings, or the refusal.
        private func chosen(_ target: BackupTarget, _ names: [BackupName], ancestors: [Ancestor] = []) -> String {
            do {
                let choice = try BackupChoice(target, among: BackupChain.group(names))
                let warnings = try choice.warnings(ancestors: ancestors)
                return (["\(choice.snapshots.first?.end.revision ?? 0)"] + warnings).joined(separator: " ")
            } catch {
                return "refused: \(error)"
            }
        }

        @Test func laterHistoryWithALowerRevisionIsRefused() {
            let names = [Names.single(10), Names.single(20), Names.single(3, at: Names.monday + 50, history: 8)]

            for target in [BackupTarget.newest, .time(Names.monday + 60)] {
                let text = chosen(target, names)
                #expect(text.hasPrefix("refused"))
                #expect(text.contains("--history"))
                #expect(text.contains("revision 20 of"))
            }

            for target in [BackupTarget.revision(20), .time(Names.monday + 30)] {
                #expect(chosen(target, names).hasPrefix("20 the backup location has several histories"))
            }

            #expect(chosen(.newest, names, ancestors: [Ancestor(history: 7, index: LogIndex(20))]) == "3")
            // The ancestor has changes that the restored cluster lacks, and may be the one that is in use.
            let rehearsal = chosen(.newest, names, ancestors: [Ancestor(history: 7, index: LogIndex(3))])
            #expect(rehearsal.hasPrefix("3 the backup location has several histories"))

            let higher = names + [Names.single(90, history: 8)]
            #expect(chosen(.newest, higher).hasPrefix("90 the backup location has several histories"))
        }

        @Test func newestIsTheLastEntryWhateverTheClocksSay() {
            for seconds in [5, Names.monday - 86_400] {
                let text = chosen(.newest, [Names.single(10), Names.single(20, at: seconds)])
                #expect(text.hasPrefix("20 "))
                #expect(text.contains("clock was wrong"))
            }

            // A member that is cut off goes on saving an old state.
            #expect(
                chosen(
                    .newest,
                    [Names.single(20), Names.single(10, member: 2), Names.single(10, at: Names.monday + 99, member: 2)])
                    == "20")

            #expect(chosen(.newest, [Names.single(20), Names.single(10, term: 9)]).hasPrefix("refused"))
            #expect(chosen(.time(Names.monday + 21), [Names.single(20)]).hasPrefix("20 that time is after the newest"))
        }

        /// Snapshots are taken every ten hours, and some of them with a wrong clock.
        @Test(arguments: [-Names.monday, -30 * 86_400, -2 * 86_400, 2 * 86_400, 900 * 86_400])
        func timeGivesTheRightStateOrARefusal(error: Int) {
            let step = 36_000
            for wrong in [3..<4, 3..<9, 6..<13] {
                // Nothing shows that a clock has been ahead to the very end.
                if error > 0, wrong.upperBound == 13 { continue }
                let names = (1...12).map {
                    Names.single(UInt64($0), at: Names.monday + $0 * step + (wrong.contains($0) ? error : 0))
                }

                for right in 1...12 {
                    let text = chosen(.time(Names.monday + right * step + 5), names)
                    let isRefusal = text.hasPrefix("refused") && text.contains("revision")
                    #expect(isRefusal || text.split(separator: " ")[0] == "\(right)", "\(wrong) \(right): \(text)")

                    // A boot in 1970 casts no doubt on other times.
                    let isClear = error == -Names.monday && !wrong.contains(right) && !wrong.contains(right + 1)
                    if isClear { #expect(!isRefusal, "\(wrong) \(right): \(text)") }
                }
            }
        }

        @Test func thinnedSnapshotsAreRestoredAndTheirGapIsNamedOnce() {
            let names = [Names.file(10), Names.file(20), Names.file(30), Names.file(28, 35), Names.file(40, chain: 2)]
            #expect([10, 20, 33].map { chosen(.revision($0), names) } == ["10", "20", "30"])

            let chains = BackupChain.group(names)
            #expect(chains[0].spans.allSatisfy { $0.gap == nil })
            let gaps = BackupHistory.group(chains)[0].gaps.map { [$0.start.revision, $0.end.revision] }
            #expect(gaps == [[10, 30], [35, 40]])
        }
    }
}
