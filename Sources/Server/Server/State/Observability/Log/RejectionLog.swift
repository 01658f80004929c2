import Logging
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// Logs rejected connections of clients with the reason, in etcd's format.
///
/// Anyone who reaches the port can cause these lines, so `LogThrottle` limits them: a client gets one line for
/// each reason in a period. Any thread.
final class RejectionLog: Sendable {
    private struct State {
        var throttle = LogThrottle()
        /// The streams that were ended since the last log line about memory, and the bytes that they held.
        var ended = (count: 0, bytes: 0)
        var nextMemoryWarning = NIODeadline.uptimeNanoseconds(0)
    }

    private let logger: Logger
    private let state = Mutex(State())

    init(logger: Logger) { self.logger = logger }

    /// Logs a failed TLS connection. Failures that every port scan and health check causes are logged for debugging
    /// only.
    func note(_ client: SocketAddress?, _ error: TLSError) {
        guard error.isRoutine else { return note(client, error.message) }
        logger.debug(
            "rejected connection on client endpoint",
            metadata: ["remote-addr": "\(client?.hostAndPort ?? "unknown")", "error": "\(error.message)"])
    }

    func note(_ client: SocketAddress?, _ reason: String, now: NIODeadline = .now()) {
        let subject = "\(client?.ipAddress ?? "") \(reason)"
        guard let omitted = state.withLock({ $0.throttle.admit(subject, now: now) }) else { return }

        var metadata: Logger.Metadata = ["remote-addr": "\(client?.hostAndPort ?? "unknown")", "error": "\(reason)"]
        if omitted > 0 { metadata["rejections-not-logged"] = "\(omitted)" }
        logger.warning("rejected connection on client endpoint", metadata: metadata)
    }

    /// Logs that streams were ended because clients used too much memory. Writes one line in a period, with the sums
    /// since the previous line.
    func noteRelief(count: Int, bytes: Int, now: NIODeadline = .now()) {
        let ended = state.withLock { state -> (count: Int, bytes: Int)? in
            state.ended.count += count
            state.ended.bytes += bytes
            guard now >= state.nextMemoryWarning else { return nil }
            state.nextMemoryWarning = now + LogThrottle.period
            defer { state.ended = (0, 0) }
            return state.ended
        }

        guard let ended else { return }
        logger.warning(
            "clients hold too much memory: closed streams that were not read or not finished for the longest time",
            metadata: ["ended": "\(ended.count)", "bytes": "\(ended.bytes)"])
    }
}
