package import MartletPrimitives

/// The checks that a leader makes before it proposes a change of the membership: pure functions of the member table and
/// of the state of the other members. The rules are etcd's. `MemberTable` checks again when the entry is applied,
/// because entries before it may have changed the table.
package enum MembershipChecks {
    /// The state of the cluster as the leader knows it.
    package struct Situation: Sendable {
        package var table: MemberTable
        /// `--strict-reconfig-check`: refuse changes that could cost the quorum.
        package var isStrict = true
        /// The maximum number of learners (`--max-learners`).
        package var learnersMax = 1
        /// Members that have been connected without interruption for the last five seconds, including this leader.
        package var connected: Set<MemberID> = []
        /// Members that are connected now, including this leader.
        package var active: Set<MemberID> = []
        /// Members that run, but count as neither connected nor active, because their disks stall.
        package var stalled: Set<MemberID> = []
        /// The last log index that each member is known to have. For the leader, this is its own last index.
        package var match: [MemberID: LogIndex] = [:]
        package var leader: MemberID

        package init(table: MemberTable, leader: MemberID) {
            self.table = table
            self.leader = leader
        }
    }

    /// The percentage of the leader's log that a learner must have before it can be promoted.
    package static let learnerReadyPercent: UInt64 = 90

    /// Checks whether `member` can be added.
    package static func add(_ member: ClusterMember, _ situation: Situation) throws(MembershipError) {
        if situation.isStrict {
            let voters = situation.table.members.filter { !$0.isLearner }
            let started = voters.count(where: \.isStarted)

            // A cluster of one may grow, because the second member cannot start before it has been added.
            let growsFromOne = voters.count == 1 && started == 1
            // A learner does not change the quorum.
            if !member.isLearner, !growsFromOne, started < quorum(of: voters.count + 1) { throw .notEnoughStarted }

            // The new member counts as disconnected, even if it is a learner, because it will be promoted. A cluster of
            // one has no other member that could fail.
            let connected = voters.count { situation.connected.contains($0.id) }
            if voters.count > 1, connected < quorum(of: voters.count + 1) { throw .unhealthy }
        }

        var table = situation.table
        try table.apply(.add(member, learnersMax: situation.learnersMax))
    }

    /// Checks whether a member can be removed.
    package static func remove(_ id: MemberID, _ situation: Situation) throws(MembershipError) {
        if situation.isStrict, let member = situation.table[id], !member.isLearner {
            let voters = situation.table.members.filter { !$0.isLearner }
            let others = voters.filter { $0.id != id }
            if others.count(where: \.isStarted) < quorum(of: others.count) { throw .notEnoughStarted }

            // The removal of a member that is down does not weaken the working quorum.
            if situation.active.contains(id) {
                let connected = voters.count { situation.connected.contains($0.id) }
                if connected - 1 < quorum(of: voters.count - 1) { throw .unhealthy }
            }

            // Unlike a member that is down, a stalled one can help to commit its own removal once its disk responds.
            if situation.stalled.contains(id) {
                let connected = others.count { situation.connected.contains($0.id) }
                if connected < quorum(of: others.count) { throw .unhealthy }
            }
        }

        var table = situation.table
        try table.apply(.remove(id))
    }

    /// Checks whether a member can get these peer URLs.
    package static func update(
        _ id: MemberID, peerURLs: [String], _ situation: Situation
    ) throws(MembershipError) {
        var table = situation.table
        try table.apply(.update(id, peerURLs: peerURLs))
    }

    /// Checks whether a learner can become a voter.
    package static func promote(_ id: MemberID, _ situation: Situation) throws(MembershipError) {
        var table = situation.table
        try table.apply(.promote(id))

        let own = situation.match[situation.leader]?.rawValue ?? 0
        let match = situation.match[id]?.rawValue ?? 0

        // etcd computes this in floating point, which loses digits of large indexes.
        let (hundreds, rest) = own.quotientAndRemainder(dividingBy: 100)
        let neededIndex = hundreds * learnerReadyPercent + rest * learnerReadyPercent / 100
        if match < neededIndex { throw .learnerNotReady }

        if situation.isStrict {
            let voters = situation.table.members.filter { !$0.isLearner }
            if voters.count(where: \.isStarted) + 1 < quorum(of: voters.count + 1) { throw .notEnoughStarted }
        }
    }

    private static func quorum(of count: Int) -> Int { count / 2 + 1 }
}

extension ClusterMember {
    /// True if the member has started. A member publishes its name when it starts.
    package var isStarted: Bool { !name.isEmpty }
}
