import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport

/// Decides the next membership change for a server that presents a genuine token. It is a pure function of what the
/// responding member knows. The leader checks each change again.
struct JoinPlan {
    enum Step: Equatable {
        /// The server is a member.
        case admit
        case add
        /// A learner has repeated its join with other peer URLs.
        case updateURLs
        case remove(MemberID)
        /// The server asks again.
        case wait(String)
        /// The server gives up.
        case refuse(String)
    }

    /// The time after which a disconnected learner is removed to make room for another. A running learner is
    /// disconnected only briefly: before it listens, and while it installs its snapshot.
    static let abandonedSeconds: Int64 = 30

    let new: ClusterMember
    /// The member that the new one replaces; `.none` if the cluster grows.
    let replaced: MemberID
    /// The message that refuses an expired token; nil if the token is valid.
    var expiry: String?
    /// True if the server removes its predecessor itself. Servers of 0.3.0 do not.
    var removesPredecessor = true
    let situation: MembershipChecks.Situation
    /// The members that have had no connection for `abandonedSeconds`.
    var longSilent: Set<MemberID> = []
    /// The text that is appended to the refusal of a token.
    var advice = ": make a new one with `martletctl token create` or `martletctl member replace`"

    private var table: MemberTable { situation.table }

    func next() -> Step {
        let advice: String = new.isStoreOnly ? ", run `martletctl invite --store-only` on a server" : advice

        // The server has joined already, and repeats its request.
        if let own = table[new.id], own.key == new.key {
            if own.peerURLs == new.peerURLs { return .admit }
            if own.isLearner, expiry == nil { return .updateURLs }
            return .refuse("this member has joined with the peer URLs \(own.peerURLs.joined(separator: ","))")
        }

        let isTokenUsed = table[new.id] != nil || table.removed.contains(new.id)
        if isTokenUsed {
            return .refuse(
                "the token was used. If this member has joined before, check that its disk is mounted. "
                    + "If it needs a token" + advice)
        }
        if let expiry { return .refuse(expiry + advice) }
        if let objection = objectionToRole { return .refuse(objection) }

        // Conflicts are checked first, so that no member is removed for a server that would be refused afterwards.
        for other in table.members where other.id != replaced && !isSilentLearner(other) {
            guard let shared = shared(with: other) else { continue }
            return .refuse(
                "member \(other.id) has the same \(shared): to take its place, use the token of "
                    + "`martletctl member replace \(other.id)`")
        }

        return makeRoomForLearner() ?? makeRoomForSuccessor() ?? waitForSilentVoter() ?? .add
    }

    /// Names the voter without which the leader would refuse the addition. Returns nil if there is none.
    private func waitForSilentVoter() -> Step? {
        guard let silent = table.members.first(where: { !$0.isLearner && longSilent.contains($0.id) }),
            (try? MembershipChecks.add(new, situation)) == nil
        else { return nil }

        return .wait(
            "unhealthy cluster: member \(silent.id) (\(silent.name)) does not respond. Start it. If it is lost, run "
                + "`martletctl member remove \(silent.id)` on a server")
    }

    /// Why the new member's role does not fit the cluster; nil if it fits. A store-only member is useful only beside
    /// two servers, and on a separate machine.
    private var objectionToRole: String? {
        let others: [ClusterMember] = table.members.filter { $0.id != replaced && !isSilentLearner($0) }
        if new.isStoreOnly {
            if let other = others.first(where: \.isStoreOnly) {
                return
                    "the cluster already has the store-only member \(other.id). To replace it, run `martletctl invite "
                    + "--store-only` again"
            }
            guard table.servers.count(where: { $0 != replaced }) >= 2 else {
                return "a store-only member needs two servers: add the second server first"
            }
        }

        func machines(_ member: ClusterMember) -> [String] {
            member.peerURLs.compactMap { try? ServerURL($0) }.filter { !$0.isLoopback }.compactMap(\.host)
        }

        if new.isStoreOnly, machines(new).isEmpty, others.contains(where: { !machines($0).isEmpty }) {
            return "the servers cannot reach this member at a loopback address. Give the address of its machine"
        }

        for other in others where other.isStoreOnly != new.isStoreOnly {
            guard let address = machines(other).first(where: machines(new).contains) else { continue }
            return "member \(other.id) runs at \(address) too. A server and the store-only member need separate "
                + "machines, because the cluster stops if both fail"
        }
        return nil
    }

    private func isSilentLearner(_ member: ClusterMember) -> Bool {
        member.isLearner && !situation.active.contains(member.id)
    }

    private func sharesURL(with other: ClusterMember) -> Bool { other.peerURLs.contains(where: new.peerURLs.contains) }

    /// Names the attribute that the new member has in common with another member; nil if there is none.
    private func shared(with other: ClusterMember) -> String? {
        if sharesURL(with: other) { return "peer URL" }
        if other.key == new.key { return "key" }
        return other.isStarted && other.name == new.name ? "name" : nil
    }

    /// Removes or waits for a learner that blocks the join. Returns nil if none does. A learner has no vote and no
    /// write that the voters lack, so its removal loses nothing.
    private func makeRoomForLearner() -> Step? {
        if table[replaced]?.isLearner == true { return .remove(replaced) }

        let isFull = situation.learnersMax > 0 && table.learners.count >= situation.learnersMax
        let blockingLearners = table.members.filter { $0.isLearner && (isFull || shared(with: $0) != nil) }
        let abandoned = blockingLearners.first { other in
            isSilentLearner(other) && (longSilent.contains(other.id) || sharesURL(with: other) || other.key == new.key)
        }
        if let abandoned { return .remove(abandoned.id) }

        guard let other = blockingLearners.first else { return nil }
        if isSilentLearner(other) {
            return .wait(
                "learner \(other.id) is silent, and is removed after \(Self.abandonedSeconds) seconds to make room "
                    + "for this member")
        }
        return .wait(
            "learner \(other.id) must become a voter first. If it is stuck, run `martletctl member remove \(other.id)`")
    }

    /// Removes or waits for the member that is being replaced. Returns nil if the addition can go ahead. A running
    /// predecessor stays until its successor votes. One that is down must be removed first, because it would count
    /// against the quorum that the addition needs.
    private func makeRoomForSuccessor() -> Step? {
        guard let old = table[replaced] else { return nil }
        if situation.active.contains(replaced) {
            if sharesURL(with: old) || old.key == new.key {
                return .wait("member \(replaced) still runs with the same peer URL or key: stop it")
            }
            if removesPredecessor { return nil }
        }

        var after = situation
        do throws(MembershipError) {
            try MembershipChecks.remove(replaced, situation)
            try after.table.apply(.remove(replaced))
            try MembershipChecks.add(new, after)
        } catch { return .wait("member \(replaced) stays until the other members are healthy") }
        return .remove(replaced)
    }
}
