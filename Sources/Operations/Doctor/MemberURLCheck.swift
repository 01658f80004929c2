import Glibc
import MartletDiagnosis
import MartletPrimitives
import MartletReports
import MartletTransport
import NIOCore
import NIOPosix

/// Tries the URLs that a cluster records for its members. It only opens a TCP connection, because the peer port would
/// refuse a client's certificate, and log that.
struct MemberURLCheck {
    /// The reason for each URL that accepts no connection.
    private(set) var failures: [String: String] = [:]
    private(set) var reached: Set<String> = []

    init(_ cluster: ClusterReport, _ global: any ClientOptions) async {
        let timeout = TimeAmount.nanoseconds(max(global.dialTimeout.nanoseconds, global.commandTimeout.nanoseconds))
        // A loopback URL means the member's machine, which is this one only if the endpoints say so.
        let isLocal = global.namesThisMachine

        var dials: [(url: String, failure: Task<String?, Never>)] = []
        for text in cluster.members.filter(\.responds).flatMap({ $0.clientURLs + $0.peerURLs }) {
            guard let url = try? ServerURL(text), url.host != nil, isLocal || !url.isLoopback else { continue }
            let loop = global.eventLoops.next()
            dials.append((text, Task { await Self.failure(of: url, on: loop, timeout: timeout) }))
        }

        for (url, failure) in dials {
            failures[url] = await failure.value
            if failures[url] == nil { reached.insert(url) }
        }
    }

    /// Returns whether the URL accepts a connection. It waits only a second, because the host may be off.
    static func connects(to text: String, _ global: any ClientOptions) async -> Bool {
        guard let url = try? ServerURL(text) else { return false }
        return await failure(of: url, on: global.eventLoops.next(), timeout: .seconds(1)) == nil
    }

    private static func failure(of url: ServerURL, on loop: any EventLoop, timeout: TimeAmount) async -> String? {
        do {
            let channel = try await OutgoingChannel.connect(to: url.address, on: loop, timeout: timeout) { _ in }
            channel.close(promise: nil)
            return nil
        } catch {
            if case .connectTimeout = error as? ChannelError { return "timed out" }
            let cause = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
            return (cause as? IOError).map { String(cString: strerror($0.errnoCode)).lowercased() } ?? "\(cause)"
        }
    }
}
