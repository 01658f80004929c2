import MartletMemberCore
import MartletPrimitives
import MartletStateMachine

/// A state of a cluster, with what its files record and with how it has really come about.
struct Past {
    enum Beginning: String, CaseIterable {
        case founded
        /// These two record no origin.
        case converted, ofRelease04
    }

    enum Restore: String {
        /// With `--replace`, while the other members are silent.
        case inPlace
        /// With `--ignore-running-members`.
        case rehearsed
        /// On a member's host, whose keys are gone.
        case onNewDisk
        /// From a copied disk, at an address that was never a member's.
        case elsewhere
    }

    // The files.
    var cluster: Membership
    var removed: [MemberID] = []
    var ancestors: [UInt64] = []
    var formerURLs: [String] = []
    var bootstrappedAt: [String] = []
    var isBeside = false
    /// 0 without join tokens.
    var authority: UInt64

    // The truth.
    var story: [String]
    /// The histories that a restore has replaced, and those of them whose members a command has told to stop.
    var replaced: Set<UInt64> = []
    var ended: Set<UInt64> = []

    var history: UInt64 { cluster.clusterID ^ cluster.bootstrap }
    var family: String { story[0] }

    /// Two clusters with the same flags and different families have the same IDs.
    init(_ beginning: Beginning, hasTokens: Bool, family: String = "", flags: UInt64 = 1) {
        story = [beginning.rawValue + family]
        authority = hasTokens ? Self.number(story, "authority") : 0
        cluster = Membership(clusterID: flags, memberID: .none, bootstrap: Self.number(story, "founding"), members: [])
        cluster.members = [member(MemberID(flags), on: "a")]
        if beginning == .founded { bootstrappedAt = ["a"] }
    }

    /// All that one more command can make of this state. Commands run on the first two hosts.
    var successors: [Past] {
        var next: [Past] = cluster.members.count < 3 ? [grown] : []
        for member in cluster.members.prefix(2) {
            if cluster.members.count > 1 { next.append(shrunk(by: member)) }
            next += [forced(on: member), restored(on: member, .inPlace)]
        }

        let last = cluster.members[cluster.members.count - 1]
        next += [restored(on: last, .rehearsed), restored(on: last, .elsewhere)]
        return next + [authority == 0 ? restoredTogether : restored(on: last, .onNewDisk)]
    }

    var grown: Past {
        var next = after("grown")
        let host = ["a", "b", "c"].first { !cluster.members.flatMap(\.peerURLs).contains($0) } ?? "d"
        next.cluster.members.append(next.member(MemberID(Self.number(next.story, "member")), on: host))
        return next
    }

    func shrunk(by member: ClusterMember) -> Past {
        var next = after("shrunk by \(member.name)")
        next.cluster.members.removeAll { $0 == member }
        next.removed.append(member.id)
        return next
    }

    func forced(on member: ClusterMember) -> Past {
        var next = after("forced on \(member.name)")
        let others = cluster.members.filter { $0 != member }
        next.cluster.members = [member]
        next.removed += others.isEmpty ? [MemberID(Self.number(next.story, "trace"))] : others.map(\.id)
        next.formerURLs += others.flatMap(\.peerURLs)
        next.bootstrappedAt = []
        return next
    }

    func restored(on old: ClusterMember, _ kind: Restore) -> Past {
        var next = restored("restored on \(old.name) \(kind.rawValue)")
        if kind == .onNewDisk { next.authority = Self.number(next.story, "authority") }
        var member = next.member(MemberID(Self.number(next.story, "member")), on: kind == .elsewhere ? "x" : old.name)
        if kind != .onNewDisk { member.key = old.key }
        next.cluster.members = [member]

        next.formerURLs.removeAll { $0 == member.name }
        next.isBeside = kind == .rehearsed || next.formerURLs.isEmpty
        if !next.isBeside { next.ended = next.replaced }
        return next
    }

    /// All members, with etcd's flags.
    private var restoredTogether: Past {
        var next = restored("restored together")
        next.isBeside = true
        return next
    }

    private func restored(_ step: String) -> Past {
        var next = after(step)
        next.cluster.clusterID = Self.number(next.story, "cluster")
        next.cluster.bootstrap = Self.number(next.story, "founding")
        next.ancestors.insert(history, at: 0)
        next.replaced.insert(history)
        next.formerURLs += cluster.members.flatMap(\.peerURLs)
        next.removed = []
        next.bootstrappedAt = []
        return next
    }

    private func after(_ step: String) -> Past {
        var next = self
        next.story.append(step)
        return next
    }

    private func member(_ id: MemberID, on host: String) -> ClusterMember {
        var member = ClusterMember(id: id, name: host, peerURLs: [host], clientURLs: [host])
        if authority != 0 { member.key = MetaKeys.bigEndian(Self.number(story, "key")) }
        return member
    }

    /// Stands for a random number that this story has drawn (FNV-1a).
    private static func number(_ story: [String], _ purpose: String) -> UInt64 {
        (story + [purpose]).joined(separator: ",").utf8.reduce(0xcbf2_9ce4_8422_2325) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01b3
        }
    }
}

/// A member that runs on the files of a `Past`. Those may be an old image, or a clone at another address.
struct RunningMember: CustomStringConvertible {
    let past: Past
    let member: ClusterMember
    let address: String
    let standing: MemberIntroduction
    /// The URLs that its cluster records.
    let recorded: [String]

    /// - Parameter leader: nil for the member itself.
    init(_ past: Past, _ member: ClusterMember, isClone: Bool = false, leader: MemberID? = nil, process: Int) {
        self.past = past
        self.member = member
        address = isClone ? "clone" : member.name
        recorded = past.cluster.members.flatMap(\.peerURLs)

        var standing = MemberIntroduction(past.cluster)
        standing.cluster.memberID = member.id
        standing.leader = leader ?? member.id
        standing.cluster.hasLeader = standing.leader != .none
        standing.removed = past.removed
        standing.ancestors = past.ancestors
        standing.isBeside = past.isBeside
        standing.history = past.history
        standing.process = UInt64(process)
        standing.isAlone = past.cluster.members.count == 1
        if !past.bootstrappedAt.isEmpty, member.name == "a" { standing.origin = Origin(peerURLs: past.bootstrappedAt) }
        self.standing = standing
    }

    var serves: Bool { standing.cluster.hasLeader }
    var isClone: Bool { address != member.name }

    var description: String {
        let prefix = if isClone { "a clone of " } else { "" }
        let suffix = if serves { "" } else { "; no leader" }
        return "\(prefix)\(member.name) (\(past.story.joined(separator: ", "))\(suffix))"
    }
}
