package import MartletStateMachine
package import MartletWire

/// The condition of a member that decides which calls it serves at all. The event loop reads it from the published
/// values for each call.
package struct MemberCondition {
    /// The member has no vote yet.
    package var isLearner: Bool
    /// An alarm CORRUPT names the member.
    package var isCorrupt: Bool
    package var hasLeader: Bool

    @inlinable package init(isLearner: Bool, isCorrupt: Bool, hasLeader: Bool) {
        self.isLearner = isLearner
        self.isCorrupt = isCorrupt
        self.hasLeader = hasLeader
    }

    /// The reason not to serve a unary call; nil when it is served.
    ///
    /// - Parameters:
    ///   - isSerializable: returns true for a range that needs no read index.
    ///   - requiresLeader: returns true if the client wants an error instead of waiting for a leader. Source:
    ///     docs/internals/etcd-behaviour.md, section 1.
    @inlinable package func refusal(
        of method: RPCMethod, isSerializable: () -> Bool, requiresLeader: () -> Bool
    ) -> RequestError? {
        if isLearner {
            switch method {
            case .status, .healthCheck: break
            case .range where isSerializable(): break
            default: return .notSupportedForLearner
            }
        }

        if isCorrupt {
            // A corrupt member still serves calls about alarms and members. Lease calls go to the leader.
            switch method {
            case .range, .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke: return .corrupt
            default: break
            }
        }

        return !hasLeader && requiresLeader() ? .noLeader : nil
    }

    /// Returns the reason not to serve a stream; nil if the stream is served.
    package func refusal(ofStream method: RPCMethod?, requiresLeader: Bool) -> RequestError? {
        if isLearner, method != .snapshot, method != .healthWatch { return .notSupportedForLearner }
        if isCorrupt, method == .watch || method == .rangeStream { return .corrupt }
        return !hasLeader && requiresLeader ? .noLeader : nil
    }
}
