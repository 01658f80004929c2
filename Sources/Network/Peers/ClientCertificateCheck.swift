import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix

/// Checks that a client's certificate has an allowed name and is valid for the client's IP address. The handler comes
/// after the TLS handler of an accepted connection, and delays the end of the handshake while it resolves names. Owner:
/// the connection's event loop.
///
/// The check runs after the handshake, so that a refused client can be told the reason: it receives a GOAWAY frame with
/// a text that it logs.
///
/// The address is checked as in etcd. A certificate without alternative names is accepted. Otherwise it must contain
/// the client's address, or a DNS name that resolves to the address, or one to which the address resolves. Source:
/// docs/internals/etcd-behaviour.md, section 8, "peer SAN check".
final class ClientCertificateCheck: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case handshaking
        /// The certificate's names are being resolved. `held` contains the bytes received before reading from the
        /// socket stopped.
        case lookingUp(TLSHandshakeCompleted, held: [ByteBuffer])
        case passed
        case refused
    }

    /// The time between the GOAWAY frame for a refused client and the closing of its connection.
    private static let refusalTime = TimeAmount.seconds(1)

    private let tls: PeerTLS
    private let refused: (String) -> Void
    private var state = State.handshaking

    /// - Parameters:
    ///   - tls: The allowed names, and whether the client's address is checked.
    ///   - refused: Called once with the reason when the client is refused.
    init(_ tls: PeerTLS, _ refused: @escaping (String) -> Void) {
        self.tls = tls
        self.refused = refused
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshaking = state, let done = event as? TLSHandshakeCompleted else {
            return context.fireUserInboundEventTriggered(event)
        }
        guard let peer = done.peer else { return pass(context, done, held: []) }

        let reason = peer.refusal(allowedHostnames: tls.allowedHostnames, allowedCommonNames: tls.allowedCommonNames)
        if let reason { return refuse(context, "client certificate authentication failed: \(reason)") }

        guard !tls.skipsClientSANVerification, let address = context.remoteAddress?.unmapped.ipAddress
        else {
            return pass(context, done, held: [])
        }
        switch Self.verdict(peer, address) {
        case .valid: pass(context, done, held: [])
        case .invalid(let reason): refuse(context, reason)
        case .dependsOn(let names): lookUp(context, done, names, address)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch state {
        case .lookingUp(let done, var held):
            held.append(unwrapInboundIn(data))
            state = .lookingUp(done, held: held)
        case .refused: break
        case .handshaking, .passed: context.fireChannelRead(data)
        }
    }

    // MARK: Verdicts

    enum Verdict: Equatable {
        case valid
        case invalid(String)
        /// The certificate is valid if one of these names belongs to the client's address, which requires a DNS lookup.
        case dependsOn([String])
    }

    /// Checks the certificate as far as possible without a DNS lookup.
    static func verdict(_ peer: PeerCertificate, _ address: String) -> Verdict {
        if peer.dnsNames.isEmpty, peer.addresses.isEmpty { return .valid }
        if !peer.addresses.isEmpty, peer.isValid(for: address) { return .valid }
        if !peer.dnsNames.isEmpty { return .dependsOn(peer.dnsNames) }
        return .invalid(refusal(address, peer.addresses))
    }

    private static func refusal(_ address: String, _ names: [String]) -> String {
        "x509: certificate is valid for \(names.joined(separator: ", ")), not \(address)"
    }

    private func lookUp(
        _ context: ChannelHandlerContext, _ done: TLSHandshakeCompleted, _ names: [String], _ address: String
    ) {
        state = .lookingUp(done, held: [])
        _ = context.channel.syncOptions.map { try? $0.setOption(.autoRead, value: false) }

        let bound = NIOLoopBound((handler: self, context: context), eventLoop: context.eventLoop)
        let eventLoop = context.eventLoop
        NIOThreadPool.singleton.submit { state in
            let isValid = state == .active && NameLookup.resolves(names, to: address)
            eventLoop.execute {
                let (handler, context) = bound.value
                guard case .lookingUp(let done, let held) = handler.state else { return }
                if isValid {
                    handler.pass(context, done, held: held)
                    _ = context.channel.syncOptions.map { try? $0.setOption(.autoRead, value: true) }
                } else {
                    handler.refuse(context, Self.refusal(address, names))
                }
            }
        }
    }

    private func pass(_ context: ChannelHandlerContext, _ done: TLSHandshakeCompleted, held: [ByteBuffer]) {
        state = .passed
        context.fireUserInboundEventTriggered(done)

        guard !held.isEmpty else { return }
        for bytes in held { context.fireChannelRead(wrapInboundOut(bytes)) }
        context.fireChannelReadComplete()
    }

    private func refuse(_ context: ChannelHandlerContext, _ reason: String) {
        state = .refused
        refused(reason)
        context.writeAndFlush(wrapOutboundOut(HTTP2Refusal.insecure(reason)), promise: nil)

        // If the connection were closed at once, a reset could destroy the GOAWAY frame. Bytes received meanwhile are
        // dropped.
        _ = context.channel.syncOptions.map { try? $0.setOption(.autoRead, value: true) }
        let channel = context.channel
        context.eventLoop.scheduleTask(in: Self.refusalTime) { channel.close(promise: nil) }
    }
}
