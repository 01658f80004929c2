import MartletClient
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// The versions of one object and their differences, from the store and from backups.
    @Suite("history") struct History {
        @Test("the versions reach across a deletion, and back to the compaction", arguments: Backing.available)
        func versions(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                try await widgets.create(Widget("a", size: 1))
                try await widgets.update(Widget("a", size: 2))
                try await widgets.create(Widget("ab"))
                try await widgets.delete("a", namespace: "default")
                try await widgets.update(Widget("ab", size: 9))

                #expect(
                    try await widgets.history("a", namespace: "default").versions.map(\.resourceVersion) == [2, 3, 5])
                #expect(try await widgets.history("none", namespace: "default").versions == [])

                try await widgets.create(Widget("a", size: 3))
                let whole = try await widgets.history("a", namespace: "default")
                #expect(whole.versions.map(\.action) == [.created, .modified, .deleted, .created])
                #expect(whole.knownSince == 1)
                #expect(whole.changes(at: 1).hasSuffix("-size: 1\n+size: 2\n"))
                #expect(try whole.difference(from: 4, to: 7).hasSuffix("-size: 2\n+size: 3\n"))
                #expect(try whole.version(at: 6) == nil)

                try await store.storage.client.compact(4)
                let recent = try await widgets.history("a", namespace: "default")
                #expect(recent.versions == Array(whole.versions.dropFirst()))
                #expect(recent.knownSince == 3)
                #expect(await storeError { _ = try recent.version(at: 2) }?.code == .expired)
                #expect(await storeError { _ = try recent.version(at: 8) }?.code == .tooLargeResourceVersion)
            }
        }

        @Test("protobuf of an unknown kind shows its metadata, and a manager only for the write that it made")
        func protobuf() {
            func field(_ tag: [UInt8], _ content: some Collection<UInt8>) -> [UInt8] {
                tag + [UInt8(content.count)] + content
            }
            func version(_ revision: Int64, by manager: String, at seconds: UInt8, _ data: String) -> ObjectVersion {
                let entry = field([0x0a], manager.utf8) + field([0x22], [0x08, seconds])
                let metadata = field([0x0a], "db".utf8) + field([0x8a, 0x01], entry)
                let object = field([0x0a], metadata) + field([0x12], data.utf8)
                return ObjectVersion(
                    revision: revision, createRevision: 2, bytes: ObjectHeader.protobufMagic + field([0x12], object))
            }

            let versions = [
                version(2, by: "helm", at: 10, "old"), version(3, by: "kubectl", at: 20, "new"),
                version(4, by: "helm", at: 10, "old"),
            ]
            let history = ObjectHistory(
                key: "", resource: Resource(name: "secrets"), parts: [.init(versions, in: 1...4)])

            #expect(history.versions.map(\.manager) == ["helm", "kubectl", nil])
            #expect(history.versions.map(\.seconds) == [10, 20, nil])
            #expect(history.changes(at: 0).contains("+  name: db\n"))
            #expect(history.changes(at: 1).contains("+# other fields (the kind "))
            #expect(history.changes(at: 1).hasSuffix("): 5 bytes, after\n"))
        }

        @Test("a Secret's metadata is shown, except for compressed copies and misplaced values")
        func secretMetadata() {
            func shown(_ metadata: JSONValue, showsSecrets: Bool = false) -> String {
                let secret: JSONValue = ["apiVersion": "v1", "kind": "Secret", "metadata": metadata]
                return VersionDiff(resource: Resource(name: "secrets"), showsSecrets: showsSecrets)
                    .hunks(from: nil, to: secret.bytes)
            }

            let copy: JSONValue = ["annotations": ["objectset.rio.cattle.io/applied": "H4sIAAAA", "team": "shop"]]
            #expect(shown(copy).contains("applied: (8 bytes)"))
            #expect(shown(copy).contains("team: shop"))
            #expect(shown(copy, showsSecrets: true).contains("H4sIAAAA"))

            let owned: JSONValue = ["ownerReferences": [["name": "db", "controller": true]]]
            let misplaced: JSONValue = ["ownerReferences": [["name": "db", "stringData": ["password": "hunter2"]]]]
            #expect(shown(owned).contains("name: db"))
            #expect(!shown(misplaced).contains("hunter2"))
        }

        @Test("backups continue the store's history, and a gap between them is named")
        func backups() async throws {
            try await Tool.with { tool in
                try await tool.store.apply([Sample.map("a", ["k": "one"])])
                try await tool.store.apply([Sample.map("a", ["k": "two"])])
                let revert = ["revert", "cm", "a", "--to-revision=2"]
                #expect(try await !tool.run(revert, input: "").output.contains("k: one"))
                #expect(try await tool.run(revert + ["--diff"], input: "").output.contains("-  k: two\n+  k: one\n"))

                let snapshot = tool.folder.path("snapshot")
                _ = try await tool.output("snapshot", "save", snapshot)
                _ = try await tool.output("delete", "cm", "a")
                try await tool.store.apply([Sample.map("a", ["k": "three"])])
                try await tool.store.storage.client.compact(5)

                #expect(try await tool.output("resource", "history", "cm/a").hasPrefix("Changes before revision 5 are"))
                let expected = """
                    Revision 2: created
                    Revision 3: modified
                    Changes between the revisions 3 and 5 are unknown. The object was deleted in that time.
                    Revision 5: created

                    """
                #expect(
                    try await tool.output("resource", "history", "cm/a", "--brief", "--backups", snapshot) == expected)
                #expect(
                    try await tool.run("resource", "history", "cm/a", "--compare=4", "--backups", snapshot).exitStatus
                        == 1)
                #expect(try await tool.run("resource", "history", "cm/b").exitStatus == 1)

                let directory = tool.folder.path("export")
                #expect(try await tool.run("resource", "export", directory, "--rev=2").errors.contains("--from"))
                _ = try await tool.output("resource", "export", directory, "--rev=2", "--from", snapshot)
                #expect(try Manifests(paths: [directory]).objects == [Sample.map("a", in: "default", ["k": "one"])])

                try await Tool.with { other in
                    try await other.store.apply([Sample.map("a")])
                    try await other.store.storage.client.compact(2)
                    let result = try await other.run("resource", "history", "cm/a", "--backups", snapshot)
                    #expect(result.errors.contains("do not match this store"))
                    #expect(!result.output.contains("k: one"))
                }
            }
        }
    }
}
