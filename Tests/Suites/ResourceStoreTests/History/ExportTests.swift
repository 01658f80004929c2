import Foundation
import MartletPrimitives
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// `export` writes the objects of one revision as manifests that can be applied again.
    @Suite("export") final class Export {
        private let scratch: TestDirectory
        private var directory: String { scratch.path("new/export") }

        init() throws { scratch = try TestDirectory("export") }

        deinit { scratch.remove() }

        /// The stored objects by their keys, without what a store assigns.
        private static func state(of store: ObjectStore) async throws -> [String: Unstructured] {
            var objects: [String: Unstructured] = [:]
            for record in try await store.storage.page(store.root).records {
                var object = LastApplied.removed(from: try #require(record.object))
                object.uid = nil
                object.generation = nil
                object.creationTimestamp = nil
                objects[record.key] = object
            }
            return objects
        }

        private static func randomObject(using random: inout PRNG) -> Unstructured {
            func pick<Value>(_ values: [Value]) -> Value { values[Int.random(in: values.indices, using: &random)] }

            let texts: [JSONValue] = ["", "no", "1e3", "a\nb\n", " x: #y", "é", "e\u{301}", "\u{1b}", "null"]
            let keys = ["a", "on", "c.d"].shuffled(using: &random).prefix(pick([0, 1, 2, 3]))
            let data = JSONValue.object(Dictionary(uniqueKeysWithValues: keys.map { ($0, pick(texts)) }))
            let list = JSONValue.array(keys.map { ["name": .string($0), "image": pick(texts)] })
            let name = pick(["a", "b"])
            let namespace = pick(["x", "y"])

            var object = pick([
                Sample.map(name, in: namespace, data),
                Sample.object("v1", "Secret", name, in: namespace, ["stringData": data]),
                Sample.object("v1", "Pod", name, in: namespace, ["spec": ["containers": list]]),
                Sample.object("farm.io/v1", "Ox", name, in: namespace, ["spec": pick([data, list, 1.5])]),
                Sample.object("rbac.authorization.k8s.io/v1", "ClusterRole", "system:" + name),
            ])
            object.labels = ["set": pick(["a", "a", "a", "b"])]
            return object
        }

        @Test("an export of any revision takes the store back to it, and fills an empty store", arguments: 1...8)
        func roundTrip(seed: Int) async throws {
            try await withStore(.memory) { store in
                // With objects in two namespaces at every revision, no guard of pruning applies.
                try await store.apply([Sample.map("fixed", in: "x"), Sample.map("fixed", in: "y")])

                var random = PRNG(seed: UInt64(seed))
                var states: [(revision: ResourceVersion, objects: [String: Unstructured])] = []
                for _ in 0..<40 {
                    let report = try await store.apply([Self.randomObject(using: &random)])
                    if random.chance(oneIn: 4), let change = report.changes.first {
                        try await store.objects(change.resource).delete(change.name, namespace: change.namespace)
                    }
                    states.append((try await store.currentResourceVersion(), try await Self.state(of: store)))
                }

                let chosen = states[Int.random(in: states.indices, using: &random)]
                let report = try await store.export(
                    to: directory, options: ExportOptions(resourceVersion: chosen.revision))
                #expect(report.objectCount == chosen.objects.count)
                #expect(report.warnings == [])

                let manifests = try Manifests(paths: [directory])
                let empty = ObjectStore(client: store.storage.client, prefix: "/empty")
                try await empty.apply(manifests)
                #expect(try await Set(Self.state(of: empty).values) == Set(chosen.objects.values))

                let unselected = try await Self.state(of: store).filter { $0.value.labels["set"] == "b" }
                try await store.apply(
                    manifests, options: ApplyOptions(prune: PruneOptions(selector: LabelSelector("set=a"))))
                let expected = chosen.objects.merging(unselected) { exported, _ in exported }
                #expect(try await Self.state(of: store) == expected)
            }
        }

        @Test("a namespace and a selector choose the files, which are clean, and private for Secrets")
        func files() async throws {
            try await withStore(.memory) { store in
                let secret = Sample.object("v1", "Secret", "db", in: "x", ["stringData": ["a": "b"]])
                try await store.apply([
                    secret, Sample.map("a", in: "y"), Sample.object("v1", "Pod", "a", in: "x", labels: [:]),
                ])
                try await store.edit("secrets/x/db") { $0["status"] = ["seen": true] }

                try await store.export(
                    to: directory, options: ExportOptions(namespace: "x", selector: LabelSelector("set")))
                #expect(try Manifests(paths: [directory]).objects == [secret])
                let attributes = try FileManager.default.attributesOfItem(atPath: directory + "/x/secrets/db.yaml")
                #expect((attributes[.posixPermissions] as? NSNumber)?.intValue == 0o600)

                let error = await storeError { try await store.export(to: directory) }
                #expect(error?.message.contains("is not empty") == true)
            }
        }

        @Test("odd names stay inside the directory, and undecodable objects are named")
        func oddObjects() async throws {
            try await withStore(.memory) { store in
                let long = String(repeating: "N", count: 250)
                for name in ["..", ".", "a", "A", "a\u{0}b", long + "1", long + "2", "../../up"] {
                    _ = try await store.storage.put(
                        "/registry/configmaps/../" + name, Sample.map(name, in: "..").fields.bytes, expected: 0)
                }
                _ = try await store.storage.put("/registry/secrets/x/s", Array("k8s:enc:a:v1:k:".utf8), expected: 0)
                _ = try await store.storage.put("/registry/ranges/serviceips", [1], expected: 0)

                let error = await #expect(throws: IncompleteExport.self) { try await store.export(to: self.directory) }
                #expect(error?.failures.map(\.key) == ["/registry/configmaps/../../../up", "/registry/secrets/x/s"])
                #expect(error?.report.warnings.first?.hasPrefix("apply will refuse") == true)
                #expect(error?.report.warnings.last?.hasPrefix("the export is incomplete") == true)

                let files = try FileManager.default.subpathsOfDirectory(atPath: scratch.root).filter {
                    $0.hasSuffix(".yaml")
                }
                #expect(files.count == 7)
                #expect(files.allSatisfy { $0.hasPrefix("new/export/%2e./configmaps/") })
            }
        }

        @Test("an interrupted export cannot be applied")
        func interruption() throws {
            var exporter = try Exporter(to: directory, root: "/registry/", options: ExportOptions())
            try exporter.add(key: "/registry/farm.io/oxen/x.json/a", value: Sample.ox("a", in: "x.json").fields.bytes)
            #expect(throws: ManifestError.self) { try Manifests(paths: [self.directory]) }

            #expect(try exporter.finish(at: 2).warnings.joined().hasSuffix("--resource oxen.farm.io"))
            #expect(try Manifests(paths: [directory]).objects.count == 1)
        }
    }
}
