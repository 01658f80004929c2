import Logging
import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import MartletWire
import NIOCore

/// Reads and writes keys of the discovery service. A failed call is repeated at the next endpoint, without a limit,
/// because the service may start later than this member. Only a refusal is an error.
///
/// Owner: the task that starts the member.
final class DiscoveryClient {
    struct Pair {
        let key: String
        let value: String
        let createRevision: Int64
    }

    private static let retryDelayMin = Duration.milliseconds(100)
    private static let retryDelayMax = Duration.seconds(5)

    private let flags: DiscoveryFlags
    private let tls: TLSContextSource?
    private let group: any EventLoopGroup
    private let logger: Logger
    /// The first endpoint is in use.
    private var urls: [ServerURL]
    private var channel: RPCChannel?
    private var metadata: [(name: String, value: String)] = []

    init(_ flags: DiscoveryFlags, group: any EventLoopGroup, logger: Logger) throws {
        self.flags = flags
        self.group = group
        self.logger = logger

        let urls = try flags.urls()
        var settings = TLSConfiguration.client(
            trustedCAFile: flags.trustedCAFile.nonEmpty, certificateFile: flags.certificateFile.nonEmpty,
            keyFile: flags.keyFile.nonEmpty)
        settings.applicationProtocols = ["h2"]
        settings.insecureSkipVerify = flags.skipsVerification
        tls = urls.contains(where: \.isSecure) ? try TLSContextSource(settings) : nil
        self.urls = urls
    }

    func range(_ key: String, end: String = "") async throws -> [Pair] {
        let request = Bytes(utf8: key).withUnsafeBytes { key in
            Bytes(utf8: end).withUnsafeBytes { RangeRequestView(key: key, rangeEnd: $0).encoded() }
        }
        return try await call(RPCPath("/etcdserverpb.KV/Range"), request).withUnsafeBytes { bytes in
            try RangeResponseView(decoding: bytes).keyValues.map {
                Pair(
                    key: String(decoding: $0.key, as: UTF8.self),
                    value: String(decoding: $0.value, as: UTF8.self).trimmed, createRevision: $0.createRevision)
            }
        }
    }

    func put(_ key: String, _ value: String) async throws {
        let request = Bytes(utf8: key).withUnsafeBytes { key in
            Bytes(utf8: value).withUnsafeBytes { PutRequestView(key: key, value: $0).encoded() }
        }
        _ = try await call(RPCPath("/etcdserverpb.KV/Put"), request)
    }

    func disconnect() {
        channel?.withConnection { $0.close() }
        channel = nil
    }

    private var deadline: NIODeadline { .now() + TimeAmount(Duration.seconds(flags.requestSeconds)) }

    private func call(_ path: RPCPath, _ request: Bytes) async throws -> [UInt8] {
        var delay = Self.retryDelayMin
        while true {
            let isNewConnection = channel == nil
            do throws(RPCStatus) {
                return try await connected().unary(path, request.array, metadata: metadata, deadline: deadline)
            } catch {
                // A refusal is final only on a new connection. On an older one, the token may have expired.
                if isNewConnection, [.invalidArgument, .permissionDenied, .unimplemented].contains(error.code) {
                    throw ConfigurationError("discovery: \(urls[0]): \(error.message)")
                }
                logger.warning(
                    "retry connecting to discovery service",
                    metadata: ["endpoint": "\(urls[0])", "error": "\(error.message)"])
            }

            disconnect()
            urls.append(urls.removeFirst())
            try await Task.pause(for: delay)
            delay = min(delay * 2, Self.retryDelayMax)
        }
    }

    private func connected() async throws(RPCStatus) -> RPCChannel {
        if let channel { return channel }

        var settings = ClientConfiguration()
        settings.connectTimeout = TimeAmount(Duration.seconds(flags.dialSeconds))
        let url = urls[0]
        let channel = try await RPCChannel.connect(
            to: url.address, on: group, configuration: settings,
            security: url.isSecure ? tls.map { .client($0, serverName: url.host) } : nil)
        self.channel = channel

        metadata = try await token(from: channel).map { [("token", $0)] } ?? []
        return channel
    }

    /// Authenticates and returns the token. Returns nil if no user is configured or the service has no authentication.
    private func token(from channel: RPCChannel) async throws(RPCStatus) -> String? {
        if flags.user.isEmpty { return nil }

        let name = flags.password.isEmpty ? String(flags.user.prefix { $0 != ":" }) : flags.user
        let password = flags.password.nonEmpty ?? String(flags.user.dropFirst(name.count + 1))
        let request = AuthenticateRequest(name: Bytes(utf8: name), password: Bytes(utf8: password)).encoded()

        do throws(RPCStatus) {
            let body = try await channel.unary(
                RPCPath("/etcdserverpb.Auth/Authenticate"), request.array, deadline: deadline)
            let response = body.withUnsafeBytes { try? AuthenticateResponse(decoding: $0) }
            return response.map { String(decoding: $0.token.array, as: UTF8.self) }
        } catch {
            guard error.code == .failedPrecondition else { throw error }
            return nil
        }
    }
}
