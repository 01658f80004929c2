import Foundation
import MartletRepository
import Testing

@testable import MartletHostPlans

/// The timers of the controllers' elections.
@Suite struct ElectionTests {
    /// Servers from before the flag, which see each other's records.
    private struct Cluster {
        var hosts: [ModelHost]

        init(versions: [String]) {
            hosts = versions.enumerated().map { index, version in
                ModelHost.member(beside: []).changed { host in
                    var record = host.found.record ?? HostRecord()
                    record.electionTimers = nil
                    try? host.run([.write(.record, record.text), .remove(.k3sElections)])
                    host.found.files[.k3sDropIn] = HostFile.k3sDropIn.fixedText
                    host.found.k3s.version = version
                    host.found.store?.others = versions.indices.filter { $0 != index }.map {
                        StoreFacts.Member(id: UInt64($0), name: "s\($0)", peerURL: "https://10.0.1.\($0):2380")
                    }
                }
            }
        }

        var timers: [Elections.Timers] { hosts.map { $0.found.elections.timers[0] } }

        /// True if a candidate could take over while a leader still acts.
        var allowsTwoLeaders: Bool {
            zip(hosts, timers).contains { candidate, own in
                Elections.respectsHolder(candidate.found.k3s.version) == false
                    && timers.contains { own.lease < $0.hold }
            }
        }

        mutating func setup(_ index: Int, _ choice: String?) {
            let records: [ServerRecord] = hosts.enumerated().map { index, host in
                var record = ServerRecord()
                record.name = "s\(index)"
                record.release = "v\(host.found.k3s.version)+k3s1"
                record.elections = host.found.elections
                return ServerRecord(text: record.text)
            }
            hosts[index].found.store?.contents?.servers = records

            var request = SetupRequest()
            request.electionTimers = choice
            hosts[index] = hosts[index].after { try HostPlan.setup(request, on: $0) }
        }
    }

    private func grown(_ host: ModelHost = .single, _ choice: String? = nil) -> HostFacts {
        host.after { try HostPlan.invite(replacing: nil, address: nil, seconds: 60, electionTimers: choice, on: $0) }
            .found
    }

    @Test func aServerThatGrowsGetsTheShippedFileAndIsToldThePrice() throws {
        let plan = try HostPlan.invite(replacing: nil, address: nil, seconds: 60, on: ModelHost.single.found)
        #expect(plan.summary.contains { $0.text.contains("about a minute to fail over") })
        #expect(plan.summary.contains { $0.text.contains("fail for about two minutes") })

        let shipped = try Repository.text(of: "manifests/deploy/k3s/martlet-elections.yaml")
        func lines(_ text: String?) -> [Substring]? { text?.split(separator: "\n").filter { !$0.hasPrefix("#") } }
        #expect(lines(grown().files[.k3sElections]) == lines(shipped))
        #expect(grown().files[.k3sDropIn]?.contains("CATTLE_ELECTION_RENEW_DEADLINE=40s") == true)
        #expect(ModelHost.single.found.files[.k3sElections] == nil)
    }

    @Test func oneFlagKeepsTheTimersOfKubernetes() {
        let host = grown(.single, "kubernetes")
        #expect(host.files[.k3sElections] == nil)
        #expect(host.files[.k3sDropIn] == HostFile.k3sDropIn.fixedText)

        #expect(throws: PlanRefusal.self) {
            try HostPlan.invite(replacing: nil, address: nil, seconds: 60, electionTimers: "slow", on: host)
        }
    }

    @Test func theUsersOwnSettingsWin() {
        let host = grown(
            ModelHost.single.changed {
                $0.set("kube-scheduler-arg", "leader-elect-lease-duration=20s")
                $0.found.k3s.hasElectionVariables = true
            })

        #expect(host.elections.timers == [.patient, Elections.Timers(lease: 20, deadline: 10, retry: 2), .patient])
        #expect(host.files[.k3sDropIn] == HostFile.k3sDropIn.fixedText)
    }

    @Test func anExistingClusterChangesOnlyByTheFlag() {
        var cluster = Cluster(versions: ["1.36.1", "1.36.1", "1.36.1"])
        cluster.setup(0, nil)
        #expect(cluster.hosts[0].found.elections == Elections())
        #expect(grown(cluster.hosts[0]).elections == Elections())

        for index in 0..<3 { cluster.setup(index, "patient") }
        #expect(cluster.timers == [.patient, .patient, .patient])
    }

    @Test(
        "no order of commands allows two leaders, and two rounds finish a change",
        arguments: [["1.22.3", "1.22.3", "1.22.3"], ["1.26.9", "1.27.1", "1.27.1"]])
    func mixes(versions: [String]) {
        // The search visits every combination of timers that the commands can reach.
        let commands = (0..<3).flatMap { index in ["patient", "kubernetes"].map { (index, $0) } }
        var open = [Cluster(versions: versions)]
        var seen = Set<[String]>()
        while let start = open.popLast() {
            for (index, choice) in commands {
                var cluster = start
                cluster.setup(index, choice)
                #expect(!cluster.allowsTwoLeaders, "\(cluster.timers)")
                if seen.insert(cluster.hosts.map(\.found.elections.text)).inserted { open.append(cluster) }
            }
        }

        var cluster = Cluster(versions: versions)
        for (choice, goal) in [("patient", Elections.Timers.patient), ("kubernetes", .kubernetes)] {
            for index in [0, 1, 2, 0, 1, 2] { cluster.setup(index, choice) }
            #expect(cluster.timers == [goal, goal, goal])
        }
    }

    @Test("a host that joins gets its cluster's timers", arguments: [nil, "patient", "kubernetes"])
    func join(choice: String?) throws {
        var invitation = ModelHost.invitation
        invitation.elections = choice == nil ? Elections() : grown(.single, choice).elections

        let host = PlanTableTests.invited.changed { $0.secrets.elections = invitation.elections }
            .after { try HostPlan.join(try Invitation(code: invitation.code), SetupRequest(), on: $0) }
        #expect(host.found.elections == invitation.elections)
    }

    @Test func anOldK3sDoesNotJoinWithShortTimers() throws {
        var invitation = ModelHost.invitation
        invitation.elections = grown().elections
        for (version, isOld) in [("1.26.9", true), ("1.27.1", false)] {
            invitation.server = ServerRecord()
            invitation.server?.release = "v\(version)+k3s1"

            // 0.6.0 takes only a code of three parts.
            #expect(invitation.code.split(separator: ".").count == (isOld ? 4 : 3))
            #expect(try Invitation(code: invitation.code) == invitation)

            let host = PlanTableTests.invited.changed { $0.set("kube-scheduler-arg", "leader-elect-retry-period=3s") }
            #expect(((try? HostPlan.join(invitation, SetupRequest(), on: host.found)) == nil) == isOld)
        }
    }

    @Test func leaveTakesThemAway() {
        let host = ModelHost.member(beside: [ModelHost.partner]).after { try HostPlan.leave(on: $0) }.found
        #expect(host.files[.k3sElections] == nil)
        #expect(host.files[.k3sDropIn] == nil)
    }
}
