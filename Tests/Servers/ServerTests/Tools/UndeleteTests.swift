import Foundation
import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

/// A store with the keys that an API server would write.
private struct Shop {
    let server: TestServer
    let client: EtcdClient

    init(_ server: TestServer) throws {
        self.server = server
        client = try server.client()
    }

    @discardableResult
    func put(_ path: String, uid: String = "", _ more: String = "", text: String = "") async throws -> Int64 {
        let metadata = #""uid":"\#(uid.isEmpty ? path : uid)"\#(more)"#
        return try await client.put("/registry/" + path, #"{"kind":"Thing","metadata":{\#(metadata)},"a":"\#(text)"}"#)
    }

    @discardableResult
    func terminate(_ path: String) async throws -> Int64 {
        try await put(path, #","deletionTimestamp":"2026-01-31T12:00:00Z""#)
    }

    func state() async throws -> [String: Data] {
        let pairs = try await client.list("/registry/").kvs.map { (String(decoding: $0.key, as: UTF8.self), $0.value) }
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    func revision() async throws -> Int64 { try await client.get("none").header.revision }

    /// Returns the state.
    func fill() async throws -> [String: Data] {
        for path in ["namespaces/kube-system", "namespaces/shop", "deployments/shop/web", "configmaps/shop/settings"] {
            try await put(path)
        }
        try await put("replicasets/shop/web-1", #","ownerReferences":[{"uid":"deployments/shop/web"}]"#)
        for namespace in ["shop", "kube-system"] {
            try await client.put("/registry/secrets/\(namespace)/token", "k8s:enc:aescbc:v1:one:\u{1}\(namespace)")
        }
        return try await state()
    }

    /// Deletes the namespace in the steps of its controller. Returns the first revision of that.
    @discardableResult
    func deleteNamespace() async throws -> Int64 {
        let began = try await terminate("namespaces/shop")
        for key in try await state().keys.sorted().reversed() where key.contains("/shop/") {
            try await client.delete(key)
        }
        try await terminate("namespaces/shop")
        try await client.delete("/registry/namespaces/shop")
        return began
    }

    /// Returns what the command prints.
    @discardableResult
    func run(_ line: String, _ more: String..., status: Int32 = 0) async throws -> String {
        let words = line.split(separator: " ").map(String.init) + more
        let result = try await Tool.run(words + ["--endpoints", server.endpoint, "--command-timeout=60s"])
        #expect(result.exitStatus == status, "\(words): \(result.output)\(result.errors)")
        return result.output + result.errors
    }
}

extension ServerTests {
    /// Deleted and changed objects come back from the history, from snapshots and from backups.
    @Suite("undelete and revert") struct UndeleteTests {
        @Test("a namespace comes back from the history and from snapshots", arguments: TestServer.Kind.allCases)
        func historyAndSnapshots(_ kind: TestServer.Kind) async throws {
            try await withServer(kind) { server in
                let shop = try Shop(server)
                let whole = try await shop.fill()
                let before = server.folder.path("before")
                let after = server.folder.path("after")
                try await shop.run("snapshot save", before)
                try await shop.client.compact(try await shop.revision())
                let began = try await shop.deleteNamespace()
                try await shop.run("snapshot save", after)
                let deleted = try await shop.revision()

                let plan = try await shop.run("undelete -n shop")
                #expect(plan.contains("began at 2026-01-31T12:00:00Z, with revision \(began)."), "\(plan)")
                #expect(try await shop.revision() == deleted)

                try await shop.run("undelete -n shop --yes")
                #expect(try await shop.state() == whole)
                #expect(try await shop.revision() == deleted + 1)
                #expect(try await shop.run("undelete -n shop --yes").contains("nothing to write"))

                for snapshot in [before, after] {
                    try await shop.deleteNamespace()
                    try await shop.client.compact(try await shop.revision())
                    #expect(try await shop.run("undelete -n shop --yes", status: 1).contains("use --from"))
                    try await shop.run("undelete -n shop --yes --from", snapshot)
                    #expect(try await shop.state() == whole)
                }
            }
        }

        @Test("encrypted backups serve after a compaction, whichever of their snapshots the deletion lies behind")
        func backups() async throws {
            let folder = try TestDirectory("undelete")
            let keys = try await AgeKeyPair(folder.path("key"))
            let place = folder.path("place")
            let flags = [
                "--backup-to", place, "--backup-changes-interval=100ms", "--backup-interval=1s", "--backup-keep=1000",
                "--backup-recipient", keys.recipient,
            ]

            try await withServer(.martlet, flags) { server in
                let shop = try Shop(server)
                try await eventually("the first snapshot is saved") {
                    backupChains(in: place).last?.spans.isEmpty == false
                }

                var expected = try await shop.fill()
                let began = try await shop.deleteNamespace()

                let count = backupChains(in: place).flatMap(\.snapshots).count
                try await eventually("more snapshots are saved") {
                    try await shop.client.compact(try await shop.client.put("/registry/later", "kept"))
                    return backupChains(in: place).flatMap(\.snapshots).count >= count + 3
                }
                expected["/registry/later"] = Data("kept".utf8)
                try await waitForBackup(of: try await shop.revision(), in: place)

                #expect(try await shop.run("undelete -n shop --from", place, status: 1).contains("--identity"))
                let source = "--from=\(place) --identity=\(keys.file)"
                let text = try await shop.run("undelete -n shop --yes \(source)")
                #expect(text.contains("with revision \(began)."), "\(text)")
                #expect(!text.contains("2026-01-31T12"), "\(text)")
                #expect(try await shop.state() == expected)

                try await waitForBackup(of: try await shop.revision(), in: place)
                let second = UTCTime.now
                try await eventually("the next second begins") { UTCTime.now > second }
                try await waitForBackup(of: try await shop.put("configmaps/shop/settings", text: "wrong"), in: place)
                try await shop.run("revert cm settings -n shop --yes \(source) --to-time", UTCTime.text(second))
                #expect(try await shop.state() == expected)

                let history = try await shop.run(
                    "resource history cm settings -n shop --backups=\(place) --identity=\(keys.file)")
                let actions = history.matches(of: /Revision \d+: (\w+)/).map { String($0.1) }
                #expect(actions == ["created", "deleted", "created", "modified", "modified"], "\(history)")
            }
            folder.remove()
        }

        @Test("of snapshots on their own, the last one with the namespace serves, and a damaged one is named")
        func snapshotsAlone() async throws {
            try await withServer { server in
                let shop = try Shop(server)
                let place = server.folder.path("place")
                try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
                func save(_ hour: Int) async throws {
                    try await shop.client.compact(try await shop.client.put("hour", "\(hour)"))
                    try await shop.run("snapshot save", "\(place)/20260131T0\(hour)0000Z.snapshot")
                }

                _ = try await shop.fill()
                try await save(1)
                try await shop.put("configmaps/shop/settings", text: "newer")
                try await save(2)
                let whole = try await shop.state()
                try await shop.deleteNamespace()
                try await save(3)

                let text = try await shop.run("undelete -n shop --yes --from", place)
                #expect(text.contains("of 2026-01-31T02:00:00Z"), "\(text)")
                #expect(text.contains("lacks the changes"), "\(text)")
                #expect(try await shop.state() == whole)

                try FileHandle(forWritingAtPath: place + "/20260131T020000Z.snapshot")?.truncate(atOffset: 200)
                #expect(try await shop.run("undelete -n shop --from", place, status: 1).contains("20260131T020000Z"))
            }
        }

        @Test("each refusal writes nothing, and its remedy works")
        func refusals() async throws {
            try await withServer(.martlet, ["--max-txn-ops=3"]) { server in
                let shop = try Shop(server)
                var whole = try await shop.fill()
                func refused(_ line: String, _ text: String) async throws {
                    let revision = try await shop.revision()
                    let said = try await shop.run(line + " --yes", status: 1)
                    #expect(said.contains(text), "\(said)")
                    #expect(try await shop.revision() == revision)
                }

                try await shop.terminate("namespaces/shop")
                try await refused("undelete -n shop", "still terminating")

                try await shop.deleteNamespace()
                try await refused("undelete deploy web -n shop --max-txn-ops=3", "martletctl undelete --namespace shop")
                try await refused(
                    "undelete --prefix /registry/secrets/ --max-txn-ops=3", "none of the missing keys can come back")
                try await refused("undelete -n shop", "--max-txn-ops")

                // The store now looks like that of another cluster, with another encryption key.
                try await shop.client.put("/registry/secrets/kube-system/token", "k8s:enc:aescbc:v1:two:\u{1}")
                try await shop.put("namespaces/kube-system", uid: "another")
                whole.merge(try await shop.state()) { _, new in new }
                let line = "undelete --namespace shop --max-txn-ops=3"
                try await refused(line, "--allow-other-cluster")
                try await refused(
                    line + " --allow-other-cluster", "secrets shop/token is encrypted (provider aescbc, key one)")

                try await shop.run(line + " --allow-other-cluster --allow-unreadable --yes")
                #expect(try await shop.state() == whole)

                for arguments in ["", "--prefix=", "-n shop --prefix=/a", "-n shop --from=", "-n shop --to-time=1h"] {
                    try await shop.run("undelete --yes " + arguments, status: 128)
                }
            }
        }

        @Test("a user who may write only a prefix needs a snapshot, and keys with a lease stay away")
        func plainKeys() async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let shop = try Shop(server)
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 3600
                try await shop.client.put("/app/lock", Data(), lease: try await shop.client.leaseGrant(grant).id)
                try await shop.client.put("/app/a", "1")
                try await shop.run("del --prefix /app/")

                let snapshot = server.folder.path("snapshot")
                for line in [
                    "snapshot save \(snapshot)", "user add root:pw", "user add app:pw", "role add app",
                    "user grant-role app app", "role grant-permission app --prefix readwrite /app/", "auth enable",
                ] {
                    try await shop.run(line)
                }

                let line = "undelete --prefix /app/ --user app:pw --yes"
                #expect(try await shop.run(line, status: 1).contains("allowed to read all keys"))
                #expect(try await shop.run(line, "--from", snapshot).contains("Keys with a lease"))
                #expect(try await shop.run("get --prefix /app/ --user app:pw") == "/app/a\n1\n")
            }
        }

        @Test("revert writes an old version only if the object is as the plan has shown it")
        func revert() async throws {
            try await withServer { server in
                let shop = try Shop(server)
                let whole = try await shop.fill()
                let line = "revert configmap/settings -n shop --to-revision=\(try await shop.revision())"

                let first = try await shop.put("configmaps/shop/settings", text: "first")
                #expect(try await shop.run(line).contains("Add --yes --if-revision \(first) "))

                let second = try await shop.put("configmaps/shop/settings", text: "second")
                #expect(
                    try await shop.run(line + " --yes --if-revision \(first)", status: 1).contains("after the plan"))

                for _ in 0..<2 { try await shop.run(line + " --yes --if-revision \(second)") }
                #expect(try await shop.state() == whole)
                #expect(try await shop.revision() == second + 1)
            }
        }
    }
}
