import MartletStateMachine
import MartletTransport
import NIOCore
import NIOPosix

/// Finds the members of a cluster that still run. It only opens a TCP connection to each peer URL, because a restore
/// may have no certificate that the port would accept. A failed connection does not prove that a member has stopped, so
/// this catches only a host that was forgotten.
enum RunningMembers {
    private static let timeout = TimeAmount.seconds(2)

    /// Describes each member that accepts a connection.
    ///
    /// - Parameter heldPort: a port that the caller itself has opened at this host's addresses.
    static func find(among members: [ClusterMember], heldPort: Int?) -> [String] {
        var dials: [(title: String, channel: EventLoopFuture<any Channel>)] = []
        for member in members {
            for text in member.peerURLs {
                guard let url = try? ServerURL(text) else { continue }
                let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(timeout)
                let title = member.name.isEmpty ? text : "\(member.name) at \(text)"
                switch url.address {
                case .tcp(let host, let port): dials.append((title, bootstrap.connect(host: host, port: port)))
                case .unix(let path): dials.append((title, bootstrap.connect(unixDomainSocketPath: path)))
                }
            }
        }

        return dials.compactMap { dial in
            guard let channel = try? dial.channel.wait() else { return nil }
            defer { channel.close(promise: nil) }

            // A connection to one of this host's addresses also comes from that address.
            let isHere = channel.localAddress?.ipAddress == channel.remoteAddress?.ipAddress
            let isHeldByCaller = heldPort != nil && isHere && channel.remoteAddress?.port == heldPort
            return isHeldByCaller ? nil : dial.title
        }
    }
}
