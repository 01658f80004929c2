import Logging
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Polls the peers of an empty member that waits for its cluster's data. If all other members are empty too, the wait
/// would never end. The member then bootstraps the new cluster that its flags name, or logs what the operator can do.
struct DataSearch {
    private static let interval = Duration.seconds(2)
    private static let reportInterval = TimeAmount.seconds(10)

    private let context: MemberContext
    private let known: Membership

    /// - Parameter members: the members that the start has found.
    init(_ context: MemberContext, members: [ClusterMember]) {
        let identity: StateMachine.Identity = context.stateMachine.identity
        self.context = context
        known = Membership(clusterID: identity.clusterID, memberID: identity.memberID, members: members)
    }

    private var isStopping: Bool { context.inboxes.isStopping.load(ordering: .acquiring) }

    /// Returns when the member stops, as it does to install a snapshot.
    func run() async {
        let configuration: ServerConfiguration = context.configuration
        let questions = PeerQuestions(
            configuration: configuration, tls: context.flags.peerTLS, group: context.inboxes.loops[0].eventLoop,
            logger: context.logger)
        let successor: UInt64? = configuration.startFlags.successor(of: known)
        var nextReport = NIODeadline.distantPast

        while true {
            try? await Task.pause(for: Self.interval)
            if isStopping { return }

            guard context.status.raft.leader.load(ordering: .relaxed) == 0,
                known.isWithoutData(await questions.askOthers(of: known), successor: successor)
            else { continue }
            if successor != nil { return context.requestRestart(.nobodyHasData) }

            guard .now() >= nextReport else { continue }
            nextReport = .now() + Self.reportInterval
            context.logger.error("none of the members has data. \(configuration.remedies.text(.findDataOrBootstrap))")
        }
    }
}
