import MartletBackupCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Tests which histories a restore declares as ended, so that retention may remove their backups.
@Suite struct EndingTests {
    /// A store whose entries up to 10 have term 2, and the later ones this term.
    private func store(_ history: UInt64?, at index: UInt64, term: UInt64 = 2, ended: [EndedHistory] = [])
        -> BackupLineage
    {
        var terms = TermHistory()
        terms.append(EntryID(term: Term(2), index: LogIndex(2)))
        if term != 2 { terms.append(EntryID(term: Term(term), index: LogIndex(11))) }

        let entry = EntryID(term: Term(term), index: LogIndex(index))
        return BackupLineage(history: history, branch: Branch(entry: entry, terms: terms), ended: ended)
    }

    private func ended(_ image: BackupLineage, replacing old: BackupLineage? = nil, flag: Bool = false)
        -> [EndedHistory]
    {
        var ending = HistoryEnding()
        ending.replaced = old
        ending.endsRestored = flag
        return ending.histories(restoring: image)
    }

    /// The ID, the end and the entry taken.
    private func numbers(_ list: [EndedHistory]) -> [[UInt64]] {
        list.map { [$0.history, $0.end.rawValue, $0.taken.rawValue] }
    }

    @Test func onlyTheOperatorEndsAHistory() {
        #expect(ended(store(1, at: 20)).isEmpty)
        #expect(numbers(ended(store(1, at: 20), flag: true)) == [[1, 20, 20]])
        #expect(numbers(ended(store(1, at: 20), replacing: store(1, at: 30))) == [[1, 30, 20]])

        // The replaced member was behind the others.
        #expect(numbers(ended(store(1, at: 20), replacing: store(1, at: 15))) == [[1, 20, 20]])

        // The member had started empty, and the lost history may live on elsewhere.
        #expect(numbers(ended(store(1, at: 20), replacing: store(9, at: 5))) == [[9, 5, 0]])

        // The image is of another branch, so it has none of the replaced one's last entries.
        #expect(numbers(ended(store(1, at: 20, term: 5), replacing: store(1, at: 30, term: 9))) == [[1, 30, 0]])
    }

    @Test func endsPassThroughRestoresButNotToARehearsal() {
        let first = ended(store(1, at: 20), replacing: store(1, at: 30))
        let second = store(2, at: 40, ended: first)

        #expect(numbers(ended(second, replacing: second)) == [[2, 40, 40], [1, 30, 20]])
        #expect(numbers(ended(second, flag: true)) == [[2, 40, 40], [1, 30, 20]])
        #expect(numbers(ended(store(1, at: 25), replacing: second)) == [[2, 40, 0], [1, 30, 25]])

        // The same command runs twice.
        #expect(ended(store(1, at: 20), replacing: store(nil, at: 1, ended: first)) == first)
        #expect(ended(second).isEmpty)
    }

    @Test func recordOfAnotherClusterOrADamagedOneEndsNothing() {
        let list = ended(store(1, at: 20, term: 5), flag: true)
        let value = EndedHistory.encode(list, clusterID: 3)

        #expect(EndedHistory.list(value, clusterID: 3) == list)
        #expect(EndedHistory.list(value, clusterID: 4).isEmpty)

        for count in 0..<value.count {
            #expect(EndedHistory.list(Bytes(Array(value.array[..<count])), clusterID: 3).isEmpty)
        }
    }
}
