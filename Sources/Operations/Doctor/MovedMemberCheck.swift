import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletHost
package import MartletHostPlans
import MartletPrimitives
import MartletReports

/// Checks the outcome of `setup --moved`.
package enum MovedMemberCheck {
    /// Returns whether this host's member reaches another one, whose `peerURL` has the address that the user has given.
    package static func isReached(_ moved: StoreFacts.Member) async -> Bool {
        guard await !HostNetwork.respondingMembers([moved.peerURL]).isEmpty else { return false }

        let isReached: Bool? = try? await StoreConnector.withClient { client in
            guard let cluster: ClusterReport = try await client.consoleReport("cluster") else {
                // Without a console, only the member list shows the move.
                return try await client.memberList().facts.contains { $0.id == moved.id && $0.peerURL == moved.peerURL }
            }
            guard let member = cluster.members.first(where: { $0.id == moved.id.hex() }), member.responds else {
                return false
            }

            // A host on which `setup` has not run yet still advertises an address that it has lost. It takes part in
            // the cluster, and its own doctor asks for that command.
            let awaitsSetup = !member.isContainer && member.report?.access.foreignURLs.isEmpty == false
            let advertised = member.peerURLs + (member.report?.access.givenPeerURLs ?? [])
            return advertised.contains(moved.peerURL) || awaitsSetup
        }
        return isReached == true
    }
}
