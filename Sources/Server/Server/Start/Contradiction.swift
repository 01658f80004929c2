import MemberCore
import RaftCore

extension RaftError {
    /// Returns a message that says why this member stops and what its operator can do.
    func stopReason(dataDirectory: String) -> String {
        if isLossOfLog {
            return
                "\(self): its disk has lost data. Remove this member from the cluster, delete \(dataDirectory), add it "
                + "again, and start it with --initial-cluster-state existing"
        }
        return "\(self): \(lostWritesAdvice(dataDirectory))"
    }
}

extension RepairRules.Refusal {
    /// A comparison of states can begin a repair before Raft has met the other history. The advice is the same.
    func stopReason(dataDirectory: String) -> String {
        let cause: String = self == .otherFounding ? ", which was founded anew with the same members" : ""
        return "the store is not repaired, because \(self)\(cause): \(lostWritesAdvice(dataDirectory))"
    }
}

private func lostWritesAdvice(_ dataDirectory: String) -> String {
    "the members that lead have lost writes that were acknowledged, and this member does not follow "
        + "them. Its data in \(dataDirectory) is unchanged. To keep it, copy the directory, start the copy alone with "
        + "--force-new-cluster, and save a snapshot. To go on with the others, remove this member from the cluster, "
        + "delete the directory, and add it again"
}
