package import MartletWriteAheadLog

/// A read of old entries for a member that lags. Any thread may run it, so that no append waits for it.
///
/// The result stays true however late it arrives, because Raft keeps every entry in memory until it is applied and
/// durable, and such an entry is never replaced.
package struct PreparedLogRead: Sendable {
    let wanted: LogRead
    let reader: EntryReader

    /// Reads the entries, and returns the response to `LogItem.read`.
    ///
    /// - Parameters:
    ///   - open: see `EntryReader.entries`.
    ///   - onUnavailable: receives the reason if a segment is unavailable. The replica then asks again.
    /// - Throws: `.corrupt` when a record cannot be read back, `.failed`: the process must stop.
    package func run(
        open: EntryReader.Open? = nil, onUnavailable: (WALError) -> Void = { _ in }
    ) throws(WALError) -> ReplicaEvent {
        do throws(WALError) {
            let entries = try reader.entries(from: wanted.from, to: wanted.to, bytesMax: wanted.bytesMax, open: open)
            return entries.isEmpty ? .logUnavailable : .logEntries(entries)
        } catch {
            switch error.code {
            case .compacted: break
            case .unavailable: onUnavailable(error)
            default: throw error
            }
            return .logUnavailable
        }
    }
}
