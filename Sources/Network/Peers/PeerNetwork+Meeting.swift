package import MartletPrimitives
package import MartletTransport
import MartletTransportSecurity
package import NIOCore

/// The response of a process of any cluster to `Meet`.
package struct MetPeer: Sendable {
    package enum Response: Sendable {
        /// The encoded introduction that `PeerDelegate.meet` has returned.
        case standing(Bytes)
        /// The process is of release 0.5 or earlier, or its member does not run yet.
        case members(FetchedMembers)
    }

    package let answer: Response
    /// The digest of the key of its certificate; empty without TLS.
    package let key: [UInt8]
}

extension PeerNetwork {
    /// Introduces this member to the process at a URL, and returns its response. Cancelling the task cancels the call.
    ///
    /// - Throws: UNAUTHENTICATED if its certificate is not accepted, its refusal, or UNAVAILABLE.
    package static func meet(
        at url: ServerURL, standing: Bytes, tls: PeerTLS, from localAddress: String?, timeout: TimeAmount,
        group: any EventLoopGroup
    ) async throws -> MetPeer {
        var limits = PeerLimits()
        limits.connectTimeout = timeout
        let security = try await PeerSecurity.load(tls)
        let dialer = PeerDialer(security: security, limits: limits, localAddress: localAddress)

        let connection: PeerConnection = try await dialer.connect(url, on: group.next())
        defer { connection.close() }

        return try await withTaskCancellationHandler {
            let answer: MetPeer.Response = try await ask(over: connection.channel, standing, deadline: .now() + timeout)
            return MetPeer(answer: answer, key: connection.serverKey)
        } onCancel: {
            connection.close()
        }
    }

    private static func ask(over channel: RPCChannel, _ standing: Bytes, deadline: NIODeadline) async throws
        -> MetPeer.Response
    {
        do {
            let answer = try await channel.unary(PeerProtocol.meetPath, standing.array, deadline: deadline)
            return .standing(answer.withUnsafeBytes { Bytes(copying: $0) })
        } catch {
            let failure: any Error = error
            guard (failure as? RPCStatus)?.code == .unimplemented else { throw failure }
        }

        // A process that does not support `Meet` can still list its members.
        let answer = try await channel.unary(PeerProtocol.membersPath, [], deadline: deadline)
        return .members(try answer.withUnsafeBytes { try FetchedMembers(decoding: $0) })
    }
}
