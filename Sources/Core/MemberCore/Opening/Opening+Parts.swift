import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// Makes the parts of a member from its open store and log.
extension Opening {
    /// - Parameter earlier: what the earlier steps of the start have done.
    func makeParts(_ earlier: MemberParts.Recovery, _ random: inout PRNG) throws(StartError) -> MemberParts {
        // The start that created a joining member's log may have crashed before it synced the directories.
        if applied.index == .zero, !earlier.isFirstStart { try syncNames() }
        let log: Log = try continuedLog()

        let identity = StateMachine.Identity(
            clusterID: log.file.metadata.clusterID, memberID: log.file.metadata.memberID)
        let lessor = Lessor(configuration: options.leases)
        let stateMachine: StateMachine
        do {
            stateMachine = try StateMachine(
                store: store, lessor: lessor, identity: identity, hashStride: options.hashStride,
                enforcesNoSpace: options.enforcesNoSpace)
        } catch { throw StartError("\(backend.path): \(error)") }

        var recovery: MemberParts.Recovery = earlier
        recovery.storedIndex = applied.index
        recovery.replayedEntries = log.recovered.entries.count
        recovery.tornBytes = log.recovered.tornBytes
        recovery.hasInstalledImage = hasInstalledImage

        return MemberParts(
            replica: try makeReplica(identity, log, recovery, random: PRNG(seed: random.next())),
            logWriter: LogWriter(log: log.file, unneeded: applied.index, syncsEntries: options.syncsEntries),
            stateMachine: stateMachine,
            backendWriter: BackendWriter(store: store, backend: backend), store: store, lessor: lessor,
            identity: identity, recovery: recovery)
    }

    private func makeReplica(
        _ identity: StateMachine.Identity, _ log: Log, _ recovery: MemberParts.Recovery, random: PRNG
    ) throws(StartError) -> Replica {
        var random = random
        let table: MemberTable = try storedTable()
        var configuration = RaftConfiguration(
            id: identity.memberID, electionTicks: options.electionTicks, heartbeatTicks: options.heartbeatTicks,
            preVote: options.preVote, firstTermStep: recovery.isFirstStart ? 1 : termStep(&random))
        configuration.sendsCommitNotices = true

        var terms: [EntryID] = log.file.termRuns
        if terms.isEmpty || terms[0].index > applied.index { terms.insert(applied, at: 0) }
        let restored = RestoredState(
            hardState: log.recovered.hardState,
            configurationState: ConfigurationState(voters: table.voters, learners: table.learners),
            // The entry before the log's start, or the log's first entry if the earlier term is no longer known.
            compacted: terms[0], applied: applied.index, entries: log.recovered.entries)
        let replica = Replica(
            configuration: configuration, restored: restored, terms: terms, options: options.replica, random: random)

        for stretch in log.file.stretches where stretch.end <= applied.index {
            replica.history.choice.logSizes.add(bytes: stretch.bytes, through: stretch.end)
        }

        replica.handle(.founded(bootstrap))
        replica.firstMembers = recovery.firstMembers.map(\.id)
        for member in table.members {
            let fence: EntryID = StateMachine.fence(of: member.id, in: store, clusterID: identity.clusterID)
            if fence != .zero { replica.fences[member.id] = fence }
        }
        replica.noteFences(in: log.recovered.entries)

        try orStop { () throws(IOError) in
            if try lostLog.isRecovering() {
                replica.beginRecovery(wasEmpty: try lostLog.wasEmpty())
            } else if try lostLog.isLossAccepted() {
                replica.acceptLoss()
            }
        }

        if options.advancesFirstElection {
            replica.advanceElectionTimer(ticks: options.electionTicks - options.heartbeatTicks)
        }
        return replica
    }
}
