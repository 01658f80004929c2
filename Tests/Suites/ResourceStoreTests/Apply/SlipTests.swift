import FoundationEssentials
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// Everyday slips in manifests and options lose no object and show no secret.
    @Suite("slips in manifests") struct Slips {
        private static func options(resource: String) -> ApplyOptions {
            var options = ApplyOptions()
            options.resource = KindResolver.parse(resource)
            return options
        }

        @Test("two objects without a separator are refused")
        func missingSeparator() throws {
            let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n"
            for second in [secret, "kind: Service\n"] {
                let error = #expect(throws: ManifestError.self) { try Manifests(text: secret + second) }
                #expect(error?.description.contains("--- is missing") == true)
            }

            let list = "{apiVersion: v1, kind: List, items: [{kind: Secret, kind: Service}]}"
            let error = #expect(throws: ManifestError.self) { try Manifests(text: list) }
            #expect(error?.description.contains("a dash is missing") == true)

            #expect(try Manifests(text: secret + "kind: Secret\nspec: {kind: A, kind: B}\n").warnings.count == 2)
        }

        @Test("a file with an extension in upper case draws a warning")
        func upperCase() throws {
            let files = FileManager.default
            let directory = files.temporaryDirectory.appendingPathComponent(UUID().uuidString)
            try files.createDirectory(at: directory, withIntermediateDirectories: true)
            defer { try? files.removeItem(at: directory) }
            for name in ["a.yaml", "b.YAML", "c.txt"] {
                try Data(Sample.map("a").fields.bytes).write(to: directory.appendingPathComponent(name))
            }

            let input = try Manifests(paths: [directory.path])

            #expect(input.objects.count == 1)
            #expect(input.warnings.count == 1)
            #expect(input.warnings.joined().contains("b.YAML: is not read"))
        }

        @Test("a Secret with a misspelt kind, or in a misspelt list, shows no values")
        func secrets() async throws {
            try await withStore(.memory) { store in
                let values: JSONValue = ["a": "LEAK"]
                let secret = Sample.object("v1", "Secret", "k", ["data": values])
                let cases = [
                    (Sample.object("v1", "Secert", "k", ["stringData": values]), false),
                    (Sample.object("v1", "Secert", "k", ["data": values]), false),
                    (Sample.object("v1", "list", "k", ["items": [secret.fields]]), false),
                    (Sample.map("k", values), true), (Sample.object("t.io/v1", "Ant", "k", ["data": values]), true),
                ]

                for (object, isShown) in cases {
                    let text = try await store.diff(Manifests(objects: [object])).text
                    #expect(text.contains("LEAK") == isShown, "\(text)")
                }
            }
        }

        @Test("two kinds share no resource")
        func sharedResource() async throws {
            try await withStore(.memory) { (store) async throws in
                let options = Self.options(resource: "ants.t.io")
                let ant = Sample.object("t.io/v1", "Ant", "o")
                let bee = Sample.object("t.io/v1", "Bee", "b")
                #expect(try await store.refusal([ant, bee], options).contains("Bee cannot share ants.t.io"))

                try await store.apply([ant], options)
                #expect(try await store.refusal([bee], options).contains("Bee cannot share ants.t.io"))
                #expect(try await store.refusal([Sample.object("t.io/v1", "Bee", "o")], options).contains("another"))

                let more = ["o", "p"].map { Sample.object("t.io/v2", "Ant", $0) }
                #expect(try await store.apply(more, options).changes.map(\.action) == [.configured, .created])
            }
        }

        @Test("a kind stays in the resource that it was given, until its definition moves it")
        func givenResource() async throws {
            try await withStore(.memory) { (store) async throws in
                try await store.apply([Sample.ox("a")], Self.options(resource: "oxz.farm.io:cluster"))
                #expect(try await store.apply([Sample.ox("a")]).lines == [])

                try await store.apply([Sample.ox("b")], Self.options(resource: "cattle.farm.io"))
                var resolver = KindResolver(resource: nil)
                let kind = try #require(try await resolver.kind(named: "ox", in: store))
                #expect(try await store.listing(of: kind, namespace: nil) { _ in true }.count == 2)

                try await store.apply([Sample.definition()])
                #expect(try await store.keys("farm.io/") == ["farm.io/oxes/default/a", "farm.io/oxes/default/b"])
            }
        }

        @Test("a misspelt group or kind does not prune the real object")
        func pruning() async throws {
            try await withStore(.memory) { (store) async throws in
                let options = ApplyOptions(prune: PruneOptions(selector: try LabelSelector("set=a")))
                let real = Sample.object("apps/v1", "Deployment", "t")

                for (version, kind) in [("app/v1", "Deployment"), ("apps/v1", "Deploymnet")] {
                    try await store.apply([real, Sample.map("t")])
                    let report = try await store.apply([Sample.object(version, kind, "t")], options)
                    #expect(report.warnings.joined().contains("/registry/deployments/default/t is not pruned"))
                    #expect(report.lines.dropFirst() == ["configmap/t pruned"])

                    try await store.apply([real], options)
                    #expect(try await store.keys() == ["deployments/default/t"])
                }
            }
        }

        @Test("a dry run finds too many operations for one transaction, and unchanged objects need none")
        func operations() async throws {
            try await withStore(.memory) { (store) async throws in
                // A transaction may have 128 operations by default.
                let maps = (0..<129).map { Sample.map("m\($0)") }
                var options = ApplyOptions()
                options.isAtomic = true
                options.isDryRun = true

                #expect(try await store.refusal(maps, options).contains("--max-txn-ops"))
                #expect(try await store.apply(Array(maps.dropLast()), options).lines.count == 128)
                #expect(try await store.keys() == [])

                try await store.apply(maps)
                options.isDryRun = false
                #expect(try await store.apply(maps, options).lines == [])
            }
        }
    }
}
