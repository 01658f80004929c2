import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The objects that `apply` of 0.7.0 has stored can be compared, changed, pruned and moved.
extension ReleasedDataTests {
    /// A member with the released objects, and the manifests from which they were applied.
    private struct AppliedStore {
        let server: TestServer
        let inputs: String

        /// Runs `martletctl`, which must succeed, and returns the lines of its output.
        @discardableResult
        func run(_ words: String...) async throws -> [String] {
            let client = [try Binaries.martlet() + "ctl", "--endpoints", server.endpoint, "--command-timeout=60s"]
            let result = try await Shell.run(client + words)
            try #require(result.exitStatus == 0, "\(words): \(result.errors)")
            return result.output.split(separator: "\n").map(String.init)
        }

        func keys(under prefix: String) async throws -> [String] {
            try await run("get", prefix, "--prefix", "--keys-only")
        }

        func data(ofConfigMap name: String) async throws -> [String: String] {
            struct ConfigMap: Decodable { let data: [String: String] }

            let json = try await run("get", "/registry/configmaps/big/" + name, "--print-value-only").joined()
            return try JSONDecoder().decode(ConfigMap.self, from: Data(json.utf8)).data
        }
    }

    private func withAppliedStore(_ body: (AppliedStore) async throws -> Void) async throws {
        let released = try ReleasedState("0.7.0/manifests")
        let directory = try TestDirectory("released")
        try await unpack("data.tar.gz", of: released, into: directory)
        try await unpack("inputs.tar.gz", of: released, into: directory)

        let server = try server("s", directory: directory.path("single"), peerPort: try FreePorts.next())
        try server.launch()
        try await server.waitUntilServing()

        try await body(AppliedStore(server: server, inputs: directory.path("inputs")))
        await discard([server], directory)
    }

    @Test("the manifests that a release has applied differ in nothing, and applying them writes nothing")
    func sameManifests() async throws {
        try await withAppliedStore { store in
            #expect(try await store.run("diff", "-f", store.inputs + "/applied") == [])
            try await store.run("apply", "-f", store.inputs + "/applied")
            try await expectKeys(of: "0.7.0/manifests", at: [store.server])
        }
    }

    @Test("the stored outline of a large manifest tells its fields from those of another writer")
    func changedOutlines() async throws {
        try await withAppliedStore { store in
            try await store.run("apply", "-f", store.inputs + "/later/large.yaml")

            let values = try await store.data(ofConfigMap: "values")
            #expect(values.keys.sorted() == ["foreign", "page-1", "page-2", "page-3", "short"])
            #expect(values["page-1"]?.hasPrefix("new\n") == true)
            #expect(try await store.data(ofConfigMap: "names").count == 7999)
        }
    }

    @Test("objects with a stored outline count as applied, and are pruned")
    func prunedOutlines() async throws {
        try await withAppliedStore { store in
            let path = store.inputs + "/kept.yaml"
            let manifest = """
                apiVersion: v1
                kind: ConfigMap
                metadata: {name: kept, namespace: big, labels: {fixture: large}}
                """
            try manifest.write(toFile: path, atomically: false, encoding: .utf8)

            try await store.run("apply", "-f", path, "--prune", "-l", "fixture=large")
            #expect(try await store.keys(under: "/registry/configmaps/big/") == ["/registry/configmaps/big/kept"])
        }
    }

    @Test("custom objects under guessed keys are listed, and move when their definitions arrive")
    func guessedKeys() async throws {
        try await withAppliedStore { store in
            for (kind, name) in [("ClusterIssuer", "lab"), ("Goose", "grey"), ("Octopus", "paul")] {
                #expect(try await store.run("resource", "get", kind, "-A").joined().contains(name))
            }

            try await store.run("apply", "-f", store.inputs + "/later/definitions.yaml")
            let group = "/registry/example.org/"
            let expected = ["clusterissuers/lab", "geese/farm/grey", "octopuses/paul"].map { group + $0 }
            #expect(try await store.keys(under: group) == expected)
        }
    }
}
