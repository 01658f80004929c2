package import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore

/// Renewal of leases. Each renewal is a call of its own, so it has a deadline and a valid token.
extension EtcdClient {
    package typealias Renewal = Etcdserverpb_LeaseKeepAliveResponse

    /// Renews a lease once. The response's `ttl` is 0 if the lease does not exist.
    package func renew(lease: Int64) async throws(ClientError) -> Renewal {
        try await renew(lease: lease, timeout: configuration.requestTimeout)
    }

    /// Renews a lease until the cluster reports that it no longer exists. Throws if the time to live passes without a
    /// successful renewal.
    ///
    /// - Parameter seconds: the time to live, with which the lease has just been granted or renewed.
    package func keepAlive(lease: Int64, seconds: Int64, each: (Renewal) throws -> Void = { _ in }) async throws {
        // The limit keeps deadlines from overflowing.
        let timeToLive = TimeAmount.seconds(min(seconds, 1_000_000_000))
        // Renewing after a third of the time to live leaves time for two attempts.
        let interval = max(TimeAmount.milliseconds(500), .nanoseconds(timeToLive.nanoseconds / 3))

        var expiry = NIODeadline.now() + timeToLive
        var pause = interval
        while true {
            try await Task.pause(for: .nanoseconds(pause.nanoseconds))

            let sentAt = NIODeadline.now()
            do {
                let timeout = min(interval, configuration.requestTimeout, max(expiry - sentAt, .milliseconds(100)))
                let renewal = try await renew(lease: lease, timeout: timeout)
                try each(renewal)

                guard renewal.ttl > 0 else { return }
                expiry = sentAt + timeToLive
                pause = interval
            } catch let error as ClientError {
                pause = .milliseconds(100)
                if NIODeadline.now() + pause >= expiry { throw error }
            }
        }
    }

    private func renew(lease: Int64, timeout: TimeAmount) async throws(ClientError) -> Renewal {
        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = lease
        return try await unary(
            .leaseKeepAlive, request, isRepeatable: true, timeout: timeout,
            switchesEndpointOnTimeout: configuration.endpoints.count > 1)
    }
}
