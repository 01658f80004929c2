import MartletPrimitives
import MartletRaftCore

extension Replica {
    /// Checks the invariants that hold after each `collect`. It scans every waiting request, so only tests and the
    /// simulator call it. The cheap invariants are checked where the state changes.
    package func checkInvariants() {
        raft.checkInvariants()
        invariant(applied == raft.applied, "Raft was not told what is applied")
        invariant(applied <= handedOut && handedOut <= raft.commit, "entries are applied that are not committed")
        invariant(cut <= min(applied, persisted), "the log is cut before the store has its entries")
        invariant(logStart <= max(applied, persisted).advanced(by: 1), "entries are gone that the store lacks")
        invariant((readyIndex != nil) == isLeader, "only a leader waits for the entries from before its term")
        invariant(outbox.isEmpty && dropped.isEmpty, "work is left after a turn")
        invariant(!held.hasProposals || !canPropose, "proposals wait although a leader takes them")
        invariant(submittedChanges.allSatisfy { $0.term <= term }, "a change was submitted in a future term")
        held.checkInvariants(bytesMax: options.heldBytesMax, beside: submitted)
        submitted.checkInvariants(terms: committedTerm...term)
        reads.checkInvariants(countMax: options.waitingReadsMax)
    }
}
