import NIOCore

// Closes a connection whose client is silent, sends its headers too slowly, or does not read.
extension ServerConnection {
    /// Handles the timers that are due. Returns the time of the next check.
    func checkTimers(now: NIODeadline) -> NIODeadline {
        self.now = now
        var next = NIODeadline.distantFuture

        switch keepalive.check(now: now) {
        case .wait(let until): next = until
        case .ping(let until):
            next = until
            ping(Self.keepalivePing)
            flush()
        case .close:
            transport.closeNow()
            return .distantFuture
        }

        if let headersSince {
            let limit = headersSince + limits.headersTimeout
            guard now < limit else {
                noteRejection("slow_headers")
                terminate(code: .enhanceYourCalm, debug: "slow_headers")
                flush()
                transport.closeAfterFlush()
                return .distantFuture
            }
            next = min(next, limit)
        }

        if let stalledSince {
            let limit = stalledSince + limits.writeStallTimeout
            guard now < limit else {
                noteRejection("the client does not read its responses")
                transport.closeNow()
                return .distantFuture
            }
            next = min(next, limit)
        }
        return next
    }
}
