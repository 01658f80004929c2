import MartletPrimitives
import MartletStateMachine

/// The members' peer URLs according to the whole log, as a start has found it.
///
/// A member that is killed just after a move has that move in its log, but does not know that it was committed. It
/// cannot apply it without a leader. If it used its store's URLs meanwhile, it would ask the old machine for its vote.
struct LoggedAddresses: Sendable {
    private let cluster: Membership
    let index: LogIndex

    /// Returns nil for two voters. They need no protection, and cannot finish a recovery while a move is pending.
    init?(_ disk: StartFacts.Disk) {
        guard let stored = disk.stored, stored.members.count(where: { !$0.isLearner }) > 2 else { return nil }
        cluster = stored
        index = disk.storedIndex
    }

    func differ(from applied: Membership) -> Bool {
        cluster.members.contains { applied.peerURLs(of: $0.id) != $0.peerURLs }
    }

    /// Adds the moves that the member has not applied yet.
    func update(_ own: inout MemberIntroduction) {
        guard own.index < index else { return }

        for (position, member) in own.cluster.members.enumerated() {
            let urls: [String] = cluster.peerURLs(of: member.id)
            guard !urls.isEmpty, urls != member.peerURLs else { continue }
            own.cluster.members[position].peerURLs = urls
            own.index = index
        }
    }
}
