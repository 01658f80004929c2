/// Chooses a server's election timers, so that no component ever has two leaders.
///
/// A leader stops acting at most `hold` seconds after its last renewal, and a candidate takes over after a Lease's
/// duration. From k3s 1.27 on that is the leader's duration, so all timers mix. An older candidate uses its own, which
/// must then be at least every other server's `hold`. Such a cluster goes through `Timers.transitional`, in two rounds.
package struct ElectionPlan {
    /// Another server.
    private struct Peer {
        let name: String
        let elections: Elections
        let respectsHolder: Bool
    }

    package let choice: Elections.Choice?
    /// The timers of the components that the user has left to martletctl.
    private var stage: Elections.Timers = .kubernetes
    private let host: HostFacts
    private let peers: [Peer]
    private let respectsHolder: Bool

    /// - Parameters:
    ///   - servers: The names of the other servers.
    ///   - records: The servers' saved settings, as far as they exist; nil if the store cannot be read now.
    ///   - inviter: The timers of the server that has invited this one.
    package init(
        _ choice: Elections.Choice?, beside servers: [String], records: [ServerRecord]?, inviter: Elections? = nil,
        on host: HostFacts
    ) {
        let versions: [String] = [host.k3s.version] + (records ?? []).map(\.release)
        // A k3s that is not installed yet gets the cluster's version.
        let respectsHolder: Bool = versions.lazy.compactMap(Elections.respectsHolder).first ?? false

        let own: Elections = host.elections
        // k3s has not run on a server without a record. It has the timers with which it was invited.
        let assumed: Elections = inviter ?? (own.timers.contains(.patient) ? own : Elections())
        peers = servers.map { name in
            let record: ServerRecord? = records?.first { $0.name == name }
            return Peer(
                name: name, elections: record?.elections ?? assumed,
                respectsHolder: record.flatMap { Elections.respectsHolder($0.release) } ?? respectsHolder)
        }

        self.choice = choice
        self.host = host
        self.respectsHolder = respectsHolder

        // Move as far towards the goal as is safe. If the other servers' timers are unknown, keep the present ones.
        let present: Elections.Timers = managed.first.map { own.timers[$0] } ?? .kubernetes
        let stages: [Elections.Timers] = records == nil && inviter == nil ? [] : [goal, .transitional]
        stage = stages.first { rivals(of: elections(at: $0), among: managed).isEmpty } ?? present
    }

    private var goal: Elections.Timers { choice == .patient ? .patient : .kubernetes }

    /// The positions of the components whose timers martletctl sets.
    private var managed: [Int] {
        Elections.components.indices.filter { host.k3s.takesElectionTimers(Elections.components[$0]) }
    }

    private func elections(at stage: Elections.Timers) -> Elections {
        let users: [String: [String]] = host.k3s.combined { !$0.isOwn }
        var elections = Elections(choice) { users[$0] ?? [] }
        for index in managed { elections.timers[index] = stage }
        return elections
    }

    /// The servers that could lead at the same time as one with these timers.
    private func rivals(of own: Elections, among components: [Int]) -> [String] {
        peers.filter { peer in
            components.contains { index in
                let ours = own.timers[index]
                let theirs = peer.elections.timers[index]
                let peerTakesOverEarly = !peer.respectsHolder && theirs.lease < ours.hold
                let hostTakesOverEarly = !respectsHolder && ours.lease < theirs.hold
                return peerTakesOverEarly || hostTakesOverEarly
            }
        }.map(\.name)
    }

    /// The servers that could lead at the same time as this one, with its present timers.
    package var presentRivals: [String] { rivals(of: host.elections, among: Array(Elections.components.indices)) }

    /// The servers that could lead at the same time as this one after the plan. Only the user's own timers can cause
    /// that.
    var rivals: [String] { rivals(of: elections(at: stage), among: Array(Elections.components.indices)) }

    /// True if the user has set the timers of all components.
    package var isLeftToUser: Bool { managed.isEmpty }

    /// True if this server has the timers of its choice, and they override none of the user's.
    package var isReached: Bool { stage == goal && fileText == host.files[.k3sElections] }

    /// The other servers with a record whose choice is not this one's.
    package var dissenters: [String] { peers.filter { $0.elections.choice != choice }.map(\.name) }

    /// The content of `HostFile.k3sElections`; nil if the host needs none.
    var fileText: String? {
        guard stage != .kubernetes, !managed.isEmpty else { return nil }

        let arguments: [String] = stage == .patient ? stage.arguments : [stage.arguments[0]]
        let lists: [String] = managed.map {
            Elections.components[$0] + "+:\n" + arguments.map { "  - \($0)\n" }.joined()
        }
        return "# Written by martletctl: the controllers outlast a stalled disk. `martletctl setup --election-timers` "
            + "changes it.\n" + lists.joined()
    }

    /// The line of k3s' drop-in for k3s' own election. k3s reads these variables from 1.30.2 on.
    var variables: String {
        guard choice == .patient, !host.k3s.hasElectionVariables else { return "" }
        let timers: Elections.Timers = .patient
        return "Environment=CATTLE_ELECTION_LEASE_DURATION=\(timers.lease)s "
            + "CATTLE_ELECTION_RENEW_DEADLINE=\(timers.deadline)s CATTLE_ELECTION_RETRY_PERIOD=\(timers.retry)s\n"
    }

    /// The lines that describe a change of the timers in the plan.
    var summary: [Line] {
        guard fileText != host.files[.k3sElections] else { return [] }
        let text: String =
            switch stage {
            case .patient:
                "patient: k3s survives a disk that stalls for half a minute, and writes less. In return, controllers "
                    + "take about a minute to fail over, even when a server restarts, and requests to the pods of a "
                    + "dead server fail for about two minutes. For 15 s and about 75 s, give --election-timers "
                    + "kubernetes"
            case .kubernetes:
                "Kubernetes' own: controllers fail over in 15 s, and requests to the pods of a dead server fail for "
                    + "about 75 s. In return, k3s writes more, and exits if its disk stalls for 10 s"
            default: "first of two steps, because k3s before 1.27 could otherwise have two leaders: a Lease of 60 s"
            }
        return [Line("timers", text)]
    }

    /// What is left to do after the command.
    var advice: [Line] {
        guard let choice, !managed.isEmpty else { return [] }
        let command: String = "martletctl setup --election-timers \(choice.rawValue)"
        let others: String = dissenters.isEmpty ? "the other servers" : dissenters.joined(separator: " and ")
        guard stage == goal else {
            return [Line("next", "Run this on \(others), and then once more on each server: \(command)")]
        }
        return dissenters.isEmpty ? [] : [Line("next", "Run this on \(others) too: \(command)")]
    }
}
