import MartletDiagnosis
import Testing

/// Tests whether the endpoints that a client was given belong to one cluster.
@Suite struct EndpointViewTests {
    private func problem(_ change: (inout EndpointView) -> Void) -> String? {
        var views = ["a", "b", "c"].map { name in
            var view = EndpointView(name)
            view.cluster = "1"
            view.bootstrap = "f"
            view.member = name
            view.startTime = 5
            view.leader = "a"
            view.members = ["a", "b", "c"]
            return view
        }

        change(&views[2])
        return EndpointView.finding(views)?.problem
    }

    @Test("an election, an older release and two URLs of one member are no split")
    func oneCluster() {
        #expect(problem { $0.leader = "b" } == nil)
        #expect(problem { $0.leader = "" } == nil)
        #expect(problem { $0.bootstrap = "" } == nil)
        #expect(problem { $0.member = "a" } == nil)
        #expect(problem { $0.members.append("d") } == nil)
    }

    @Test("another cluster, a restore, a clone and a forced member are")
    func twoClusters() {
        #expect(problem { $0.cluster = "2" }?.hasPrefix("The endpoints a and c belong to different clusters") == true)
        #expect(problem { $0.bootstrap = "g" }?.contains("restore") == true)
        #expect(problem { ($0.member, $0.startTime) = ("b", 6) }?.contains("copied disk") == true)
        #expect(problem { ($0.leader, $0.members) = ("c", ["c"]) }?.contains("--force-new-cluster") == true)
    }
}
