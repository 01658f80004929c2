import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The README shows what the programs print. The servers have free ports, so the tests can run beside `make run`.
@Suite(.besideOthers, .timeLimit(.minutes(20))) final class ReadmeTests {
    private static let ofOneMember = ["Try it", "Store manifests", "Save a snapshot"]
    private static let ofCluster = "Three members with mutual TLS"

    private let folder: TestDirectory

    init() throws { folder = try TestDirectory("readme") }

    deinit { folder.remove() }

    @Test func everyTranscriptIsChecked() {
        #expect(Set(Transcript.headings) == Set(Self.ofOneMember + [Self.ofCluster]))
    }

    @Test func usedPortsAreNotReplacedAgain() {
        let ports = [2379: 23800, 2380: 22379, 22379: 2380]

        let text = Transcript.replacing(ports, in: "a:2379 b:2380 c:22379 d:80")

        #expect(text == "a:23800 b:22379 c:2380 d:80")
    }

    @Test(arguments: ofOneMember) func oneMember(heading: String) async throws {
        try await withServer { server in
            try await Transcript(heading).check(in: folder, environment: ["ETCDCTL_ENDPOINTS": server.endpoint])
        }
    }

    @Test func threeMembersWithMutualTLS() async throws {
        let cluster = try ExampleCluster(in: folder)
        var ports: [Int: Int] = [:]
        for (shown, used) in zip([2379, 22379, 32379], cluster.ports) {
            ports[shown] = used
            ports[shown + 1] = used + 1
        }

        try await cluster.start()
        try await Transcript(Self.ofCluster, ports: ports).check(in: folder)
        try await ClusterTour(cluster: cluster, folder: folder).run()
        try await cluster.stop()
    }
}
