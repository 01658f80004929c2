package import MartletPrimitives
import MartletRaftCore
package import MartletStateMachine
package import MartletWire

/// Handles a membership request on the leader, between the linearizable read that confirms the leader and the proposal.
///
/// The leader checks the request against the progress and the connections of the other members. The state machine
/// checks it once more, because entries before it may not be applied yet.
///
/// Run by the leader's event loop, and by the simulator.
package struct MembershipProposal {
    /// The next thing to do.
    package enum Step {
        case propose(MemberTable.Change)
        /// Check again after two heartbeat intervals. The members' progress is published once per interval, so a
        /// learner may have caught up by then, or a voter may have reported that it is recovering.
        case checkAgain
        case refuse(RequestError)
    }

    /// Functions that the caller supplies, because this target has no URL parser and no SHA-1.
    package struct Addresses: Sendable {
        /// Returns the canonical form of a URL; nil for an invalid URL.
        package let normalize: @Sendable (String) -> String?
        /// Returns the ID of a new member with these URLs. A removed member that is added again gets a new ID.
        package let makeIdentity: @Sendable ([String]) -> MemberID

        package init(
            normalize: @escaping @Sendable (String) -> String?,
            makeIdentity: @escaping @Sendable ([String]) -> MemberID
        ) {
            self.normalize = normalize
            self.makeIdentity = makeIdentity
        }
    }

    private let request: LeaderRequest
    private let message: MemberRequest
    private let addresses: Addresses
    private var mayCheckAgain = true
    /// The key and the role of a member that joins.
    private var key: [UInt8] = []
    private var role: ClusterMember.Role = .server

    package init(_ request: LeaderRequest, _ message: MemberRequest, addresses: Addresses) {
        self.request = request
        self.message = message
        self.addresses = addresses
    }

    /// - Parameter body: the API's message.
    package init(_ request: LeaderRequest, decoding body: Bytes, addresses: Addresses) throws(RequestError) {
        if request == .memberJoin {
            guard let member = try? MemberCodec.decode(body) else { throw .malformed }
            self.init(request, MemberRequest(id: member.id.rawValue, peerURLs: member.peerURLs), addresses: addresses)
            key = member.key
            role = member.role
            return
        }

        let message = try? body.withUnsafeBytes { (bytes) throws(WireError) in
            try request == .memberAdd ? MemberRequest.add(decoding: bytes) : .naming(decoding: bytes)
        }
        guard let message else { throw .malformed }
        self.init(request, message, addresses: addresses)
    }

    /// Returns the next step for the cluster's current situation.
    ///
    /// - Parameter isLeader: false when another member has become the leader since the read.
    package mutating func next(isLeader: Bool, _ situation: MembershipChecks.Situation) -> Step {
        guard isLeader else { return .refuse(.notLeader) }

        do throws(MembershipError) {
            let change = try change(situation)
            guard mayCheckAgain, changesQuorum, situation.isStrict, situation.hasUnheardVoter else {
                return .propose(change)
            }
            mayCheckAgain = false
            return .checkAgain
        } catch {
            guard error == .learnerNotReady, mayCheckAgain else { return .refuse(.membership(error)) }
            mayCheckAgain = false
            return .checkAgain
        }
    }

    /// The error for a request that arrives at a member without a leader; nil if the request should wait for one.
    /// Members that never started can be the reason why there is no leader, and a timeout would hide that.
    package func refusalWithoutLeader(_ situation: MembershipChecks.Situation) -> RequestError? {
        do throws(MembershipError) { _ = try change(situation) } catch {
            if error == .notEnoughStarted { return .membership(error) }
        }
        return nil
    }

    private var changesQuorum: Bool { request == .memberRemove || request == .memberAdd && !message.isLearner }

    private func change(_ situation: MembershipChecks.Situation) throws(MembershipError) -> MemberTable.Change {
        let id = MemberID(message.id)
        switch request {
        case .memberAdd:
            let urls = try normalized(message.peerURLs)
            let member = ClusterMember(
                id: addresses.makeIdentity(urls), name: "", peerURLs: urls, isLearner: message.isLearner)
            try MembershipChecks.add(member, situation)
            return .add(member, learnersMax: situation.learnersMax)
        case .memberJoin:
            var member = ClusterMember(id: id, name: "", peerURLs: try normalized(message.peerURLs), isLearner: true)
            member.key = key
            member.role = role
            try MembershipChecks.add(member, situation)
            return .add(member, learnersMax: situation.learnersMax)
        case .memberRemove:
            try MembershipChecks.remove(id, situation)
            return .remove(id)
        case .memberUpdate:
            // As in etcd, an unknown member is reported before a bad URL.
            guard situation.table[id] != nil else { throw .memberNotFound }
            let urls = try normalized(message.peerURLs)
            try MembershipChecks.update(id, peerURLs: urls, situation)
            return .update(id, peerURLs: urls)
        case .memberPromote:
            try MembershipChecks.promote(id, situation)
            return .promote(id)
        case .leaseRenew, .leaseTimeToLive, .leaseLeases: invariantFailed("a lease request changes no membership")
        }
    }

    private func normalized(_ texts: [String]) throws(MembershipError) -> [String] {
        let urls = texts.compactMap(addresses.normalize)
        guard !urls.isEmpty, urls.count == texts.count else { throw .badURLs }
        return urls.sorted()
    }
}

extension MembershipChecks.Situation {
    /// The time that a member has to have been connected to count as healthy. Source: etcd's health interval.
    private static let healthyNanoseconds: UInt64 = 5_000_000_000

    /// The situation at the member `own`, whose log ends at `lastIndex`, before its connections are noted.
    package init(_ table: MemberTable, own: MemberID, lastIndex: LogIndex, match: [MemberID: LogIndex]) {
        self.init(table: table, leader: own)
        self.match = match
        self.match[own] = lastIndex
        noteConnection(with: own, ageNanoseconds: .max)
    }

    package mutating func noteConnection(with member: MemberID, ageNanoseconds: UInt64) {
        active.insert(member)
        if ageNanoseconds >= Self.healthyNanoseconds { connected.insert(member) }
    }

    /// Counts members as down although they are connected, because they recover their logs or repair their stores. They
    /// are part of no quorum, and a recovery cannot end without a quorum of the others. Call it after `noteConnection`.
    package mutating func noteAbsent(_ members: some Sequence<MemberID>) {
        guard isStrict else { return }
        for member in members where member != leader {
            active.remove(member)
            connected.remove(member)
            match[member] = nil
        }
    }

    /// Counts members as down because their disks stall. The leader can be one of them. Call it after `noteConnection`.
    package mutating func noteStalled(_ members: [MemberID]) {
        stalled = active.intersection(members)
        noteAbsent(members)
        guard isStrict, members.contains(leader) else { return }

        active.remove(leader)
        connected.remove(leader)
    }

    /// True if a connected voter has acknowledged nothing in this term. A new leader does not know yet who recovers.
    fileprivate var hasUnheardVoter: Bool {
        table.voters.contains { connected.contains($0) && (match[$0] ?? .zero) == .zero }
    }
}

extension ReplicaEvent {
    /// The proposal of a membership change. `change.requestID` matches it to its response.
    package static func change(_ change: MemberChange) -> ReplicaEvent {
        .proposeChange(
            id: change.requestID, change: change.configurationChange, kind: .configurationChangeV2,
            payload: change.encoded())
    }
}
