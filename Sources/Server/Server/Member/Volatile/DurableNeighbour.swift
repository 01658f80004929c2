import Logging
import MartletDiagnosis
import MartletMemberCore
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore
import NIOPosix

/// The state of the durable store on the same machine, which a volatile store reads when it starts. Owner: the task
/// that starts the member.
struct DurableNeighbour {
    private static let callTimeout = TimeAmount.seconds(10)
    private static let retryDelay = Duration.milliseconds(250)
    private static let attemptsPerWarning = 240

    let revision: Int64
    let memberCount: Int
    /// The value of `VolatileUse.key`; nil if the key is missing.
    let claim: String?
    /// The value of `VolatileUse.socketKey`; nil if the key is missing.
    let volatileSocket: String?
    private let url: ServerURL

    /// Reads the state of the durable store at `url`. Retries until that store responds, because it may start later.
    static func ask(_ url: ServerURL, logger: Logger) async throws -> DurableNeighbour {
        var attempts = 0
        while true {
            do throws(RPCStatus) { return try await read(url) } catch {
                let needsAuthentication = [.invalidArgument, .permissionDenied, .unauthenticated].contains(error.code)
                if needsAuthentication {
                    throw StartError("\(url): \(error.message). A volatile store needs a durable store without users")
                }

                if attempts % attemptsPerWarning == 0 {
                    logger.warning(
                        "waiting for the durable store", metadata: ["endpoint": "\(url)", "error": "\(error.message)"])
                }
            }

            attempts += 1
            try await Task.pause(for: retryDelay)
        }
    }

    func put(_ key: String, _ value: String) async throws(RPCStatus) {
        let request = Bytes(utf8: key).withUnsafeBytes { key in
            Bytes(utf8: value).withUnsafeBytes { PutRequestView(key: key, value: $0).encoded() }
        }
        _ = try await Self.call(RPCPath("/etcdserverpb.KV/Put"), request, at: url)
    }

    private static func read(_ url: ServerURL) async throws(RPCStatus) -> DurableNeighbour {
        let (claim, revision) = try await get(VolatileUse.key, at: url)
        let socket = try await get(VolatileUse.socketKey, at: url).value
        let list = try await call(RPCPath("/etcdserverpb.Cluster/MemberList"), MemberListRequest().encoded(), at: url)

        do {
            let memberCount = try list.withUnsafeBytes { try MemberListResponse(decoding: $0).members.count }
            return DurableNeighbour(
                revision: revision, memberCount: memberCount, claim: claim, volatileSocket: socket, url: url)
        } catch { throw RPCStatus(.unknown, "its response cannot be read") }
    }

    private static func get(
        _ key: String, at url: ServerURL
    ) async throws(RPCStatus) -> (value: String?, revision: Int64) {
        let request = Bytes(utf8: key).withUnsafeBytes { RangeRequestView(key: $0).encoded() }
        let range = try await call(RPCPath("/etcdserverpb.KV/Range"), request, at: url)

        do {
            return try range.withUnsafeBytes { bytes -> (value: String?, revision: Int64) in
                let response = try RangeResponseView(decoding: bytes)
                let value = response.keyValues.first.map { String(decoding: $0.value, as: UTF8.self) }
                return (value, response.header.revision)
            }
        } catch { throw RPCStatus(.unknown, "its response cannot be read") }
    }

    private static func call(_ path: RPCPath, _ request: Bytes, at url: ServerURL) async throws(RPCStatus) -> [UInt8] {
        let channel = try await RPCChannel.connect(
            to: url.address, on: MultiThreadedEventLoopGroup.singleton, configuration: ClientConfiguration(),
            security: nil)
        defer { channel.withConnection { $0.close() } }

        return try await channel.unary(path, request.array, deadline: .now() + callTimeout)
    }
}
