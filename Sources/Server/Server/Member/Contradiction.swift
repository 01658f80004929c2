import MartletMemberCore
import MartletRaftCore

extension RaftError {
    /// Returns a message that says why this member stops and what its operator can do.
    func stopReason(_ remedies: Remedies) -> String { "\(self): \(lostWritesAdvice(remedies))" }
}

extension RepairRules.RepairRefusal {
    /// Returns the same advice as `RaftError.stopReason`. A comparison of states can start a repair before Raft has
    /// noticed that the leader has a different history.
    func stopReason(_ remedies: Remedies) -> String {
        let cause: String = self == .otherFounding ? ", which was bootstrapped again with the same members" : ""
        return "the store is not repaired, because \(self)\(cause): \(lostWritesAdvice(remedies))"
    }
}

private func lostWritesAdvice(_ remedies: Remedies) -> String {
    "the members that lead have lost writes that were acknowledged, and this member does not follow them. "
        + remedies.text(.keepOrRebuild(nil))
}
