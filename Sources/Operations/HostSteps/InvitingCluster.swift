import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletPeers
import MartletPrimitives
import MartletTransportSecurity

/// Asks the cluster that has issued a join code whether this host's member belongs to it.
enum InvitingCluster {
    /// Returns the IDs of that cluster's members, except one that the code replaces. Returns nil if the cluster has
    /// another CA than this host's member, or does not respond.
    static func remainingMembers(of invitation: Invitation, on host: HostFacts) async -> Set<UInt64>? {
        let keyFile = StoreConnector.keyDirectory + "ca.key"
        guard let store = host.store, let own = store.own, store.contents != nil,
            let token = JoinToken(invitation.token),
            let authority = try? CertificateAuthority(commonName: "martlet", keyFile: keyFile),
            token.isMade(by: authority)
        else { return nil }

        // The clone of a single member serves, and has its original's CA and ID. Only the address tells them apart.
        let isAtOwnAddress = MemberURL.host(of: own.peerURL).map(HostNetwork.leadsHere) == true
        let isInviter = isAtOwnAddress && invitation.peerURLs == [own.peerURL]
        guard isInviter || !store.others.isEmpty else { return nil }

        // A forced cluster keeps the CA too, so this member's own list proves nothing.
        let urls = invitation.peerURLs.filter { isInviter || $0 != own.peerURL }
        let endpoints = urls.filter(host.responding.contains).compactMap(MemberURL.client)
        guard !endpoints.isEmpty,
            let list = try? await StoreConnector.withClient(endpoints, { try await $0.memberList() })
        else { return nil }

        return Set(list.members.map(\.id)).subtracting([token.replaced.rawValue])
    }
}
