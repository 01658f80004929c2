import MartletPrimitives
import MartletRaftCore

/// Something that happens to one member.
struct Event: Hashable {
    enum Input: Hashable {
        case receives(Message)
        /// A leader sends heartbeats. Its second tick in a transfer gives the transfer up.
        case ticks
        /// A slow disk finishes its oldest write.
        case syncs
        /// A slow state machine applies one entry.
        case applies

        case timesOut
        case forgetsLeader
        case proposes(Bytes)
        case promotes(Int)
        case removes(Int)
        case recordsPair
        case transfers(to: Int)
        case reads

        /// The member loses its unfinished writes, and restarts.
        case crashes
        /// Like `crashes`, but the entries of the oldest write reach the disk, without the hard state.
        case tearsWrite
        /// The state machine commits its store. A restart otherwise applies the log from its beginning.
        case persistsStore
        /// The member keeps only its store, as last persisted, and recovers.
        case losesLog
        /// The member recovers on an empty disk.
        case losesDisk
        /// Somebody copies the member's log, term and vote.
        case copiesLog
        /// The member goes back to that copy, notices the loss, and recovers.
        case recoversOnCopy

        /// The operator accepts a loss, and the longest log of a running member ends with this entry.
        case acceptsLoss(longest: EntryID)
        case forcesNewCluster
        /// The member restarts on a copy of its disk from before the first election, and does not notice it.
        case startsOnOldCopy(termStep: UInt64)
    }

    let member: Int
    let input: Input

    init(_ member: Int, _ input: Input) {
        self.member = member
        self.input = input
    }

    /// True if the event can happen any number of times. Every other event must be listed in its scenario.
    var repeats: Bool {
        switch input {
        case .receives, .ticks, .syncs, .applies: true
        default: false
        }
    }

    var restartsMember: Bool {
        switch input {
        case .crashes, .tearsWrite, .losesLog, .losesDisk, .recoversOnCopy, .forcesNewCluster, .startsOnOldCopy: true
        default: false
        }
    }
}

extension Event: CustomStringConvertible {
    var description: String {
        guard case .receives(let message) = input else { return "\(member) \(input)" }

        var text = "\(member) receives \(message.type) from \(message.from): term \(message.term)"
        if message.reject { text += ", rejected" }
        if message.index != .zero { text += ", index \(message.index)" }
        if message.commit != .zero { text += ", commit \(message.commit)" }
        if message.recovery != 0 { text += ", recovery \(message.recovery)" }
        if !message.context.isEmpty { text += ", context \(message.context)" }
        if message.type == .append { text += ", entries of the terms \(message.entries.map(\.term))" }
        return text
    }
}
