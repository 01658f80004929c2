import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The README shows what the programs print. The servers have free ports, so the tests can run beside `make run`.
@Suite(.besideOthers, .timeLimit(.minutes(20))) final class ReadmeTests {
    private static let ofOneMember = ["Try it", "Store manifests"]
    private static let ofCluster = "Three members with mutual TLS"

    private let folder: TestDirectory

    init() throws { folder = try TestDirectory("readme") }

    deinit { folder.remove() }

    @Test func everyTranscriptIsChecked() {
        #expect(Set(Transcript.headings) == Set(Self.ofOneMember + [Self.ofCluster]))
    }

    @Test(arguments: ofOneMember) func oneMember(heading: String) async throws {
        try await withServer { server in
            try await Transcript(heading).check(in: folder, environment: ["ETCDCTL_ENDPOINTS": server.endpoint])
        }
    }

    @Test func threeMembersWithMutualTLS() async throws {
        let cluster = try ExampleCluster(in: folder)
        let replacements = zip([2379, 22379, 32379], cluster.ports).flatMap { shown, used in
            (0...1).map { (shown: ":\(shown + $0)", used: ":\(used + $0)") }
        }

        try await cluster.start()
        try await Transcript(Self.ofCluster, replacing: replacements).check(in: folder)
        try await ClusterTour(cluster: cluster, folder: folder).run()
        try await cluster.stop()
    }
}
