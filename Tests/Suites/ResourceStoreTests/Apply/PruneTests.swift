import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// `apply` with pruning deletes the objects that its input has dropped, and no others.
    @Suite("pruning") struct Pruning {
        private static func options(_ selector: String = "set=a", in namespace: String? = nil) throws -> ApplyOptions {
            ApplyOptions(namespace: namespace, prune: PruneOptions(selector: try LabelSelector(selector)))
        }

        private let kept = Sample.map("kept")

        @Test("only applied objects that match and that the input lacks are deleted", arguments: [false, true])
        func choice(isAtomic: Bool) async throws {
            try await withStore(.memory) { store in
                let large = Sample.map("large", in: "x", ["a": .string(String(repeating: "x", count: 270_000))])
                let other = Sample.object("v1", "ConfigMap", "other", labels: ["set": "b"])
                let role = Sample.object("rbac.authorization.k8s.io/v1", "ClusterRole", "r")
                try await store.apply([kept, Sample.map("gone"), large, other, role, Sample.ox("a")])
                try await store.objects(Resource(name: "configmaps")).create(Sample.map("by-hand", in: "default"))

                // A controller has copied the labels and annotations of its owner.
                var copy = Sample.object("v1", "Secret", "copy", in: "default")
                copy.annotations = [LastApplied.annotation: String(decoding: kept.fields.bytes, as: UTF8.self)]
                try await store.objects(Resource(name: "secrets")).create(copy)

                let nested = ObjectStore(client: store.storage.client, prefix: "/registry/nested")
                try await nested.apply([Sample.map("theirs"), role])

                var options = try Self.options()
                options.isAtomic = isAtomic
                let before = try await store.currentResourceVersion()
                let input = [kept, Sample.map("new")]
                let diff = try await store.diff(Manifests(objects: input), options: options)
                #expect(diff.text.contains("+++ /dev/null configmap/gone (pruned)\n@@ -1,"))

                options.isDryRun = true
                let expected = [
                    "configmap/new created", "clusterrole.rbac.authorization.k8s.io/r pruned", "configmap/gone pruned",
                    "configmap/large pruned", "ox.farm.io/a pruned",
                ]
                #expect(try await store.apply(input, options).lines == expected)
                #expect(try await store.currentResourceVersion() == before)

                options.isDryRun = false
                let report = try await store.apply(input, options)
                #expect(report.lines == expected)
                #expect(report.warnings == [])
                #expect(diff.changes.map(\.description) == expected)
                #expect(try await store.currentResourceVersion().rawValue == before.rawValue + (isAtomic ? 1 : 5))
                #expect(try await store.keys().count == 7)
            }
        }

        @Test("a namespace limits the deletions, and an empty selector or input is refused")
        func limits() async throws {
            try await withStore(.memory) { store in
                try await store.apply([
                    Sample.map("a", in: "x"), Sample.map("b", in: "y"), Sample.object("v1", "Namespace", "z"),
                ])

                #expect(try await store.refusal([kept], Self.options(" ")).contains("empty selector"))
                #expect(try await store.refusal([], Self.options()).contains("there is no object"))

                let report = try await store.apply([kept], Self.options(in: "x"))
                #expect(report.lines == ["configmap/kept created", "configmap/a pruned"])

                #expect(try await store.apply([kept], Self.options("set=c")).warnings.joined().contains("no object of"))
            }
        }

        @Test("an input for one namespace spares the namespaces with namesakes, and no others")
        func siblings() async throws {
            try await withStore(.memory) { store in
                let staging = [
                    Sample.object("v1", "Namespace", "staging"), Sample.map("web", in: "staging"), Sample.ox("a"),
                ]
                let production = [Sample.map("web", in: "production"), Sample.map("extra", in: "production")]
                let dropped = [Sample.map("old", in: "staging"), Sample.object("v1", "Secret", "web", in: "dropped")]
                try await store.apply(staging + production + dropped)

                var options = try Self.options()
                let report = try await store.apply(staging, options)
                #expect(report.lines == ["configmap/old pruned", "secret/web pruned"])
                #expect(report.warnings.count { $0.hasPrefix("namespace production is not pruned") } == 1)

                let twoNamespaces = try await store.diff(Manifests(objects: staging + [kept]), options: options)
                #expect(twoNamespaces.changes.count { $0.action == .pruned } == 2)

                options.prune?.isForced = true
                #expect(
                    try await store.apply(staging, options).lines == ["configmap/extra pruned", "configmap/web pruned"])
            }
        }

        @Test("cluster-scoped objects are spared together with another pipeline's namespace")
        func clusterScopedOfSibling() async throws {
            try await withStore(.memory) { store in
                let role = Sample.object("rbac.authorization.k8s.io/v1", "ClusterRole", "web-production")
                let staging = [Sample.map("web", in: "staging")]
                try await store.apply(staging + [Sample.map("web", in: "production"), role])

                var options = try Self.options()
                let report = try await store.apply(staging, options)
                #expect(report.lines == [])
                #expect(report.warnings.count { $0.contains("/web-production is not pruned") } == 1)

                options.prune?.isForced = true
                let forced = try await store.apply(staging, options)
                #expect(forced.lines.contains("clusterrole.rbac.authorization.k8s.io/web-production pruned"))
            }
        }

        @Test("a namesake with other labels spares its namespace only if it is encrypted")
        func unrelatedNamesake() async throws {
            try await withStore(.memory) { store in
                let input = [Sample.object("v1", "Secret", "regcred", in: "shop")]
                let unrelated = Sample.object("v1", "Secret", "regcred", in: "plain", labels: ["set": "b"])
                try await store.apply(input + [unrelated, Sample.map("a", in: "plain"), Sample.map("b", in: "sealed")])
                _ = try await store.storage.put(
                    "/registry/secrets/sealed/regcred", Array("k8s:enc:a:v1:k:".utf8), expected: 0)

                let report = try await store.apply(input, Self.options())

                #expect(report.lines == ["configmap/a pruned"])
            }
        }

        @Test("an input without a match for the selector is written, but prunes nothing")
        func foreignInput() async throws {
            try await withStore(.memory) { store in
                try await store.apply([kept])
                let blog = [Sample.object("v1", "ConfigMap", "blog", labels: ["set": "b"])]

                var options = try Self.options()
                let report = try await store.apply(blog, options)
                #expect(report.lines == ["configmap/blog created"])
                #expect(report.warnings.joined().contains("prune.isForced"))

                options.prune?.isForced = true
                #expect(try await store.apply(blog, options).lines == ["configmap/kept pruned"])
            }
        }

        @Test("Namespaces and definitions go last, and only without objects", arguments: [false, true])
        func containers(isAtomic: Bool) async throws {
            try await withStore(.memory) { store in
                let namespaces = ["emptied", "foreign", "filled"].map { Sample.object("v1", "Namespace", $0) }
                try await store.apply(namespaces + [Sample.definition(), Sample.ox("a", in: "emptied")])
                _ = try await store.storage.put(
                    "/registry/secrets/foreign/s", Array("k8s:enc:a:v1:k:".utf8), expected: 0)

                var options = try Self.options()
                options.isAtomic = isAtomic

                let first = try await store.apply([Sample.ox("b", in: "filled")], options)
                #expect(first.lines == ["ox.farm.io/b created", "ox.farm.io/a pruned", "namespace/emptied pruned"])
                #expect(first.warnings.count { $0.contains("still has objects") } == 3)
                #expect(first.warnings.joined().contains("encrypted objects cannot be read"))

                try await store.apply([kept], options)
                #expect(
                    try await store.keys() == ["configmaps/default/kept", "namespaces/foreign", "secrets/foreign/s"])
            }
        }

        @Test("the guards of delete prevent all changes")
        func guards() async throws {
            try await withStore(.memory) { store in
                try await store.apply([Sample.map("held")])
                try await store.edit("configmaps/default/held") { $0["metadata"]?["finalizers"] = ["a.io/hold"] }

                var options = try Self.options()
                #expect(try await store.refusal([kept], options).contains("held has finalizers (a.io/hold)"))

                let diff = try await store.diff(Manifests(objects: [kept]), options: options)
                #expect(diff.changes.last?.action == .pruned)
                #expect(diff.warnings.joined().contains("has finalizers"))

                options.prune?.ignoresFinalizers = true
                // This key shows that an API server uses the store.
                _ = try await store.storage.put("/registry/masterleases/a", [1], expected: 0)
                #expect(try await store.refusal([kept], options).contains("bypassesAPIServer"))

                options.bypassesAPIServer = true
                #expect(try await store.apply([kept], options).lines.last == "configmap/held pruned")
            }
        }

        @Test("an object that changes after the plan is judged again")
        func races() async throws {
            try await withStore(.memory) { store in
                let namespace = Sample.object("v1", "Namespace", "x")
                try await store.apply([Sample.map("adopted", in: "x"), Sample.map("touched"), namespace])
                var plan = try await ApplyPlan(Manifests(objects: [kept]), store: store, options: Self.options())

                try await store.edit("configmaps/x/adopted") { $0.labels = ["set": "b"] }
                try await store.edit("configmaps/default/touched") { $0["data"] = ["k": "v"] }

                #expect(try await !plan.writeAtomically())
                try await plan.write { _ in }
                #expect(try await store.keys() == ["configmaps/default/kept", "configmaps/x/adopted", "namespaces/x"])
            }
        }

        @Test("nothing is pruned after a failed write")
        func failedWrite() async throws {
            try await withStore(.memory) { store in
                try await store.apply([Sample.map("a", ["k": "1"]), Sample.map("b")])
                let input = try Manifests(objects: [Sample.map("a", ["k": "2"])])
                var plan = try await ApplyPlan(input, store: store, options: Self.options())
                try await store.edit("configmaps/default/a") { $0["data"] = ["k": "3"] }

                await #expect(throws: ManifestError.self) { try await plan.write { _ in } }
                #expect(try await store.keys().count == 2)
            }
        }
    }
}
