import MartletTransport
import Testing

/// The value of `--initial-cluster`.
@Suite struct InitialClusterTests {
    @Test func membersKeepTheirOrder() throws {
        let cluster = try InitialCluster(parsing: "b=http://x:1, a=http://y:1,b=http://w:2")

        #expect(cluster.names == ["b", "a"])
        #expect(cluster.urls(of: "b")?.map(\.description) == ["http://x:1", "http://w:2"])
        #expect(cluster.urls(except: "b").map(\.description) == ["http://y:1"])
        #expect(cluster.description == "a=http://y:1,b=http://w:2,b=http://x:1")
    }

    @Test(arguments: ["", "a", "=http://x:1", "a=x:1", "a=http://x", "a=http://x:99999", "a=http://x:1/y"])
    func malformed(text: String) {
        #expect(throws: ServerURLError.self) { try InitialCluster(parsing: text) }
    }

    @Test func aMemberAdvertisesTheURLsThatTheClusterKnows() throws {
        let cluster = try InitialCluster(parsing: "a=http://127.0.0.1:1,a=http://127.0.0.1:2")
        try cluster.validate(own: "a", advertised: ServerURL.list("http://127.0.0.1:2,http://127.0.0.1:1"))

        for (name, advertised) in [("a", "http://127.0.0.1:1"), ("b", "http://127.0.0.1:1")] {
            #expect(throws: ServerURLError.self) {
                try cluster.validate(own: name, advertised: ServerURL.list(advertised))
            }
        }
    }

    @Test func namesOfMembersAreBytes() throws {
        let cluster = try InitialCluster(parsing: "\u{e9}=http://a:1,e\u{301}=http://b:1")
        #expect(cluster.names.count == 2)
        #expect(cluster.position(of: "e\u{301}") == 1)
        #expect(cluster.urls(except: "\u{e9}").map(\.description) == ["http://b:1"])
    }
}
