import Logging
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// Logs unary calls that took longer than `--warning-unary-request-duration`, with etcd's message. Any event loop.
final class SlowCallLog: Sendable {
    private let logger: Logger
    private let throttle = Mutex(LogThrottle())

    init(logger: Logger) { self.logger = logger }

    func note(_ call: SlowCall) {
        // Lock and Campaign block until the holder releases, so they are never logged as slow.
        guard let method = MartletWire.RPCMethod(rawValue: call.methodIndex), method != .lock,
            method != .electionCampaign,
            let omitted = throttle.withLock({ $0.admit("\(call.client?.ipAddress ?? "") \(call.methodIndex)") })
        else { return }

        let nanoseconds = UInt64(call.duration.nanoseconds)
        var metadata: Logger.Metadata = [
            "start time": "\(LogLine.timestamp(WallClock.nanoseconds() &- nanoseconds))",
            "time spent": .duration(nanoseconds), "remote": "\(call.client?.hostAndPort ?? "unknown")",
            "response type": "/\(method.description.service)/\(method.description.name)",
            "code": "\(call.code.metricLabel)",
        ]
        if omitted > 0 { metadata["requests-not-logged"] = .stringConvertible(omitted) }
        logger.warning("request stats", metadata: metadata)
    }
}
