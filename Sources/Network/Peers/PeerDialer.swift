import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOConcurrencyHelpers
import NIOCore

/// Connects to other members. Used by any thread.
final class PeerDialer: Sendable {
    private struct State {
        /// The pending attempts to connect.
        var tasks: [UInt64: Task<Void, Never>] = [:]
        var tasksStarted: UInt64 = 0
        var isStopped = false
    }

    let security: PeerSecurity
    let limits: PeerLimits
    /// The IP address to connect from; nil for the system's choice.
    private let localAddress: String?
    private let keys: MemberKeys?
    private let state = NIOLockedValueBox(State())

    init(security: PeerSecurity, limits: PeerLimits, localAddress: String? = nil, keys: MemberKeys? = nil) {
        self.security = security
        self.limits = limits
        self.localAddress = localAddress
        self.keys = keys
    }

    /// Cancels pending attempts to connect. After this method returns, no completion of `dial` is called, and no work
    /// of the dialer is left on an event loop.
    func stop() async {
        let tasks = state.withLockedValue { state in
            state.isStopped = true
            return Array(state.tasks.values)
        }
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    /// Connects on `eventLoop`. `completion` is called there, once, with a connection that is ready for calls or with
    /// the error. It is not called after `stop`.
    func dial(
        _ member: MemberID, at url: ServerURL, on eventLoop: any EventLoop,
        completion: @escaping @Sendable (Result<PeerConnection, RPCStatus>) -> Void
    ) {
        state.withLockedValue { state in
            guard !state.isStopped else { return }
            state.tasksStarted += 1
            let number = state.tasksStarted
            state.tasks[number] = Task {
                let result: Result<PeerConnection, RPCStatus>
                do throws(RPCStatus) {
                    result = .success(try await connect(url, on: eventLoop, member: member))
                } catch { result = .failure(error) }

                if !Task.isCancelled {
                    eventLoop.execute { completion(result) }
                } else if case .success(let connection) = result {
                    connection.close()
                }
                self.state.withLockedValue { $0.tasks[number] = nil }
            }
        }
    }

    /// Connects on `eventLoop`, for callers that are tasks.
    ///
    /// - Parameter member: The member whose key the server must have, if members are admitted by their keys.
    func connect(_ url: ServerURL, on eventLoop: any EventLoop, member: MemberID = .none) async throws(RPCStatus)
        -> PeerConnection
    {
        let failure = NIOLockedValueBox<TLSError?>(nil)
        let pipeline =
            !url.isSecure
            ? nil
            : security.dialling(host: url.host, key: keys?.key(of: member)) { error in
                failure.withLockedValue { if $0 == nil { $0 = error } }
            }

        let server = NIOLockedValueBox<PeerCertificate?>(nil)
        let observed = pipeline.map { pipeline in
            PipelineSecurity(install: pipeline.install) { event in
                if let done = event as? TLSHandshakeCompleted { server.withLockedValue { $0 = done.peer } }
                return pipeline.inspect(event)
            }
        }

        do throws(RPCStatus) {
            let channel = try await RPCChannel.connect(
                to: url.address, from: localAddress, on: eventLoop, configuration: configuration, security: observed)
            let certificate: PeerCertificate? = server.withLockedValue { $0 }
            let connection = PeerConnection(
                channel: channel, url: url, serverKey: certificate?.keyDigest ?? [], failure: failure)
            do throws(RPCStatus) { try keys?.check(certificate, of: member) } catch {
                connection.close()
                throw error
            }
            return connection
        } catch {
            if let failure = failure.withLockedValue({ $0 }) {
                throw RPCStatus(failure.code == .peerCertificate ? .unauthenticated : .unavailable, "\(failure)")
            }
            throw error
        }
    }

    var configuration: ClientConfiguration {
        var configuration = ClientConfiguration()
        configuration.connectTimeout = limits.connectTimeout
        configuration.userAgent = "martlet-peer"
        configuration.pingsWithoutCalls = true
        configuration.keepalive.interval = .seconds(2)
        configuration.keepalive.timeout = limits.probeTimeout
        configuration.limits.receivedMessageBytesMax = max(limits.callBytesMax, PeerProtocol.probeBytesMax) + 1024
        return configuration
    }
}

/// An open connection to another member. Used by any thread, except where `channel` requires its event loop.
final class PeerConnection: Sendable {
    let channel: RPCChannel
    /// The dialled URL; nil for a connection that the other member has lent.
    let url: ServerURL?
    /// The digest of the dialled server's key; empty if it has shown none.
    let serverKey: [UInt8]
    private let failure: NIOLockedValueBox<TLSError?>

    init(channel: RPCChannel, url: ServerURL, serverKey: [UInt8], failure: NIOLockedValueBox<TLSError?>) {
        self.channel = channel
        self.url = url
        self.serverKey = serverKey
        self.failure = failure
    }

    init(borrowed channel: RPCChannel) {
        self.channel = channel
        url = nil
        serverKey = []
        failure = NIOLockedValueBox(nil)
    }

    /// Returns why a call on the connection failed: the TLS error if TLS ended the connection, otherwise the text of
    /// `status`.
    func reason(_ status: RPCStatus) -> String {
        if status.code == .unavailable, let failure = failure.withLockedValue({ $0 }) { return "\(failure)" }
        return status.message.isEmpty ? "\(status.code)" : status.message
    }

    func close() { channel.withConnection { $0.close() } }
}
