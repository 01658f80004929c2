package import MartletPrimitives
import MartletStateMachine

/// A caller that may be the machine from which a peer has moved away. This is the peers' side of `AddressSurvey`: they
/// shut out an old machine that does not stop by itself, because it runs an earlier release or cannot dial the new one.
///
/// Calls are refused by the URL that their sender records for itself. The process at the recorded address has shown
/// that it records another URL, so it is not refused. Pure; any thread.
package struct OldMachine: Sendable, Equatable {
    package let member: MemberID
    /// The first peer URL that the caller records for itself.
    package let formerURL: String
    /// The peer's URLs according to this member.
    package let recordedURLs: [String]
    private let caller: MemberIntroduction

    /// Returns nil unless the caller is a peer whose record of its own address is older than this member's, and
    /// differs.
    package init?(suspecting caller: MemberIntroduction, at own: MemberIntroduction) {
        guard own.cluster.sharesHistory(with: caller.cluster), !caller.cluster.others.isEmpty,
            let peer = own.cluster.others.first(where: { $0.id == caller.cluster.memberID }),
            let formerURL = caller.cluster.own?.peerURLs.first, !peer.peerURLs.contains(formerURL)
        else { return nil }

        // Release 0.7 names no index. A member that follows a leader is up to date, or will be soon.
        let isCallerBehind: Bool = caller.index == .zero ? own.leader != .none : caller.index < own.index
        guard isCallerBehind else { return nil }

        member = peer.id
        recordedURLs = peer.peerURLs
        self.formerURL = formerURL
        self.caller = caller
    }

    /// Returns whether the response from one of `recordedURLs` proves that two processes run as the member.
    package func isProven(by holder: MemberIntroduction) -> Bool {
        let isSameMember: Bool = holder.cluster.sharesHistory(with: caller.cluster) && holder.cluster.memberID == member
        // A member that repairs its store does not name its process.
        let isOtherProcess: Bool = holder.process != 0 && holder.process != caller.process
        let knowsItsAddress: Bool = holder.cluster.peerURLs(of: member) == recordedURLs
        return isSameMember && isOtherProcess && knowsItsAddress && !holder.cluster.others.isEmpty
    }

    /// Returns whether to refuse a call of the member. The proof is void once the member has moved again.
    package func refuses(callerAt url: String, nowRecordedAt urls: [String]) -> Bool {
        url == formerURL && urls == recordedURLs
    }
}
