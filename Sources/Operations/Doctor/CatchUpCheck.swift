import MartletClient
import MartletDiagnosis
import MartletHost
import MartletHostPlans
import MartletReports

/// Asks the other members about this machine's member, which serves no client until it has caught up.
struct CatchUpCheck {
    let global: any ClientOptions
    let dataDirectory: String

    /// Returns nil unless the member is catching up.
    func verdict() async -> Verdict? {
        guard let own = try? global.endpointList().first, await MemberURLCheck.connects(to: own, global),
            let text = try? HostFiles.read(dataDirectory + "/member/pki/peers")
        else { return nil }
        let peerURLs = text.split(separator: ",").map { String($0) }

        for endpoint in peerURLs.compactMap(MemberURL.client) {
            guard let cluster = await report(at: endpoint) else { continue }

            // The file lists every member but this one.
            let unlisted = cluster.members.filter { !$0.peerURLs.contains(where: peerURLs.contains) }
            guard let member = unlisted.first(where: cluster.isCatchingUp) else { return nil }

            var examination = Examination(cluster)
            examination.addCatchingUp(member)
            return Verdict(subject: "This member does not serve yet.", findings: examination.findings)
        }
        return nil
    }

    private func report(at endpoint: String) async -> ClusterReport? {
        guard await MemberURLCheck.connects(to: endpoint, global),
            let configuration = try? global.clientConfiguration(endpoints: [endpoint])
        else { return nil }

        let client = EtcdClient(configuration, group: global.eventLoops)
        let report: ClusterReport? = try? await client.consoleReport("cluster")
        await client.close()
        return report
    }
}
