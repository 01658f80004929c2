import Glibc
import NIOConcurrencyHelpers
import NIOCore

/// The reason why a server refuses connections at the moment.
package enum ConnectionTrouble: Sendable, Equatable, CustomStringConvertible {
    /// The maximum number of connections is open. Further ones are closed at once.
    case tooMany(connectionsMax: Int)
    /// The kernel has no file descriptor or memory for a connection. The server pauses for a moment. `errno` is that of
    /// accept(2).
    case cannotAccept(errno: Int32)

    package var description: String {
        switch self {
        case .tooMany(let connectionsMax):
            "\(connectionsMax) connections are open, as many as the limit of open files (or the server's own) allows: "
                + "further ones are closed"
        case .cannotAccept(let errno): "accept: \(String(cString: strerror(errno)))"
        }
    }
}

/// The maximum number of connections, from the number of file descriptors that the process may have. Some descriptors
/// are reserved, because files such as the log's next segment must always get one.
package enum DescriptorLimit {
    /// Descriptors for everything except clients: files, event loops and other members. As in etcd.
    static let reserve = 150
    /// The part of the reserve for connections of other members.
    private static let reservedForPeers = 64
    private static let clientsMax = 20_000
    private static let peersMax = 1024

    /// The current limit of open files (RLIMIT_NOFILE, soft).
    package static var current: Int {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        return Int(clamping: limit.rlim_cur)
    }

    /// Raises the soft limit to the hard one. The soft limit is low for the sake of select(2), which this process never
    /// calls. Ignores errors. Returns the current limit.
    @discardableResult
    package static func raise() -> Int {
        var limit = rlimit()
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        if getrlimit(resource, &limit) == 0, limit.rlim_cur < limit.rlim_max {
            limit.rlim_cur = limit.rlim_max
            setrlimit(resource, &limit)
        }
        return current
    }

    /// The maximum number of client connections for a given limit of descriptors.
    package static func clientConnectionsMax(under limit: Int) -> Int {
        max(16, min(clientsMax, limit - reserve - (peerConnectionsMax(under: limit) - reservedForPeers)))
    }

    /// The maximum number of connections of other members for a given limit of descriptors.
    package static func peerConnectionsMax(under limit: Int) -> Int {
        min(peersMax, max(reservedForPeers, limit / 16))
    }
}

/// Reports trouble at most once every ten seconds. Any thread.
final class TroubleReporter: Sendable {
    private static let interval = TimeAmount.seconds(10)

    private let report: (@Sendable (ConnectionTrouble) -> Void)?
    private let nextAt = NIOLockedValueBox(NIODeadline.uptimeNanoseconds(0))

    init(_ report: (@Sendable (ConnectionTrouble) -> Void)?) { self.report = report }

    func note(_ trouble: ConnectionTrouble) {
        guard let report else { return }
        let now = NIODeadline.now()
        let isDue = nextAt.withLockedValue { nextAt in
            guard now >= nextAt else { return false }
            nextAt = now + Self.interval
            return true
        }
        if isDue { report(trouble) }
    }
}

/// Pauses a listening socket that cannot accept connections. Otherwise the waiting connection would make the socket
/// readable again at once, and the event loop would do nothing else. Owner: the listening channel's event loop.
final class AcceptPause: ChannelInboundHandler {
    typealias InboundIn = any Channel
    typealias InboundOut = any Channel

    private let reporter: TroubleReporter
    private let pause: TimeAmount
    private var isPaused = false

    init(reporter: TroubleReporter, pause: TimeAmount = .milliseconds(200)) {
        self.reporter = reporter
        self.pause = pause
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? IOError, [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(error.errnoCode) else {
            return context.fireErrorCaught(error)
        }

        reporter.note(.cannotAccept(errno: error.errnoCode))
        guard !isPaused else { return }
        isPaused = true

        let channel = context.channel
        channel.setOption(.autoRead, value: false).whenFailure { _ in }
        let me = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: pause) {
            me.value.isPaused = false
            channel.setOption(.autoRead, value: true).whenFailure { _ in }
        }
    }
}
