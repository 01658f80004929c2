package import MartletPrimitives
package import MartletTransport
import NIOConcurrencyHelpers
package import NIOCore

extension PeerNetwork {
    /// Sends a request to another member. `completion` is called exactly once, on an event loop, and receives
    /// UNAVAILABLE if the member cannot be reached now. May be called on any thread.
    package func call(
        to member: MemberID, method: UInt32, body: Bytes, timeout: TimeAmount,
        completion: @escaping @Sendable (Result<Bytes, PeerCallFailure>) -> Void
    ) {
        guard body.count <= configuration.limits.callBytesMax else {
            return refuse(RPCStatus(.resourceExhausted, "a call of \(body.count) bytes is too large"), completion)
        }
        guard let link = link(member) else {
            return refuse(RPCStatus(.unavailable, "peer \(member) is not known"), completion)
        }

        let call = PeerCall(method: method, body: body)
        link.eventLoop.execute { link.call(call, timeout: timeout, completion: completion) }
    }

    /// Sends a request to another member and returns the response, for callers that are tasks.
    package func call(
        to member: MemberID, method: UInt32, body: Bytes, timeout: TimeAmount
    ) async throws(RPCStatus) -> Bytes {
        let result = await withCheckedContinuation { continuation in
            call(to: member, method: method, body: body, timeout: timeout) { continuation.resume(returning: $0) }
        }
        return try result.mapError(\.status).get()
    }

    /// Calls `Join` at a member. Throws the member's refusal, UNAUTHENTICATED if its certificate is not accepted, or
    /// UNAVAILABLE.
    package static func join(
        at url: ServerURL, body: Bytes, tls: PeerTLS, timeout: TimeAmount, group: any EventLoopGroup
    ) async throws -> Bytes {
        let dialer = PeerDialer(security: try await PeerSecurity.load(tls), limits: PeerLimits())
        let connection = try await dialer.connect(url, on: group.next())
        defer { connection.close() }

        let response = try await connection.channel.unary(PeerProtocol.joinPath, body.array, deadline: .now() + timeout)
        return response.withUnsafeBytes { Bytes(copying: $0) }
    }

    /// Returns the cluster ID and the members from the first of `urls` that responds. Throws `unreachable` with the
    /// reason for each URL.
    package static func fetchMembers(
        from urls: [ServerURL], tls: PeerTLS?, timeout: TimeAmount, group: any EventLoopGroup
    ) async throws(PeerError) -> FetchedMembers {
        var limits = PeerLimits()
        limits.connectTimeout = timeout
        let dialer = PeerDialer(security: try await PeerSecurity.load(tls), limits: limits)

        var reasons: [String] = []
        for url in urls {
            let connection: PeerConnection
            do throws(RPCStatus) { connection = try await dialer.connect(url, on: group.next()) } catch {
                reasons.append("\(url): \(error.message)")
                continue
            }

            do {
                let response = try await connection.channel.unary(
                    PeerProtocol.membersPath, [], deadline: .now() + timeout)
                connection.close()
                return try response.withUnsafeBytes { try FetchedMembers(decoding: $0) }
            } catch {
                connection.close()
                reasons.append("\(url): \((error as? RPCStatus).map(connection.reason) ?? "\(error)")")
            }
        }

        throw PeerError(
            .unreachable,
            "no peer returned its member list: \(reasons.isEmpty ? "no URL" : reasons.joined(separator: "; "))")
    }
}

/// The reason why a forwarded call has failed.
package struct PeerCallFailure: Error, Sendable {
    package let status: RPCStatus
    /// True if the call may have reached the other member. If false, it was not sent at all.
    package let wasSent: Bool

    package init(status: RPCStatus, wasSent: Bool) {
        self.status = status
        self.wasSent = wasSent
    }
}

/// A member's description of its cluster.
package struct FetchedMembers: Sendable, Equatable {
    package var clusterID: UInt64
    /// The member that responded.
    package var memberID: MemberID
    /// The list of members, encoded by `PeerDelegate.membersBytes()`.
    package var members: Bytes
    /// The cluster's bootstrap ID; 0 while it is unknown. See `PeerDelegate.bootstrap`.
    package var bootstrap: UInt64 = 0
    /// A random number that identifies the responding process; 0 if it runs version 0.3.
    var process: UInt64 = 0
    /// See `PeerDelegate.isEmpty`. False from version 0.4 and earlier, as is `hasLeader`.
    package var isEmpty = false
    package var hasLeader = false

    static let thisProcess: UInt64 = .random(in: 1...UInt64.max)

    /// True if the call has come back to this process.
    package var isOfThisProcess: Bool { process == Self.thisProcess }

    package init(clusterID: UInt64, memberID: MemberID, members: Bytes) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.members = members
    }
}

/// The server of a started network; nil before the start and after the stop. Used by any thread.
final class StartedServer: Sendable {
    private let server = NIOLockedValueBox<GRPCServer?>(nil)

    func set(_ server: GRPCServer) { self.server.withLockedValue { $0 = server } }

    var current: GRPCServer? { server.withLockedValue { $0 } }

    func take() -> GRPCServer? {
        server.withLockedValue { server in
            defer { server = nil }
            return server
        }
    }
}
