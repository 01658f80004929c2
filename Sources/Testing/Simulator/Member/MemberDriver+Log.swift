import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletWriteAheadLog

/// Runs `LogTurn`, as `LogOwner` does in production. On a member with peers the log has turns of its own; without
/// peers the replica's turn writes it.
extension MemberDriver {
    /// Takes up to `itemsMax` items of the inbox. Without items the log reserves its next segment.
    func logTurn(_ itemsMax: Int) throws(WALError) {
        let items = Array(logInbox.prefix(itemsMax))
        logInbox.removeFirst(items.count)

        try write(items)
        replicaInbox += logActions.events

        try maintainSegments()
        replicaInbox += logActions.events
    }

    /// Writes the log within the replica's turn. Returns true if the log has responses for the replica.
    func respondsToItself() throws(WALError) -> Bool {
        try write(replicaActions.logItems)
        if logActions.events.isEmpty { try maintainSegments() }
        return !logActions.events.isEmpty
    }

    private func maintainSegments() throws(WALError) {
        try appender.maintainSegments(now: now, into: &logActions)
        if let read = logActions.read { logActions.events.append(try read.run()) }
    }

    private func write(_ items: [LogItem]) throws(WALError) {
        for item in items {
            switch item {
            case .append(let batch): unsynced.append(batch)
            case .read: output.logReads += 1
            case .cut: break
            }
        }

        output.attempted += unsynced.compactMap { $0.entries.first?.index }
        try writeWithBug(items)

        if !appender.isBehind { logBusySince = nil }
        output.messages += logActions.messages
        for case .appendDurable(let number) in logActions.events { noteSynced(through: number) }
    }

    private func noteSynced(through number: UInt64) {
        let synced = unsynced.prefix { $0.number <= number }
        output.synced += synced.map(\.entries).filter { !$0.isEmpty }
        if let last = output.synced.last?.last { bugState.syncedIndex = last.index }
        unsynced.removeFirst(synced.count)
    }
}
