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

/// What a store-only member in a container does in place of the host commands. Nobody can run a command in it, so a new
/// code replaces its data, and it waits where another member would exit. Owner: the task of the start.
struct ContainerStart {
    let configuration: ServerConfiguration
    let logger: Logger

    /// Sets the data aside if the code is new, and a server has accepted it. Otherwise the data stays, because the
    /// servers may need this member's vote. The caller holds the lock of the data directory.
    func makeRoomForNewCode() async throws {
        guard let pki = configuration.pki else { return }
        guard let token = configuration.joinToken else {
            if pki.isEnrolled { return }
            await wait("the volume has no data, and --join is not given. \(remedy)")
        }
        guard token.member != pki.joinedAs, !token.isExpired, try pki.isEnrolled || hasData else { return }
        if let objection = try await objection(to: token) {
            return logger.warning(
                "the new code is not used, and the old data stays. To try again, restart the container",
                metadata: ["reason": "\(objection)"])
        }
        let files = SystemFileSystem()
        let aside: String = "\(configuration.effectiveDataDirectory)/set-aside-\(token.member)"
        try files.createDirectoryAndParents(aside)
        // The member's files go last, so that an interrupted start repeats this.
        for (path, name) in [(pki.administratorDirectory, "pki"), (configuration.layout.member, "member")]
        where try files.exists(path) {
            try files.rename(path, to: "\(aside)/\(name)")
        }
        for directory in [aside, configuration.effectiveDataDirectory] { try files.syncDirectory(directory) }
        logger.warning("moved the old data aside for the new code", metadata: ["directory": "\(aside)"])
    }

    /// The command that replaces this member.
    var remedy: String { configuration.remedies.replacementOfStoreOnly }

    /// Logs the reason, and returns never. A restart policy would start a member that exits again and again.
    func wait(_ reason: String) async -> Never {
        while true {
            logger.error("this store-only member cannot start, and waits", metadata: ["reason": "\(reason)"])
            try? await Task.pause(for: .seconds(3600))
        }
    }

    private var hasData: Bool { get throws { try configuration.directory.content() != .nothing } }

    /// The servers dial this member during the trial, so its peer port must take connections.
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
