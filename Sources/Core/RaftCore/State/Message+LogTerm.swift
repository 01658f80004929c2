package import MartletPrimitives

/// The meanings of the wire field `logTerm`. Which one applies depends on the type of the message.
extension Message {
    /// In `append`: the entry before the first of `entries`.
    package var previousEntry: EntryID {
        get { EntryID(term: logTerm, index: index) }
        set {
            logTerm = newValue.term
            index = newValue.index
        }
    }

    /// In `vote` and `preVote`: the last entry of the candidate's log.
    package var candidateLastEntry: EntryID {
        get { EntryID(term: logTerm, index: index) }
        set {
            logTerm = newValue.term
            index = newValue.index
        }
    }

    /// In an `appendResponse` that rejects: the follower's last entry that may still match the leader's log. Its term
    /// is zero if the follower no longer knows it.
    package var conflictHint: EntryID {
        get { EntryID(term: logTerm, index: rejectHint) }
        set {
            logTerm = newValue.term
            rejectHint = newValue.index
        }
    }

    /// In `voteResponse` and `preVoteResponse`: the last entry that the voter knows to be committed. Its term is zero
    /// if there is none, or if the voter no longer knows it.
    package var voterCommittedEntry: EntryID {
        get { EntryID(term: logTerm, index: commit) }
        set {
            logTerm = newValue.term
            commit = newValue.index
        }
    }

    /// In `heartbeatResponse`: the last entry in the follower's memory, which a crash may lose; zero for no report.
    /// Releases before 0.9.0 send zero, and ignore it.
    package var receivedEntry: EntryID {
        get { EntryID(term: logTerm, index: index) }
        set {
            logTerm = newValue.term
            index = newValue.index
        }
    }

    /// In `readIndex`: the follower's term when it sent the request. Releases before 0.6.0 send zero.
    package var readerTerm: Term {
        get { logTerm }
        set { logTerm = newValue }
    }
}
