import NIOCore

/// A token bucket: limits events to a burst and a steady rate. The caller passes the current time.
struct TokenBucket {
    private let burst: Int64
    private let perSecond: Int64
    /// The available tokens in billionths, so that a short interval is not rounded to nothing.
    private var tokens: Int64
    private var refilledAt: NIODeadline

    init(burst: Int, perSecond: Int, now: NIODeadline) {
        self.burst = Int64(min(burst, 1_000_000_000)) * 1_000_000_000
        self.perSecond = Int64(min(perSecond, 1_000_000))
        tokens = self.burst
        refilledAt = now
    }

    /// Takes one token. Returns false if there is none.
    mutating func take(now: NIODeadline) -> Bool {
        if tokens < burst, now > refilledAt {
            let elapsed = min((now - refilledAt).nanoseconds, 1_000_000_000_000)
            tokens = min(burst, tokens + elapsed * perSecond)
            refilledAt = now
        }

        guard tokens >= 1_000_000_000 else { return false }
        tokens -= 1_000_000_000
        return true
    }
}

/// Detects a peer that sends pings too often (gRPC proposal A8; docs/internals/etcd-behaviour.md, section 3). The
/// caller passes the current time.
struct PingStrikes {
    private let minimumInterval: TimeAmount
    private let strikesMax: Int
    private var strikes = 0
    private var lastPing: NIODeadline?

    init(_ configuration: KeepaliveConfiguration) {
        minimumInterval = configuration.minimumPingInterval
        strikesMax = configuration.pingStrikesMax
    }

    /// Records a ping. Returns false if the peer has now used up its strikes.
    mutating func pingReceived(now: NIODeadline) -> Bool {
        defer { lastPing = now }
        guard let lastPing, now - lastPing < minimumInterval else { return true }
        strikes += 1
        return strikes <= strikesMax
    }

    /// Call this when DATA or HEADERS were sent. The peer may then send a ping.
    mutating func payloadSent() {
        strikes = 0
        lastPing = nil
    }
}

/// Decides when to ping a silent peer, and when to close its connection. The caller passes the current time.
struct KeepaliveTimer {
    enum Action: Equatable {
        /// Check again at `until`.
        case wait(until: NIODeadline)
        /// Send a PING, and check again at `until`.
        case ping(until: NIODeadline)
        /// The peer has not responded: close the connection.
        case close
    }

    private let interval: TimeAmount
    private let timeout: TimeAmount
    private(set) var lastRead: NIODeadline
    private var pingedAt: NIODeadline?

    init(_ configuration: KeepaliveConfiguration, now: NIODeadline) {
        interval = configuration.interval
        timeout = configuration.timeout
        lastRead = now
    }

    /// Call this when bytes have arrived from the peer.
    mutating func bytesRead(now: NIODeadline) {
        lastRead = now
        pingedAt = nil
    }

    mutating func check(now: NIODeadline) -> Action {
        if let pingedAt {
            return now >= pingedAt + timeout ? .close : .wait(until: pingedAt + timeout)
        }

        guard now >= lastRead + interval else { return .wait(until: lastRead + interval) }
        pingedAt = now
        return .ping(until: now + timeout)
    }
}
