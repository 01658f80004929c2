import Glibc
import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletSystemIO
import MartletTransport
import NIOCore
import NIOPosix

/// Stands in for the host commands when a store-only member runs in a container, where nobody can run them. A new
/// invitation code replaces the member's data, and the member waits where another would exit. Owner: the task that
/// starts the member.
struct ContainerStart {
    let configuration: ServerConfiguration
    let logger: Logger

    /// Tells `martletctl` in this container at which port the member serves. `OwnContainer` reads the file.
    func publishEndpoint() {
        guard case .tcp(_, let port) = configuration.listenClientURLs.first?.address else { return }

        let path = configuration.effectiveDataDirectory + "/endpoint"
        do { try configuration.pki?.write(Array("https://localhost:\(port)".utf8), to: path) } catch {
            // A full disk must not keep the member from voting.
            logger.warning("martletctl may need --endpoints in this container", metadata: ["error": "\(error)"])
        }
    }

    /// Moves the data aside if the invitation code is new and a server has accepted it. Otherwise the data stays,
    /// because the servers may need this member's vote. The caller holds the lock of the data directory.
    func makeRoomForNewCode() async throws {
        guard let pki = configuration.pki else { return }
        guard let token = configuration.joinToken else {
            if pki.isEnrolled { return }
            await wait("the volume has no data, and --join is not given. \(remedy)")
        }

        // The servers judge the code's expiry, because this machine's clock may be wrong.
        guard token.member != pki.joinedAs, try pki.isEnrolled || hasData else { return }
        if let objection = try await objection(to: token) {
            return logger.warning(
                "the new code is not used, and the old data stays. To try again, restart the container",
                metadata: ["reason": "\(objection)"])
        }

        let files = SystemFileSystem()
        let aside: String = "\(configuration.effectiveDataDirectory)/set-aside-\(token.member)"
        try files.createDirectoryAndParents(aside)
        // The member's directory is moved last, so that an interrupted start repeats these steps.
        for (path, name) in [(pki.administratorDirectory, "pki"), (configuration.layout.member, "member")]
        where try files.exists(path) {
            try files.rename(path, to: "\(aside)/\(name)")
        }
        for directory in [aside, configuration.effectiveDataDirectory] { try files.syncDirectory(directory) }
        logger.warning("moved the old data aside for the new code", metadata: ["directory": "\(aside)"])
    }

    /// The command that replaces this member.
    var remedy: String { configuration.remedies.replacementOfStoreOnly }

    /// Logs the reason every hour, and never returns. If the process exited, the container would restart in a loop.
    func wait(_ reason: String) async -> Never {
        while true {
            logger.error("this store-only member cannot start, and waits", metadata: ["reason": "\(reason)"])
            try? await Task.pause(for: .seconds(3600))
        }
    }

    private var hasData: Bool { get throws { try configuration.directory.content() != .nothing } }

    /// Tries the token without joining, and returns why a join would fail; nil if it would succeed. The servers dial
    /// this member during the trial, so its peer port must accept connections.
    private func objection(to token: JoinToken) async throws -> String? {
        guard let pki = configuration.pki, let peerURL = configuration.initialAdvertisePeerURLs.first,
            case .tcp(let host, let port) = configuration.listenPeerURLs.first?.address
        else { return "this member has no peer URL" }

        let root: String = configuration.effectiveDataDirectory + "/token-ca.crt"
        try pki.write(token.rootPEM, to: root)
        defer { unlink(root) }

        let listener: any Channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1).bind(host: host, port: port).get()
        let trial = JoinTrial(token: token, name: configuration.name, peerURL: peerURL)
        let objection: String? = await trial.objection(trusting: root, needsConsent: true)
        try await listener.close()
        return objection
    }
}
