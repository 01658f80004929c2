import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// `martletctl apply` and `diff`.
    @Suite("martletctl apply") struct Apply {
        @Test("apply creates objects, then changes nothing, then applies new fields")
        func createAndConfigure() async throws {
            try await Tool.with { tool in
                let file = try tool.file("web.yaml", Tool.deployment)
                let diff = try await tool.run("diff", "-f", file)
                #expect(diff.exitStatus == 1)
                #expect(diff.output.contains("+kind: Deployment\n"))

                #expect(try await tool.output("apply", "-f", file) == "deployment.apps/web created\n")
                let created = try await tool.object("apps/v1", "Deployment", "web")
                #expect(created.generation == 1)
                #expect(created.uid != nil)
                #expect(created.creationTimestamp != nil)
                #expect(created["spec"]?["replicas"] == 3)

                #expect(try await tool.output("apply", "-f", file) == "deployment.apps/web unchanged\n")
                let again = try await tool.object("apps/v1", "Deployment", "web")
                #expect(again == created, "what changes nothing writes nothing")
                #expect(try await tool.output("diff", "-f", file) == "")

                let changed = Tool.deployment.replacing("web:1", with: "web:2")
                _ = try tool.file("web.yaml", changed)
                let second = try await tool.run("diff", "-f", file)
                #expect(second.exitStatus == 1)
                #expect(second.output.contains("-        image: web:1\n+        image: web:2\n"))
                #expect(second.output.contains("@@ -"))

                #expect(try await tool.output("apply", "-f", file) == "deployment.apps/web configured\n")
                let after = try await tool.object("apps/v1", "Deployment", "web")
                #expect(after.generation == 2)
                #expect(after.uid == created.uid)
                #expect(after.creationTimestamp == created.creationTimestamp)
            }
        }

        @Test("an object that is too large for the server prevents all writes, also in a dry run")
        func sizes() async throws {
            try await Tool.with { tool in
                func file(_ sizes: Int...) throws -> String {
                    let maps = sizes.enumerated().map { number, size in
                        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m\(number)}\n"
                            + "data: {a: \(String(repeating: "x", count: size))}\n"
                    }
                    return try tool.file("maps.yaml", maps.joined(separator: "---\n"))
                }

                let start = try await tool.store.storage.get("a").1
                let large = try file(1, 1_600_000, 1, 1_900_000)
                for flag in ["--dry-run", "--atomic", "--force-conflicts"] {
                    let result = try await tool.run("apply", "-f", large, flag)
                    #expect(result.exitStatus == 1)
                    #expect(result.output == "")
                    #expect(!result.errors.contains("m0"))
                    #expect(result.errors.contains("configmap/m1 is too large"))
                    #expect(result.errors.contains("/m3 is too"))
                }

                let fitting = try file(1_000_000, 1_000_000)
                let atomic = try await tool.run("apply", "-f", fitting, "--atomic", "--dry-run")
                #expect(atomic.exitStatus == 1)
                #expect(atomic.errors.contains("do not fit into one transaction"))

                _ = try await tool.output("apply", "-f", fitting, "--dry-run")
                #expect(try await tool.store.storage.get("a").1 == start, "a trial has made a revision")

                #expect(try await tool.output("apply", "-f", fitting) == "configmap/m0 created\nconfigmap/m1 created\n")
            }
        }

        @Test("apply keeps fields of other clients, and removes fields that the manifest drops")
        func threeWay() async throws {
            try await Tool.with { tool in
                let file = try tool.file("web.yaml", Tool.deployment)
                _ = try await tool.output("apply", "-f", file)

                // A controller changes the object.
                let deployments = tool.store.objects(Resource(apiVersion: "apps/v1", kind: "Deployment"))
                try await deployments.guaranteedUpdate("web", namespace: "default") { live in
                    live["spec"]?["paused"] = true
                    live.labels["by"] = "controller"
                    live["status"] = ["readyReplicas": 3]
                    var container = live["spec"]?["template"]?["spec"]?["containers"]?.array?.first ?? [:]
                    container["env"] = .array((container["env"]?.array ?? []) + [["name": "C", "value": "3"]])
                    container["imagePullPolicy"] = "Always"
                    let sidecar: JSONValue = ["name": "proxy", "image": "proxy:1"]
                    live["spec"]?["template"]?["spec"]?["containers"] = [container, sidecar]
                }

                _ = try tool.file(
                    "web.yaml",
                    Tool.deployment.replacing("replicas: 3", with: "minReadySeconds: 5")
                        .replacing("        - {name: B, value: \"2\"}", with: ""))
                _ = try await tool.output("apply", "-f", file)

                let result = try await tool.object("apps/v1", "Deployment", "web")
                #expect(result["spec"]?["replicas"] == nil)
                #expect(result["spec"]?["minReadySeconds"] == 5)
                #expect(result["spec"]?["paused"] == true)
                #expect(result.labels == ["app": "web", "by": "controller"])
                #expect(result["status"]?["readyReplicas"] == 3)

                let containers = result["spec"]?["template"]?["spec"]?["containers"]?.array ?? []
                #expect(containers.map { $0["name"]?.string } == ["web", "proxy"])
                #expect(containers.first?["env"]?.array?.map { $0["name"]?.string } == ["A", "C"])
                #expect(containers.first?["imagePullPolicy"] == "Always")
            }
        }

        @Test("apply reports conflicts with their positions and writes nothing, unless forced")
        func conflicts() async throws {
            try await Tool.with { tool in
                let other = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: new}\ndata: {a: b}\n"
                let file = try tool.file("web.yaml", Tool.deployment)
                _ = try await tool.output("apply", "-f", file)

                let deployments = tool.store.objects(Resource(apiVersion: "apps/v1", kind: "Deployment"))
                try await deployments.guaranteedUpdate("web", namespace: "default") { $0["spec"]?["replicas"] = 9 }
                _ = try tool.file("web.yaml", Tool.deployment.replacing("web:1", with: "web:2") + "\n" + other)
                let before = try await tool.store.currentResourceVersion()

                let refused = try await tool.run("apply", "-f", file)
                #expect(refused.exitStatus == 1)
                #expect(refused.output == "")
                #expect(
                    refused.errors.contains(
                        "web.yaml:7: spec.replicas: conflict: applied 3, stored is 9, the manifest wants 3"))
                #expect(try await tool.store.currentResourceVersion() == before, "nothing is written, nowhere")

                // A field that already has the wanted value is not a conflict.
                _ = try tool.file("web.yaml", Tool.deployment.replacing("replicas: 3", with: "replicas: 9"))
                #expect(try await tool.output("apply", "-f", file) == "deployment.apps/web configured\n")

                try await deployments.guaranteedUpdate("web", namespace: "default") { $0["spec"]?["replicas"] = 1 }
                #expect(
                    try await tool.output("apply", "-f", file, "--force-conflicts")
                        == "deployment.apps/web configured\n")
                #expect(try await tool.object("apps/v1", "Deployment", "web")["spec"]?["replicas"] == 9)
            }
        }

        @Test("an API server's protobuf is never overwritten")
        func protobuf() async throws {
            try await Tool.with { tool in
                let bytes = Layout.protobuf(kind: "ConfigMap", name: "c", namespace: "default", labels: ["a": "b"])
                let maps = tool.store.objects(Resource(name: "configmaps"), codec: OpaqueCodec())
                try await maps.create(OpaqueObject(name: "c", namespace: "default", bytes: bytes))

                let file = try tool.file(
                    "c.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {x: z}\n")
                for command in [["apply"], ["apply", "--force-conflicts"], ["apply", "--atomic"]] {
                    let refused = try await Shell.run(
                        [try Binaries.martlet() + "ctl"] + command + ["-f", file],
                        environment: ["ETCDCTL_ENDPOINTS": tool.endpoint])
                    #expect(refused.exitStatus == 1)
                    #expect(refused.errors.contains("c.yaml:1: /registry/configmaps/default/c is stored as protobuf"))
                }

                let wide = try await tool.output("resource", "get", "cm", "-o", "wide")
                #expect(wide.contains("c      ConfigMap"))
                #expect(wide.contains("\(bytes.count)"))
                #expect(wide.contains("protobuf"))
                #expect(wide.contains("a=b"))

                let yaml = try await tool.run("resource", "get", "cm", "-o", "yaml")
                #expect(yaml.exitStatus == 1)
                #expect(yaml.errors.contains("configmap/c: the protobuf is damaged in data"))

                #expect(try await tool.run("delete", "cm/c").exitStatus == 1)
                #expect(try await maps.get("c", namespace: "default").bytes == bytes)
                #expect(try await tool.output("delete", "cm/c", "--allow-protobuf") == "configmap/c deleted\n")
            }
        }

        @Test(
            "all errors are reported at once, with file, line and field",
            arguments: [
                ("a: [", "b.yaml:"), ("apiVersion: v1\nkind: ConfigMap\n", ":1: metadata: must be given"),
                ("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: 5\n", ":4: metadata.name: must be a string"),
                ("kind: ConfigMap\nmetadata:\n  name: a/b\n", ":3: metadata.name: \"a/b\" cannot be part of a key"),
                ("kind: ConfigMap\nmetadata: {name: a}\n", ":1: apiVersion: must be given"),
                (
                    "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  labels:\n    up: true\n",
                    ":6: metadata.labels.up: must be a string"
                ),
                (
                    "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  labels:\n    b: \"a b\"\n",
                    ":6: metadata.labels.b: \"a b\" is not a label value"
                ),
                (
                    "apiVersion: v1\nkind: \" ConfigMap\"\nmetadata: {name: a}\n",
                    ":2: kind: \" ConfigMap\" may contain only"
                ),
                ("apiVersion: v1\nkind: configmap\nmetadata: {name: a}\n", ":2: kind: must be ConfigMap"),
                ("- a\n- b\n", ":1: a document must be an object"),
                ("apiVersion: v1\nkind: List\nitems:\n- kind: X\n", ":4: items[0].apiVersion: must be given"),
                ("apiVersion: v1\nkind: Pod\nmetadata:\n  name: p\n  namespace: 5\n", ":5: metadata.namespace: "),
            ])
        func problems(_ text: String, _ problem: String) async throws {
            try await Tool.with { tool in
                let good = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: good}\n---\n"
                let folder = tool.folder.path("set")
                _ = try tool.file("set/a.yaml", good)
                let bad = try tool.file("set/b.yaml", text)

                let result = try await tool.run("apply", "-f", folder)

                #expect(result.exitStatus != 0)
                #expect(result.output == "")
                #expect(result.errors.contains(bad), "\(result.errors)")
                #expect(result.errors.contains(problem), "\(result.errors)")
                #expect(try await tool.store.currentResourceVersion() == 1, "nothing is written")
            }
        }

        @Test("with --atomic, apply writes all objects in one transaction, or none")
        func atomic() async throws {
            try await Tool.with { tool in
                func maps(_ count: Int) -> String {
                    (0..<count).map { "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c\($0)}\n" }
                        .joined(separator: "---\n")
                }

                let output = try await tool.output("apply", "--atomic", "-f", "-", input: maps(100))
                #expect(output.split(separator: "\n").count == 100)
                #expect(try await tool.store.currentResourceVersion() == 2, "one write for all")
                #expect(
                    try await tool.output("apply", "--atomic", "-f", "-", input: maps(100)).contains("c99 unchanged"))

                let large = try await tool.run("apply", "--atomic", "-f", "-", input: maps(300))
                #expect(large.exitStatus == 1)
                #expect(large.errors.contains("do not fit into one transaction"))
                #expect(try await tool.store.currentResourceVersion() == 2)

                #expect(try await tool.output("apply", "-f", "-", input: maps(300)).contains("c299 created"))

                let dry = try await tool.output("apply", "--dry-run", "-f", "-", input: maps(301))
                #expect(dry.contains("configmap/c300 created (dry run)"))
                #expect(try await tool.store.objects(Resource(name: "configmaps")).count() == 300)
            }
        }

        @Test("kinds are found in the built-in list, in the files, in the store, by their plural, or by --resource")
        func kinds() async throws {
            try await Tool.with { tool in
                let definition = """
                    apiVersion: apiextensions.k8s.io/v1
                    kind: CustomResourceDefinition
                    metadata: {name: oxen.farm.example.com}
                    spec:
                      group: farm.example.com
                      scope: Cluster
                      names: {kind: Ox, plural: oxen, singular: ox, shortNames: [o]}
                    ---
                    apiVersion: farm.example.com/v1
                    kind: Ox
                    metadata: {name: bessie}
                    """

                _ = try await tool.output("apply", "-f", "-", input: definition)
                #expect(try await tool.store.storage.get("/registry/farm.example.com/oxen/bessie").record != nil)

                let second = "apiVersion: farm.example.com/v1\nkind: Ox\nmetadata: {name: berta}\n"
                #expect(
                    try await tool.output("apply", "-f", "-", input: second) == "ox.farm.example.com/berta created\n")
                #expect(try await tool.output("resource", "get", "o", "-o", "name").split(separator: "\n").count == 2)

                let derived = "apiVersion: x.example.com/v1\nkind: Proxy\nmetadata: {name: p}\n"
                _ = try await tool.output("apply", "-f", "-", input: derived)
                #expect(try await tool.store.storage.get("/registry/x.example.com/proxies/default/p").record != nil)

                _ = try await tool.output(
                    "apply", "-f", "-", "--resource", "mice.x.example.com:cluster", input: derived)
                #expect(try await tool.store.storage.get("/registry/x.example.com/mice/p").record != nil)
                #expect(try await tool.output("resource", "get", "proxies.x.example.com").contains("p      Proxy"))

                #expect(try await tool.run("resource", "get", "unknown").errors.contains("no kind \"unknown\""))
                #expect(try await tool.run("resource", "get", "x", "--resource", "A:b").exitStatus == 128)
            }
        }
    }
}
