package import MartletPrimitives

/// The members of the cluster, and the IDs of those that were removed. Every member derives the same table from the
/// log. A removed ID is never used again.
package struct MemberTable: Sendable, Equatable {
    /// A change of one member.
    package enum Change: Sendable, Equatable {
        /// `learnersMax` is the maximum number of learners; 0 for no limit. The log entry contains it, so that every
        /// member decides alike.
        case add(ClusterMember, learnersMax: Int)
        /// Makes a learner a voter.
        case promote(MemberID)
        case remove(MemberID)
        case update(MemberID, peerURLs: [String])
    }

    /// The members in ascending order of ID.
    package private(set) var members: [ClusterMember]
    /// The IDs of removed members in ascending order.
    package private(set) var removed: [MemberID]

    package init(members: [ClusterMember] = [], removed: [MemberID] = []) {
        self.members = members.sorted { $0.id < $1.id }
        self.removed = removed.sorted()
    }

    package subscript(id: MemberID) -> ClusterMember? { members.first { $0.id == id } }

    package var voters: [MemberID] { members.filter { !$0.isLearner }.map(\.id) }
    package var learners: [MemberID] { members.filter(\.isLearner).map(\.id) }
    /// The voters that are not store-only.
    package var servers: [MemberID] { members.filter { !$0.isLearner && !$0.isStoreOnly }.map(\.id) }
    /// The members that act as store-only ones. Without a server, as after `--force-new-cluster`, none does.
    package var storeOnly: [MemberID] {
        let found: [MemberID] = members.filter(\.isStoreOnly).map(\.id)
        return found.isEmpty || servers.isEmpty ? [] : found
    }

    /// Applies a change, or throws and changes nothing. The rules are etcd's, and in addition the last voter cannot be
    /// removed.
    package mutating func apply(_ change: Change) throws(MembershipError) {
        switch change {
        case .add(let member, let learnersMax): try add(member, learnersMax: learnersMax)
        case .promote(let id):
            let position = try position(of: id)
            if !members[position].isLearner { throw .notLearner }
            members[position].isLearner = false
        case .remove(let id):
            let position = try position(of: id)
            if voters == [id] { throw .notEnoughStarted }

            members.remove(at: position)
            removed.append(id)
            removed.sort()
        case .update(let id, let peerURLs):
            let position = try position(of: id)
            try checkURLs(peerURLs, except: id)
            members[position].peerURLs = peerURLs
        }
    }

    /// Sets the name, the client URLs and the key that a member has published. Ignores an unknown member.
    package mutating func publish(_ id: MemberID, name: String, clientURLs: [String], key: [UInt8] = []) {
        guard let position = members.firstIndex(where: { $0.id == id }) else { return }
        members[position].name = name
        members[position].clientURLs = clientURLs
        members[position].key = key
    }

    private mutating func add(_ member: ClusterMember, learnersMax: Int) throws(MembershipError) {
        if member.id == .none || removed.contains(member.id) { throw .memberNotFound }
        if self[member.id] != nil { throw .memberExists }
        try checkURLs(member.peerURLs, except: member.id)

        let exceedsLearnerLimit = member.isLearner && learnersMax > 0 && learners.count >= learnersMax
        if exceedsLearnerLimit { throw .tooManyLearners }

        let position = members.firstIndex { $0.id > member.id } ?? members.count
        members.insert(member, at: position)
    }

    private func position(of id: MemberID) throws(MembershipError) -> Int {
        guard let position = members.firstIndex(where: { $0.id == id }) else { throw .memberNotFound }
        return position
    }

    private func checkURLs(_ urls: [String], except id: MemberID) throws(MembershipError) {
        for member in members where member.id != id && member.peerURLs.contains(where: urls.contains) {
            throw .peerURLExists
        }
    }
}
