import Glibc
import MartletDoctor
import MartletHost
import MartletHostPlans
import MartletToolSupport

/// The steps whose outcome depends on what is done on the other hosts.
extension StepRunner {
    /// This time is enough to connect to the other members, and to elect a leader.
    private static let searchSeconds = 30
    static let peerPort = 2380

    func findMembers(advice: String) async throws {
        try Program.run(["systemctl", "stop", Unit.martlet.rawValue])
        try Program.run(["systemctl", "daemon-reload"])
        try Units.start(.martlet)

        let serves: Bool? = try await poll(forSeconds: Self.searchSeconds) {
            let state = try UnitState(.martlet)
            if state.isActive { return true }
            return state.hasEnded ? false : nil
        }

        guard let serves else { throw CommandError.failure("no majority answers yet.\n\(advice)") }
        guard !serves else { return }
        throw CommandError.failure("the member has stopped:\n\(try UnitState.reason(of: .martlet, since: beginning))")
    }

    func awaitMoved(_ member: StoreFacts.Member) async throws {
        let isReached: Bool? = try await poll(forSeconds: Self.searchSeconds) {
            await MovedMemberCheck.isReached(member) ? true : nil
        }

        guard isReached == true else {
            let remedy =
                member.isContainer ? "recreate its container with that address" : "run `martletctl setup` there"
            throw CommandError.failure(
                "it does not respond there. Check the address, and \(remedy). This member keeps trying that address")
        }
        Line("store", "reaches \(member.title) at \(member.peerURL)").print()
    }

    /// Keeps two hosts from being restored at once. Each first listens on its peer port, and then tries the others'
    /// ports, so at least one of them sees the other. The port stays open until the member starts.
    func claimRestore(against peerURLs: [String]) throws {
        heldPorts += HostNetwork.listen(port: Self.peerPort)
        onFailure { [self] in releasePorts() }

        // The backup may list this host under a name that only the resolver knows.
        let hosts = HostNetwork.responding(peerURLs).compactMap(MemberURL.host)
        let responding = hosts.filter { !HostNetwork.leadsHere($0) }.sorted()
        guard !responding.isEmpty else { return }
        throw CommandError.failure(
            "\(responding.joined(separator: " and ")) is being restored too, or has started its member. Restore only "
                + "one host, and add the others with `martletctl invite`")
    }

    func releasePorts() {
        for descriptor in heldPorts { close(descriptor) }
        heldPorts = []
    }
}
