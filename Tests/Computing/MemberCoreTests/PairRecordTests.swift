import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Testing

/// A torn write has kept entries, and lost the commit index behind them.
@Suite struct PairRecordTests {
    private let change = Entry(term: Term(1), index: .zero, kind: .configurationChange)
    private let pair = Entry(term: Term(1), index: .zero, payload: LogRecord.pair("1 and 2").payload)
    private let fence = Entry(term: Term(1), index: .zero, payload: LogRecord.fence(MemberID(2)).payload)

    private func commitAfterRestart(with entries: [Entry]) -> LogIndex {
        var restored = RestoredState(
            hardState: HardState(term: Term(1)),
            configurationState: ConfigurationState(voters: [MemberID(1), MemberID(2), MemberID(3)]), entries: entries)
        for position in entries.indices { restored.entries[position].index = LogIndex(UInt64(position + 1)) }

        let replica = Replica(
            configuration: RaftConfiguration(id: MemberID(1)), restored: restored, terms: [.zero],
            options: ReplicaOptions(), random: PRNG(seed: 1))
        return replica.commit
    }

    @Test func aPairRecordProvesTheCommitOfTheChangeBeforeIt() {
        #expect(commitAfterRestart(with: [change, fence, pair]) == LogIndex(1))
        #expect(commitAfterRestart(with: [change, change, pair]) == LogIndex(2))
    }

    @Test func otherEntriesAndEarlierRecordsProveNothing() {
        #expect(commitAfterRestart(with: [change, fence]) == .zero)
        #expect(commitAfterRestart(with: [pair, change]) == .zero)
    }
}
