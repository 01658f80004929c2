import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Clusters that are created with `--cluster-init` and grow with `--join`.
    @Suite("A CA of the cluster's own") struct Join {
        @Test("a member with data grows to three under writes, restarts, and replaces a lost member")
        func growth() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            let c = try ManagedHost("c")
            let d = try ManagedHost("c")
            try await a.start(scheme: "http")
            #expect(try await a.run("put old 1", at: "http" + a.clientURL.dropFirst(5)).exitStatus == 0)

            a.kill()
            try await a.start("--cluster-init")
            #expect(a.log.contains("created a new CA for existing data"))

            let tokens = [try await a.token(), try await a.token()]
            try b.launch(["--join", tokens[0]])
            try c.launch(["--join", tokens[1]])
            var writes = 0
            try await eventually("both vote", within: .seconds(120)) {
                writes += 1
                try await a.lines("put new/\(writes) 1")
                return [b, c].allSatisfy { FileManager.default.fileExists(atPath: $0.data + "/pki/ca.crt") }
            }

            #expect(try await c.lines("member list").count { $0.hasSuffix("false") && $0.contains(", started") } == 3)
            #expect(try await c.lines("get new/ --prefix --keys-only").count == writes)

            for host in [a, b, c] { host.kill() }
            try a.launch(["--cluster-init"])
            try b.launch(["--join", tokens[0]])
            try c.launch([])
            for host in [a, b, c] { try await host.waitUntilServing() }
            #expect(try await b.lines("get old") == ["old", "1"])

            c.kill()
            try await d.start("--join", try await b.token("member replace c"))
            try await d.waitUntilVoting()
            let members = try await d.lines("member list")
            #expect(members.count == 3)
            #expect(!members.contains { $0.contains(c.peerURL) })

            // Status 7 is PERMISSION_DENIED.
            let removed = (c.data + "/member/pki/peer.crt", c.data + "/member/pki/member.key")
            let answer = try await d.call(d.peerURL + "/martlet.Peer/Members", root: "peer-ca.crt", as: removed)
            #expect(answer.output.contains("grpc-status: 7"))
            #expect(try await c.refusal().contains("removed from the cluster"))

            for host in [a, b, c, d] { host.remove() }
        }

        @Test("a member that has missed the addition of its leader catches up")
        func missedAddition() async throws {
            let hosts = try ["a", "b", "c", "d"].map(ManagedHost.init)
            let a = hosts[0]
            let away = hosts[2]
            let new = hosts[3]
            let lax = "--strict-reconfig-check=false"
            try await a.start("--cluster-init", lax)
            for host in hosts.dropFirst() {
                if host === new { away.kill() }
                try await host.start("--join", try await a.token(), lax)
                try await host.waitUntilVoting()
            }

            let id = try await a.lines("member list").first { $0.contains(new.peerURL) }?.prefix { $0 != "," } ?? ""
            let urls = [a, hosts[1], new].map(\.clientURL).joined(separator: ",")
            try await eventually("it leads") { try await a.run("move-leader \(id)", at: urls).exitStatus == 0 }
            try await new.lines("put k 1")

            try await away.start()
            #expect(try await away.lines("get k") == ["k", "1"])
            for host in hosts { host.remove() }
        }

        @Test("wrong, used and expired tokens are refused and change nothing")
        func tokens() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            let c = try ManagedHost("c")
            try await a.start("--cluster-init")
            let brief = try await a.token("token create --ttl 1s")
            let token = try await a.token()
            try await b.start("--join", token)
            try await b.waitUntilVoting()
            let members = try await a.lines("member list")

            // The brief token expires.
            try await Task.sleep(for: .seconds(2))
            #expect(try await c.refusal("--join", token).contains("the token was used"))
            #expect(try await c.refusal("--join", brief).contains("the token has expired"))
            let damaged = try await c.refusal("--join", String(token.dropLast(9)))
            #expect(damaged.contains("not a join token"))
            #expect(!damaged.contains(token.prefix(40)))
            #expect(try await c.refusal("--join", try await a.token(), "--name=b").contains("has the same name"))
            #expect(try await c.refusal("--cluster-init", "--auto-tls").contains("cannot be combined with --auto-tls"))

            #expect(try await a.run("member add c --peer-urls \(c.peerURL)").errors.contains("token create"))
            #expect(try await a.lines("member list") == members)

            // Another cluster responds at the token's address.
            for host in [a, b] { host.kill() }
            try FileManager.default.removeItem(atPath: a.data + "/member")
            #expect(try await a.refusal("--cluster-init").contains("has lost its member"))
            try FileManager.default.removeItem(atPath: a.data)
            try await a.start("--cluster-init")
            #expect(try await c.refusal("--join", token).contains("not for the cluster that responds"))

            for host in [a, b, c] { host.remove() }
        }

        @Test("certificates cannot stand in for each other, and only the administrator's makes more")
        func certificates() async throws {
            let a = try ManagedHost("a")
            try await a.start("--cluster-init")
            #expect(!a.log.contains("the peer port"))

            try await a.lines("certificate issue api --out-dir \(a.path("out"))")
            let api = (a.path("out/api.crt"), a.path("out/api.key"))
            try await a.lines("put k 1", as: api)
            for line in ["token create", "certificate issue other --out-dir \(a.path("out"))"] {
                #expect(try await a.run(line, as: api).errors.contains("only the administrator's certificate"))
            }
            #expect(try await a.run("certificate issue root --out-dir \(a.path("out"))").exitStatus == 128)

            let own = a.data + "/member/pki/"
            let range = a.clientURL + "/etcdserverpb.KV/Range"
            let members = a.peerURL + "/martlet.Peer/Members"
            let peer = (own + "peer.crt", own + "member.key")
            #expect(try await a.call(range, root: "ca.crt", as: api).exitStatus == 0)
            #expect(try await a.call(range, root: "ca.crt", as: peer).exitStatus != 0)
            #expect(try await a.call(range, root: "ca.crt", as: (own + "server.crt", peer.1)).exitStatus != 0)

            #expect(try await a.call(members, root: "peer-ca.crt", as: peer).output.contains(a.peerURL))
            #expect(try await a.call(members, root: "peer-ca.crt", as: api).exitStatus != 0)
            #expect(try await a.call(members, root: "peer-ca.crt", as: nil).output.contains("grpc-status: 7"))

            // A stream is refused at its headers. curl prints no response that arrives before it has sent its body.
            _ = try await a.call(a.peerURL + "/martlet.Peer/Probe", root: "peer-ca.crt", as: nil)
            try await eventually("the stream is refused") { a.log.contains("the caller has no certificate") }
            a.remove()
        }

        @Test("certificates are renewed while members run, and after years without power")
        func renewal() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            for host in [a, b] { try host.setClock(daysAhead: 0) }
            try await a.start("--cluster-init")
            try await b.start("--join", try await a.token())
            try await b.waitUntilVoting()
            let files = ["member/pki/server.crt", "member/pki/peer.crt", "pki/client.crt"].flatMap { name in
                [a, b].map { $0.data + "/" + name }
            }
            let before = files.map(Shell.read)

            for host in [a, b] { try host.setClock(daysAhead: 300) }
            try await eventually("all are renewed") { zip(files, before).allSatisfy { Shell.read($0) != $1 } }

            for host in [a, b] { try host.setClock(daysAhead: 400) }
            // TLS checks its files once a second.
            try await eventually("the new certificates serve") { try await b.run("put k 1").exitStatus == 0 }

            for host in [a, b] {
                host.kill()
                try host.setClock(daysAhead: 2000)
            }
            for host in [a, b] { try host.launch([]) }
            for host in [a, b] { try await host.waitUntilServing() }

            #expect(try await a.lines("get k") == ["k", "1"])
            for host in [a, b] { host.remove() }
        }
    }
}
