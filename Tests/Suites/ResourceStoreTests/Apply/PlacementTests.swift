import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// What `apply` stores is where an API server looks for it, and within its limits.
    @Suite("places and limits of applied objects") struct Placement {
        @Test("kinds and versions are refused, draw a warning, or pass")
        func kinds() async throws {
            try await withStore(.memory) { store in
                try await store.apply([Sample.definition()])

                let refused = [
                    ("extensions/v1beta1", "Deployment", "belongs to apps/v1"), ("v1", "ClusterRole", "rbac.auth"),
                    ("apps/v1", "Service", "belongs to v1"), ("apps", "deployment", "belongs to apps/v1"),
                    ("v1", "Endpoint", "must be Endpoints"), ("v1", "Minion", "must be Node"),
                    ("pods/v1", "Thing", "stored in pods"), ("v1", "Masterlease", "stored in masterleases"),
                    ("farm.io/v1", "OX", "must be Ox"),
                ]
                for (version, kind, text) in refused {
                    #expect(try await store.refusal([Sample.object(version, kind, "a")]).contains(text))
                }

                let warned = [
                    ("batch/v1beta1", "CronJob", "as batch/v1,"), ("apps/v2", "Deployment", "as apps/v1,"),
                    ("farm.io/v2", "Ox", "has no version farm.io/v2"), ("app/v1", "Deployment", "belongs to apps/v1"),
                    ("serving.knative.dev/v1", "Service", "scope and plural are guessed"),
                    ("policy/v1beta1", "PodSecurityPolicy", "will not serve it"),
                ]
                for (version, kind, text) in warned {
                    let report = try await store.apply(["a", "b"].map { Sample.object(version, kind, $0) })
                    #expect(report.lines.count == 2)
                    #expect(report.warnings.count == 1)
                    #expect(report.warnings.joined().contains(text), "\(report.warnings)")
                }

                let quiet = [("autoscaling/v1", "HorizontalPodAutoscaler"), ("events.k8s.io/v1", "Event")]
                #expect(
                    try await store.apply(quiet.map { Sample.object($0, $1, "a") } + [Sample.ox("c")]).warnings == [])

                let dropped = try await store.apply([Sample.definition(version: "v2")]).warnings
                #expect(dropped.count == 1)
                #expect(dropped.joined().contains("oxes/default/c: stored with a version"))

                var misnamed = Sample.definition(plural: "oxen")
                misnamed.name = "cattle"
                #expect(try await store.apply([misnamed]).warnings.joined().contains("is not oxen.farm.io"))
            }
        }

        @Test("a definition moves the objects whose place was guessed, each in one transaction")
        func moves() async throws {
            for (plural, scope, place) in [
                ("oxes", "Cluster", "oxes"), ("oxen", "Namespaced", "oxen/barn"), ("oxen", "Cluster", "oxen"),
            ] {
                try await withStore(.memory) { store in
                    let oxen = [Sample.ox("a", in: "barn"), Sample.ox("b", in: "barn")]
                    try await store.apply(oxen)
                    try await store.edit("farm.io/oxes/barn/a") { $0["status"] = ["fed": true] }
                    let old = try await store.storage.get("/registry/farm.io/oxes/barn/a")

                    let input = [Sample.definition(plural: plural, scope: scope), oxen[1]]
                    let diff = try await store.diff(Manifests(objects: input))
                    #expect(diff.changes.map(\.action) == [.created, .moved, .moved])

                    let report = try await store.apply(input)
                    #expect(report.warnings == [])
                    #expect(report.changes == diff.changes)
                    #expect(
                        report.lines.last
                            == "ox.farm.io/a moved from /registry/farm.io/oxes/barn/a to /registry/farm.io/\(place)/a")
                    #expect(try await store.keys("farm.io/") == ["farm.io/\(place)/a", "farm.io/\(place)/b"])

                    let new = try await store.storage.get("/registry/farm.io/\(place)/a")
                    #expect(new.revision == old.revision + 3)
                    #expect(new.record?.object?.uid == old.record?.object?.uid)
                    #expect(new.record?.object?["status"] == ["fed": true])
                    #expect(new.record?.object?.namespace == (scope == "Cluster" ? nil : "barn"))

                    #expect(try await store.apply(oxen).lines == [])
                }
            }
        }

        @Test("a move is refused if its target exists, and a right guess moves nothing")
        func occupiedTarget() async throws {
            try await withStore(.memory) { store in
                try await store.apply([Sample.ox("a", in: "x"), Sample.ox("a", in: "y")])

                let definition = Sample.definition(scope: "Cluster")
                #expect(try await store.refusal([definition]).contains("oxes/x/a belongs there too"))

                #expect(try await store.apply([Sample.definition()]).changes.map(\.action) == [.created])

                _ = try await store.storage.put("/registry/farm.io/oxes/a", Sample.ox("a").fields.bytes, expected: 0)
                for input in [[definition], [definition, Sample.ox("a")]] {
                    #expect(try await store.refusal(input).contains("but that key exists"))
                }

                let oxes = store.objects(Resource(group: "farm.io", name: "oxes", isNamespaced: false))
                #expect(try await oxes.list().items.count == 3, "keys of another scope fail no list")
            }
        }

        @Test("equal copies of an object count once, and different ones are refused")
        func duplicates() async throws {
            try await withStore(.memory) { (store) async throws in
                let copies = [Sample.map("a"), Sample.map("a", in: "default")]
                #expect(
                    try await store.refusal(copies + [Sample.map("a", ["k": "v"])]).contains("duplicate of object 1"))
                #expect(try await store.apply(copies).changes.count == 1)
            }
        }

        @Test("a large object stays below the limit for annotations, and is merged like a small one")
        func largeObjects() async throws {
            try await withStore(.memory) { store in
                let long = JSONValue.string(String(repeating: "x", count: 270_000))
                let maps = store.objects(Resource(name: "configmaps"))
                try await store.apply([Sample.map("a", ["small": "1"])])

                let large = Sample.map("a", ["long": long, "old": .string(String(repeating: "o", count: 50))])
                #expect(try await store.apply([large]).warnings == [])
                var stored = try await maps.get("a", namespace: "default")
                #expect(Array(stored.annotations.keys) == [LastApplied.outlineAnnotation])
                #expect(LastApplied.annotationBytes(of: stored) < 1000)
                #expect(stored["data"] == large["data"])
                #expect(try await store.apply([large]).lines == [])

                try await store.edit("configmaps/default/a") { $0["data"]?["long"] = "theirs" }
                #expect(try await store.refusal([large]).contains("data.long: conflict"))

                try await store.apply([Sample.map("a", ["long": "theirs"])])
                stored = try await maps.get("a", namespace: "default")
                #expect(stored["data"] == ["long": "theirs"])
                #expect(Array(stored.annotations.keys) == [LastApplied.annotation])

                var annotated = Sample.map("b")
                annotated.annotations = ["own": long.string ?? ""]
                #expect(try await store.apply([annotated]).warnings.joined().contains("refuses every change"))
            }
        }

        @Test("an object with too many fields for an outline warns only if a dropped field may stay")
        func manyFields() async throws {
            try await withStore(.memory) { store in
                func map(from first: Int) -> Unstructured {
                    let keys = (first..<1200).map { "\($0)" + String(repeating: "k", count: 230) }
                    return Sample.map("a", .object(Dictionary(uniqueKeysWithValues: keys.map { ($0, "v") })))
                }

                try await store.apply([map(from: 0)])
                #expect(try await store.apply([map(from: 1)]).warnings == [])

                let stored = try await store.objects(Resource(name: "configmaps")).get("a", namespace: "default")
                #expect(stored["data"]?.object?.count == 1199)
                #expect(LastApplied.annotationBytes(of: stored) < 1000)

                try await store.edit("configmaps/default/a") { $0["data"]?["theirs"] = "v" }
                #expect(try await store.apply([map(from: 2)]).warnings.joined().contains("may stay"))
            }
        }
    }
}
