import MartletDiagnosis
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// The expiry times of the certificates that clients have presented. A certificate is stored on the client's disk, so
/// only the handshake tells a member that it is about to expire. Any thread.
///
/// A client is identified by its common name and its address, and its latest handshake counts. It is remembered while
/// it has a connection, and for `memory` after that.
final class ClientCertificates: MetricsSection {
    /// How long a disconnected client is remembered. This covers clients that connect once an hour, such as the timer
    /// for backups.
    static let memory = TimeAmount.hours(2)
    /// With more clients, the one whose certificate expires last is forgotten.
    static let clientsMax = 256

    struct Client: Hashable {
        let name: String
        let address: String
    }

    private struct LastUse {
        var end: Int64
        var connections = 0
        var seenAt: NIODeadline
    }

    private let lastUses = Mutex<[Client: LastUse]>([:])

    /// Adds the observation of certificates to the security of a listener.
    func observing(_ security: PipelineSecurity) -> PipelineSecurity {
        PipelineSecurity(
            install: { [self] channel in
                try security.install(channel)
                try channel.pipeline.syncOperations.addHandler(Observer(self, channel.remoteAddress))
            }, inspect: security.inspect)
    }

    func opened(_ client: Client, end: Int64, now: NIODeadline = .now()) {
        lastUses.withLock { lastUses in
            lastUses[client] = LastUse(end: end, connections: (lastUses[client]?.connections ?? 0) + 1, seenAt: now)
            guard lastUses.count > Self.clientsMax else { return }

            Self.forget(&lastUses, now: now)
            if lastUses.count > Self.clientsMax, let last = lastUses.max(by: { $0.value.end < $1.value.end }) {
                lastUses[last.key] = nil
            }
        }
    }

    func closed(_ client: Client, now: NIODeadline = .now()) {
        lastUses.withLock { lastUses in
            guard let lastUse = lastUses[client] else { return }
            lastUses[client] = LastUse(end: lastUse.end, connections: max(0, lastUse.connections - 1), seenAt: now)
        }
    }

    /// The remembered clients, the earliest expiry first.
    func current(now: NIODeadline = .now()) -> [ClientCertificateReport] {
        lastUses.withLock { lastUses in
            Self.forget(&lastUses, now: now)
            return lastUses.map {
                ClientCertificateReport(name: $0.name, address: $0.address, endTime: Int(max(0, $1.end)))
            }
        }.sorted { ($0.endTime, $0.name, $0.address) < ($1.endTime, $1.name, $1.address) }
    }

    private static func forget(_ lastUses: inout [Client: LastUse], now: NIODeadline) {
        lastUses = lastUses.filter { $1.connections > 0 || now < $1.seenAt + memory }
    }

    func add(to page: inout MetricsPage) {
        var names: Set<String> = []
        let earliest = current().filter { names.insert($0.name).inserted }
        page.family(
            "martlet_client_certificate_end_timestamp_seconds", "When the certificate of a recent client expires.",
            "gauge",
            earliest.map { ("name=\"\(Self.escaped($0.name))\"", Double($0.endTime)) })
    }

    private static func escaped(_ label: String) -> String {
        label.unicodeScalars.map { scalar -> String in
            switch scalar {
            case "\n": "\\n"
            case "\"", "\\": "\\\(scalar)"
            default: "\(scalar)"
            }
        }.joined()
    }

    /// Records the client certificate of one connection. It comes after the TLS handler in the pipeline. Owner: the
    /// connection's event loop.
    private final class Observer: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let certificates: ClientCertificates
        private let address: String

        init(_ certificates: ClientCertificates, _ address: SocketAddress?) {
            self.certificates = certificates
            self.address = address?.unmapped.ipAddress ?? ""
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if let peer = (event as? TLSHandshakeCompleted)?.peer { note(peer.commonName, peer.notAfter, context) }
            context.fireUserInboundEventTriggered(event)
        }

        /// Records a certificate that was rejected as expired, so that a client that is locked out stays in the list.
        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            if let expired = (error as? TLSError)?.expired { note(expired.commonName, expired.notAfter, context) }
            context.fireErrorCaught(error)
        }

        private func note(_ name: String, _ end: Int64, _ context: ChannelHandlerContext) {
            let client = Client(name: String(name.unicodeScalars.prefix(64)), address: address)
            certificates.opened(client, end: end)
            context.channel.closeFuture.whenComplete { [certificates] _ in certificates.closed(client) }
        }
    }
}
