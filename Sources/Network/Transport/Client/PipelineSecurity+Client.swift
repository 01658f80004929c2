package import MartletTransportSecurity
import NIOCore

extension PipelineSecurity {
    /// TLS for an outgoing connection.
    ///
    /// - Parameters:
    ///   - serverName: the server's certificate must be valid for this name; nil for the name in the source's settings.
    ///   - knownKey: the digest of a key whose certificate need not be valid for that name.
    ///   - failed: receives the reason of a failed handshake.
    package static func client(
        _ source: TLSContextSource, serverName: String? = nil, knownKey: [UInt8]? = nil,
        failed: @escaping @Sendable (TLSError) -> Void = { _ in }
    ) -> PipelineSecurity {
        PipelineSecurity(
            install: { channel in
                let pipeline = channel.pipeline.syncOperations
                try pipeline.addHandler(TLSHandler(source: source, serverName: serverName, knownKey: knownKey))
                try pipeline.addHandler(TLSFailureObserver(failed))
            },
            inspect: { event in
                guard let event = event as? TLSHandshakeCompleted else { return nil }
                return ConnectionSecurity(applicationProtocol: event.negotiatedProtocol, peerIdentity: event.peer)
            })
    }
}
