import MartletMVCC
import MartletStateMachine
import MartletTransport
import NIOCore

/// A response whose rows are read while the client takes it.
protocol PinnedResponse: AnyObject {
    /// True while the response is being sent.
    var isLive: Bool { get }
    /// The client's connection, if it is known.
    var connection: ConnectionInfo? { get }
    /// Ends the response because the history that it reads is to be removed.
    func endCompacted()
}

extension RPCCall: PinnedResponse {
    func endCompacted() { fail(RPCStatus(.compacted)) }
}

/// Bounds the time for which slow clients keep history from being removed.
///
/// A large response is read in slices, all at one revision. Compaction removes nothing that such a response still
/// needs, so a client that does not read would keep the history for ever. Therefore a client has a limited time for the
/// rest of its response. The time begins when a compaction passes the revision of the response.
///
/// Owner: the event loop.
final class PinnedResponses {
    private struct Entry {
        let response: any PinnedResponse
        let revision: Int64
        let length: Int
        /// The time at which the response is aborted; nil until a compaction passes its revision.
        var deadline: NIODeadline?
    }

    /// The base time that a client gets to read the rest of its response.
    static let time = TimeAmount.minutes(2)
    /// The slowest rate that a client may read at. The response's size divided by this rate is added to `time`.
    static let bytesPerSecondMin = 1 << 20

    private var entries: [Entry] = []

    /// Tracks a response until it has ended.
    ///
    /// - Parameters:
    ///   - revision: the revision at which the rows are read. If it is unknown, pass 0, and any compaction starts the
    ///     time limit.
    ///   - length: bytes of the whole response.
    func add(_ response: any PinnedResponse, revision: Int64, length: Int) {
        entries.append(Entry(response: response, revision: revision, length: length))
    }

    /// The connections of the clients whose responses a compaction has passed.
    var lateReaders: [ConnectionInfo] {
        entries.filter { $0.deadline != nil && $0.response.isLive }.compactMap { $0.response.connection }
    }

    /// Ends the responses whose time is over. Called several times a second.
    func tick(compactRevision: Int64, now: NIODeadline = .now()) {
        entries.removeAll { !$0.response.isLive }

        for index in entries.indices where entries[index].revision < compactRevision {
            if let deadline = entries[index].deadline {
                if now >= deadline { entries[index].response.endCompacted() }
            } else {
                let seconds = Int64(entries[index].length / Self.bytesPerSecondMin)
                entries[index].deadline = now + Self.time + .seconds(seconds)
            }
        }
    }
}
