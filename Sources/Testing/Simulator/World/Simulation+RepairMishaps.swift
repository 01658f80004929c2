import MartletFakes
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// The mishaps in which a repair or a recovery meets a second fault. Both need at least three voters.
extension Simulation {
    /// Checks that copies of a wrong store never outvote a right one. Such copies arise because repairs choose their
    /// donors, and a leader sends its snapshots, without knowing whose state is right.
    func repairBesideWrongState(_ voters: [Machine]) throws(Violation) {
        let wrong: Machine = voters[0]
        let away: [Machine] = Array(voters.suffix((voters.count - 1) / 2))
        let originals: [MemoryBackend] = machines.map(\.backend)

        leaveOut(away)
        wrong.driver?.alter = Self.withOtherValue
        _ = try write(count: random.next(in: 3..<10))
        // The stores commit what was applied.
        try pass(seconds: 5)

        for machine in voters[1..<voters.count - away.count] {
            leaveOut([machine])
            machine.needsRepair = true
            try bringBack(machine)
            try wait("a repair") { machine.isUp }
        }

        for machine in away { try bringBack(machine) }
        _ = try write(count: 1)
        try settle()

        for (machine, driver) in running {
            let isCopy: Bool = machine.backend !== originals[machine.index] && options.bug != .trustCopies
            driver.core.stateMachine.hashes.areOfCopy.store(isCopy, ordering: .relaxed)
        }

        guard wrong.backend === originals[wrong.index], let hash = wrong.driver?.core.store.stateHash else { return }
        for suspect in provedWrong where machine(suspect)?.driver?.core.store.stateHash != hash {
            throw Violation("mishap", "copies of a wrong state outvote member \(suspect.rawValue), which is right")
        }
        try checkVerdicts(voters, wrongHash: hash)
    }

    /// Lets each copy compare itself with all voters, as `CopyCheck` does in production.
    private func checkVerdicts(_ voters: [Machine], wrongHash: UInt32) throws(Violation) {
        var hashes: [MemberID: MemberHashes] = [:]
        for (machine, driver) in running {
            let mark = StateHashMark(index: driver.core.store.appliedIndex, hash: driver.core.store.stateHash)
            hashes[machine.id] = MemberHashes([mark], of: driver.core.stateMachine)
        }

        let right: [MemberID] = voters.map(\.id).filter { hashes[$0]?.marks.first?.hash != wrongHash }
        for copy in hashes.copies {
            let verdict = CopyVerdict(of: copy, among: hashes, voters: voters.map(\.id))
            let isSound: Bool =
                switch verdict {
                case .confirmed: right.isEmpty
                case .outvotes(let others): !others.contains(where: right.contains)
                case .wrong: !right.contains(copy)
                case .open, .contested: true
                }
            guard isSound else { throw Violation("mishap", "the copy of member \(copy.rawValue) is judged \(verdict)") }
            counters.copiesJudged += 1
        }
    }

    /// The members that some running member considers proven wrong, at any point while it receives the hashes of the
    /// others one by one.
    private var provedWrong: [MemberID] {
        running.flatMap { machine, driver in
            var comparison = StateComparison()
            return running.filter { $0.0 !== machine }.flatMap { other, theirs in
                let findings = comparison.hear(
                    theirs.ownMarks, from: other.id, at: driver.core.stateMachine, isLeader: true, now: 0)
                return findings.accused.filter(\.isProven).map(\.member)
            }
        }
    }

    /// Returns the payload of a put with a changed value; nil for another entry.
    static func withOtherValue(_ entry: Entry) -> Bytes? {
        guard entry.kind == .normal else { return nil }
        return entry.payload.withUnsafeBytes { bytes -> Bytes? in
            guard let view = try? InternalRaftRequestView(decoding: bytes), case .put(let body) = view.body,
                let put = try? PutRequestView(decoding: body), let start = put.value.baseAddress, put.value.count > 0
            else { return nil }

            var altered = entry.payload.array
            altered[start - bytes.baseAddress.unsafelyUnwrapped] ^= 0x20
            return Bytes(altered)
        }
    }

    /// Checks that the leader refuses to remove a member if the remaining sound members would not be a majority.
    func removeDuringRecovery(_ voters: [Machine]) throws(Violation) {
        let victim: Machine = voters[0]
        leaveOut([victim])
        deleteSegments(of: victim)
        victim.hasLostLog = true

        // The slow disk makes the recovery last until the member's connections are old enough to pass the health check.
        victim.slowSyncNanoseconds = 10 * Duration.second
        try bringBack(victim)

        for _ in 0..<30 {
            try pass(seconds: 1)
            guard let (leader, driver) = running.first(where: { $0.1.core.replica.isReadyLeader }),
                driver.core.replica.recoveringMembers.contains(victim.id)
            else { continue }

            let sound: Machine = voters[random.next(in: 1..<voters.count)]
            var removal = MembershipProposal(
                .memberRemove, MemberRequest(id: sound.id.rawValue), addresses: Self.addresses)
            let situation = membershipSituation(leader, driver)
            var step = removal.next(isLeader: true, situation)
            if case .checkAgain = step { step = removal.next(isLeader: true, situation) }

            let remainingVoters: Int = situation.table.voters.count - 1
            let losesQuorum = remainingVoters - 1 <= remainingVoters / 2
            if case .propose = step, losesQuorum {
                throw Violation("mishap", "member \(sound.id.rawValue) is removed, and leaves no quorum for a recovery")
            }
        }
    }
}
