import Logging
import MartletDiagnosis
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// The wait of an empty member with `--bootstrap-needs-all`. It has no time limit, because a silent peer may have the
/// only copy of the data. Meanwhile the member responds to probes, and to peers that wait in the same way. Any thread.
struct BootstrapWait: Sendable {
    private static let pause = Duration.milliseconds(500)
    private static let reportInterval = TimeAmount.seconds(10)

    let proposed: Membership
    let questions: PeerQuestions
    let ports: ClientPorts

    /// Returns the first round of responses that is conclusive.
    func run() async throws -> StartFacts.Responses {
        publish(awaited: proposed.others)
        defer { ports.retained.bootstrapWait.withLock { $0 = nil } }
        try await ports.listen()

        return try await questions.listening(as: proposed) { _ in await poll() }
    }

    private func poll() async -> StartFacts.Responses {
        var nextReport = NIODeadline.distantPast
        while true {
            let (responses, silent) = await askAll()
            if responses.isConclusive { return responses }

            let text: String = publish(awaited: silent)
            if .now() >= nextReport {
                nextReport = .now() + Self.reportInterval
                questions.logger.warning("\(text)", metadata: ["error": "\(responses.trouble)"])
            }
            try? await Task.pause(for: Self.pause)
        }
    }

    private func askAll() async -> (responses: StartFacts.Responses, silent: [ClusterMember]) {
        let queries: [Task<Membership, any Error>] = proposed.others.map { peer in Task { try await ask(peer) } }

        var clusters: [Membership] = []
        var silent: [ClusterMember] = []
        var failures: [String] = []
        for (peer, query) in zip(proposed.others, queries) {
            do {
                clusters.append(try await query.value)
            } catch {
                silent.append(peer)
                failures.append("\(error)")
            }
        }

        var responses = StartFacts.Responses(clusters, trouble: failures.joined(separator: "; "))
        responses.isComplete = silent.isEmpty
        return (responses, silent)
    }

    private func ask(_ peer: ClusterMember) async throws -> Membership {
        let urls: [ServerURL] = peer.peerURLs.compactMap { try? ServerURL($0) }
        let fetched = try await questions.fetch(urls, timeout: PeerQuestions.joinTimeout)
        var cluster: Membership = fetched.cluster

        // DNS may still have the peer's old address, which another empty pod has got since.
        let responder: ClusterMember? = cluster.members.first { $0.id == fetched.response.memberID }
        let isThatPeer: Bool = responder?.id == peer.id || responder?.peerURLs == peer.peerURLs
        guard cluster.hasData || isThatPeer else {
            throw StartError("another member responds at \(peer.peerURLs.joined(separator: ","))")
        }

        cluster.memberID = try await questions.ownID(in: cluster, as: proposed)
        return cluster
    }

    /// Tells probes and the doctor whom this member waits for, and returns that text.
    @discardableResult
    private func publish(awaited: [ClusterMember]) -> String {
        let names: [String] = awaited.compactMap { peer in ([peer.name] + peer.peerURLs).first { !$0.isEmpty } }
        let text = "\(StartReport.waitingPrefix) \(names.joined(separator: " and ")), which may have the cluster's data"
        ports.retained.bootstrapWait.withLock { $0 = text }
        return text
    }
}
