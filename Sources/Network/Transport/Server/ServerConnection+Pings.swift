// Pings from clients.
//
// gRPC in Go sizes its flow-control windows with *probes*: it sends a ping whenever data arrives and its last probe has
// been acknowledged. At light load, prompt acknowledgements therefore add a wake-up, a read and a write to each call.
// The server delays the acknowledgement of frequent probes while the windows limit nothing. RFC 9113, section 6.7,
// recommends a prompt response but sets no deadline. All other pings are acknowledged at once.
//
// The client takes the delay for the time of a round trip. Its window may therefore grow to two seconds of traffic, at
// most 16 MiB, and may grow a few round trips late for a large response.

import NIOCore

/// The state of a client's probes.
struct WindowProbes {
    /// Source: `internal/transport/bdp_estimator.go` of grpc-go.
    static let payload: UInt64 = 0x0204_1010_090e_0707
    static let delay = TimeAmount.seconds(1)
    /// A write of this size takes half of the initial window.
    static let largeWriteBytes = 32 << 10

    /// Rare probes are acknowledged at once, because the timer would cost a wake-up of its own.
    fileprivate var prompt: TokenBucket
    /// True if a larger window might have helped since the last probe.
    fileprivate var isWindowTight = false
    /// The timer that sends the delayed acknowledgement; nil if none is pending.
    fileprivate(set) var timer: Scheduled<Void>?

    init(now: NIODeadline) { prompt = TokenBucket(burst: 4, perSecond: 1, now: now) }
}

extension ServerConnection {
    func notePing(acknowledgement: Bool, payload: UInt64) {
        if acknowledgement {
            if payload == Self.shutdownPing, isShuttingDown { sendFinalGoAway() }
            return
        }

        if payload == WindowProbes.payload { noteProbe() } else { acknowledgePing(payload) }
        if !strikes.pingReceived(now: now) {
            noteRejection("too_many_pings")
            terminate(code: .enhanceYourCalm, debug: "too_many_pings")
        }
    }

    /// See `KeepaliveConfiguration.receiptInterval`. Called after a read, when its responses have been written.
    func sendReceiptIfDue() {
        guard let interval = loop.configuration.keepalive.receiptInterval, stalledSince == nil,
            keepalive.lastRead > lastWrite + interval
        else { return }

        ping(Self.keepalivePing)
        flush()
    }

    /// Lets the client measure the connection at once, because its windows may be too small.
    func noteTightWindow() {
        probes.isWindowTight = true
        acknowledgeDelayedProbe()
    }

    private func noteProbe() {
        defer { probes.isWindowTight = false }
        let acknowledgesNow = probes.isWindowTight || probes.timer != nil || probes.prompt.take(now: now)
        if acknowledgesNow { return acknowledgePing(WindowProbes.payload) }

        probes.timer = loop.eventLoop.assumeIsolated().scheduleTask(in: WindowProbes.delay) { [weak self] in
            self?.acknowledgeDelayedProbe()
        }
    }

    private func acknowledgeDelayedProbe() {
        guard let timer = probes.timer.take() else { return }
        timer.cancel()
        acknowledgePing(WindowProbes.payload)
        flushSoon()
    }
}
