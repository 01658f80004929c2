import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// `martletctl resource get`, `describe`, `delete`, `du` and `top`.
    @Suite("martletctl on objects") struct Listing {
        private static func maps(_ tool: Tool) async throws {
            let maps = tool.store.objects(Resource(name: "configmaps"))
            for (namespace, name, app) in [("default", "a", "web"), ("default", "b", "api"), ("other", "c", "web")] {
                var map = Unstructured(apiVersion: "v1", kind: "ConfigMap", name: name, namespace: namespace)
                map.labels = ["app": app]
                map["data"] = ["text": "two\nlines\n", "n": "1"]
                try await maps.create(map)
            }
        }

        @Test("get lists objects by namespace and label, in all formats")
        func get() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)

                #expect(
                    try await tool.output("resource", "get", "configmaps", "-o", "name") == "configmap/a\nconfigmap/b\n"
                )
                #expect(try await tool.output("res", "get", "cm", "-A", "-o", "name").split(separator: "\n").count == 3)
                #expect(try await tool.output("res", "get", "cm", "-n", "other", "-o", "name") == "configmap/c\n")

                #expect(try await tool.output("get", "cm") == "", "a key of this name")
                let noKey = try await tool.run("get", "cm", "a")
                #expect(noKey.exitStatus == 0)
                #expect(noKey.output == "")
                #expect(noKey.errors.contains("martletctl resource get cm a"))
                let asJSON = try await tool.output("get", "cm", "-w", "json")
                #expect(asJSON.hasPrefix(#"{"header":"#), "etcdctl's, of a key of this name")

                #expect(try await tool.output("res", "get", "cm", "-A", "-o", "json").contains(#""kind": "List""#))
                #expect(try await tool.run("res", "get", "cm", "-A", "-w", "json").exitStatus == 4)
                #expect(
                    try await tool.output(
                        "res", "get", "cm", "-A", "-l", "app=web,!x", "-o", "name", "--chunk-size", "1")
                        == "configmap/a\nconfigmap/c\n")

                let table = try await tool.output("res", "get", "ConfigMap", "-A")
                #expect(table.hasPrefix("NAMESPACE   NAME   KIND        AGE\ndefault     a      ConfigMap   "))

                let none = try await tool.run("res", "get", "pods")
                #expect(none.exitStatus == 0)
                #expect(none.output == "")
                #expect(none.errors.contains("No resources found"))

                let missing = try await tool.run("res", "get", "cm", "zzz")
                #expect(missing.exitStatus == 1)
                #expect(missing.errors.contains("/registry/configmaps/default/zzz"))

                let yaml = try await tool.output("res", "get", "cm/a", "-o", "yaml")
                let object = try YAMLDocument.single(yaml).value
                #expect(object["data"]?["text"] == "two\nlines\n")
                #expect(object["metadata"]?["resourceVersion"] == "2")
                #expect(yaml.contains("  text: |\n    two\n    lines\n"))

                let list = try await tool.output("res", "get", "cm", "-o", "json")
                let json = try JSONValue(parsing: list.utf8)
                #expect(json["kind"] == "List")
                #expect(json["items"]?.array?.count == 2)

                // `martletctl get` still reads keys, like etcdctl.
                let key = try await tool.output("get", "/registry/configmaps/default/a", "--keys-only")
                #expect(key.hasPrefix("/registry/configmaps/default/a\n"))
            }
        }

        @Test("the output of get can be applied again")
        func roundTrip() async throws {
            try await Tool.with { tool in
                _ = try await tool.output("apply", "-f", "-", input: Tool.deployment)
                let shown = try await tool.output("res", "get", "deploy", "-o", "yaml")
                #expect(try await tool.output("apply", "-f", "-", input: shown) == "deployment.apps/web unchanged\n")

                // The output has the version that was read, so apply does not overwrite a later change.
                let deployments = tool.store.objects(Resource(apiVersion: "apps/v1", kind: "Deployment"))
                try await deployments.guaranteedUpdate("web", namespace: "default") { $0.labels["x"] = "y" }
                let stale = try await tool.run("apply", "-f", "-", input: shown)
                #expect(stale.exitStatus == 1)
                #expect(stale.errors.contains("resourceVersion: the stored object has version"))
            }
        }

        @Test("get --watch shows only changes of the selected objects")
        func watch() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)

                let command = try Binaries.martlet() + "ctl"
                let endpoint = tool.endpoint
                let output = tool.folder.path("watch")
                let child = try ChildProcess(
                    [
                        command, "res", "get", "cm", "-A", "-l", "app=web", "--watch", "-o", "name", "--endpoints",
                        endpoint,
                    ], output: output, errors: output)

                func lines() -> [String] {
                    let text = (try? String(contentsOfFile: output, encoding: .utf8)) ?? ""
                    return text.split(separator: "\n").map(String.init)
                }
                func wait(for count: Int) async throws {
                    for _ in 0..<6000 where lines().count < count { try await Task.sleep(for: .milliseconds(10)) }
                }

                try await wait(for: 2)
                let maps = tool.store.objects(Resource(name: "configmaps"))
                try await maps.guaranteedUpdate("b", namespace: "default") { $0["data"] = ["n": "2"] }
                try await maps.guaranteedUpdate("a", namespace: "default") { $0["data"] = ["n": "2"] }
                try await maps.delete("c", namespace: "other")

                // An object that no longer matches is shown as deleted, and one that begins to match as added.
                try await maps.guaranteedUpdate("a", namespace: "default") { $0.labels = ["app": "api"] }
                try await maps.guaranteedUpdate("b", namespace: "default") { $0.labels = ["app": "web"] }

                try await wait(for: 6)
                #expect(
                    lines() == [
                        "ADDED configmap/a", "ADDED configmap/c", "MODIFIED configmap/a", "DELETED configmap/c",
                        "DELETED configmap/a", "ADDED configmap/b",
                    ])
                child.signal(SIGKILL)
            }
        }

        @Test("get --watch --rev shows the changes from a revision, and fails if they are compacted")
        func watchFromRevision() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)
                let maps = tool.store.objects(Resource(name: "configmaps"))
                let first = String(try await tool.store.storage.get("a").1 + 1)
                try await maps.guaranteedUpdate("a", namespace: "default") { $0.labels = ["app": "api"] }
                try await maps.guaranteedUpdate("b", namespace: "default") { $0.labels = ["app": "web"] }
                try await maps.delete("c", namespace: "other")

                let words = ["res", "get", "cm", "-A", "--watch", "-o", "name", "--endpoints", tool.endpoint, "--rev"]
                for (flags, events) in [([], ["MODIFIED", "MODIFIED"]), (["-l", "app=web"], ["DELETED", "ADDED"])] {
                    let output = tool.folder.path(events[0])
                    let child = try ChildProcess(
                        [try Binaries.martlet() + "ctl"] + words + [first] + flags, output: output, errors: output)
                    for _ in 0..<6000 where !Shell.read(output).hasSuffix("/c\n") && child.exitStatus == nil {
                        try await Task.sleep(for: .milliseconds(10))
                    }

                    let expected = "\(events[0]) configmap/a\n\(events[1]) configmap/b\nDELETED configmap/c\n"
                    #expect(Shell.read(output) == expected)
                    child.signal(SIGKILL)
                }

                _ = try await tool.output("compaction", String(try await tool.store.storage.get("a").1))
                let late = try await tool.run("res", "get", "cm", "--watch", "--rev", first)
                #expect(late.exitStatus == 1)
                #expect(late.errors.contains("since revision \(first) has been compacted"))
                #expect(try await tool.run("res", "get", "cm", "--rev", first).exitStatus == 128)
            }
        }

        @Test("describe shows an object and its record")
        func describe() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)
                try await tool.store.objects(Resource(name: "configmaps")).guaranteedUpdate("a", namespace: "default") {
                    $0["data"] = ["k": "v"]
                }

                let text = try await tool.output("describe", "cm", "a")
                let lines = text.split(separator: "\n").map { $0.split(separator: " ").joined(separator: " ") }
                for line in [
                    "Name: a", "Labels: app=web", "Encoding: json", "Created at revision: 2", "Changed at revision: 5",
                    "Writes: 2", "Key: /registry/configmaps/default/a", "data:", "k: v",
                ] {
                    #expect(lines.contains(line), "\(line) in \(text)")
                }

                #expect(try await tool.run("describe", "cm", "zzz").exitStatus == 1)
                #expect(try await tool.run("describe", "cm").exitStatus == 128)
            }
        }

        @Test("delete takes names, labels and manifests, and protects special objects")
        func delete() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)

                #expect(try await tool.output("delete", "cm", "a") == "configmap/a deleted\n")
                #expect(try await tool.run("delete", "cm", "a").exitStatus == 1)
                #expect(try await tool.output("delete", "cm", "a", "--ignore-not-found") == "")
                #expect(
                    try await tool.output("delete", "cm", "-n", "other", "-l", "app=web") == "configmap/c deleted\n")

                let kept = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b, uid: another}\n"
                #expect(try await tool.run("delete", "-f", "-", input: kept).errors.contains("precondition failed"))

                let maps = tool.store.objects(Resource(name: "configmaps"))
                try await maps.guaranteedUpdate("b", namespace: "default") {
                    $0.fields["metadata"]?["finalizers"] = ["example.com/hold"]
                }
                #expect(try await tool.run("delete", "cm/b").errors.contains("has finalizers (example.com/hold)"))
                #expect(try await tool.output("delete", "cm/b", "--force") == "configmap/b deleted\n")
                #expect(try await maps.count() == 0)

                #expect(try await tool.run("delete", "cm").exitStatus == 128)
                #expect(try await tool.run("delete", "cm", "-l", "").exitStatus == 128)
            }
        }

        @Test("an object that cannot be deleted does not stop the others, and an empty selector deletes nothing")
        func deleteSome() async throws {
            try await Tool.with { tool in
                try await Self.maps(tool)

                let some = try await tool.run("delete", "cm", "none", "a", "nobody")
                #expect(some.exitStatus == 1)
                #expect(some.output == "configmap/a deleted\n")
                #expect(some.errors.contains("default/none"))
                #expect(some.errors.contains("default/nobody"))

                let maps = tool.store.objects(Resource(name: "configmaps"))
                for selector in ["", " ", "app==", "app in web", "=web", "app=web,,"] {
                    let refused = try await tool.run("delete", "cm", "-n", "other", "-l", selector)
                    #expect(refused.exitStatus != 0 || refused.output == "", "\(selector)")
                    #expect(try await maps.count() == 2, "\(selector)")
                }

                let file = try tool.file("b.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n")
                #expect(try await tool.run("delete", "-f", file, "-l", "app=web").exitStatus == 128)
                #expect(try await tool.run("delete", "cm", "b", "-l", "app=web").exitStatus == 128)
                #expect(try await tool.run("delete", "cm/../../b").exitStatus != 0)
                #expect(try await maps.count() == 2)

                #expect(try await tool.run("res", "get", "cm", "b", "--watch").exitStatus == 128)
                #expect(try await tool.run("res", "get", "cm", "b", "-A").exitStatus == 128)
                #expect(try await tool.run("res", "get", "cm", "b", "-l", "app=web").exitStatus == 128)
            }
        }

        @Test("du has one row for keys without a prefix, and one for each prefix of other programs")
        func foreignKeys() async throws {
            try await Tool.with { tool in
                for number in 0..<150 { _ = try await tool.store.storage.put("key\(number)", [1, 2, 3], expected: 0) }
                _ = try await tool.store.storage.put("/other/a", [1], expected: 0)
                _ = try await tool.store.storage.put("/registry/lone", [1], expected: 0)

                let text = try await tool.output("du", "--interval", "0s", "--sort", "name")
                let rows = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
                #expect(rows.map(\.first) == ["PREFIX", "(no", "/other/", "TOTAL"])
                #expect(rows[1][2] == "151")
                #expect(rows[2][1] == "1")

                let filtered = try await tool.run("du", "--interval", "0s", "--sort", "name", "-n", "shop")
                #expect(filtered.output.contains("/other/"))
                #expect(filtered.errors.contains("covers the whole store"))
            }
        }

        @Test("du and top show the size and the write rate of each resource")
        func usage() async throws {
            try await Tool.with { tool in
                try await tool.store.fill(120)
                try await Self.maps(tool)
                let service = Unstructured(apiVersion: "v1", kind: "Service", name: "s", namespace: "default")
                try await tool.store.objects(Resource(name: "services")).create(service)

                let exact = try await tool.output("du", "--exact", "--interval", "0s", "--sort", "keys")
                let rows = exact.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
                #expect(rows[1].first == "/registry/example.com/widgets/")
                #expect(rows[1][1] == "120")
                #expect(rows.contains { $0.first == "/registry/configmaps/" && $0[1] == "3" })
                #expect(rows.contains { $0.first == "/registry/services/specs/" && $0[1] == "1" })
                let bytes = Int(rows[1][2]) ?? 0
                #expect(120 * 100..<120 * 600 ~= bytes)

                let writer = Task {
                    while !Task.isCancelled {
                        _ = try? await tool.store.widgets.guaranteedUpdate("w000", namespace: "default") {
                            $0.size += 1
                        }
                    }
                }

                var top = ""
                var rates: [Double] = []
                // The rate is zero if the writer made no write during the interval.
                for _ in 0..<20 where rates.isEmpty || rates.contains(0) {
                    top = try await tool.output("resource", "top", "--keys", "--iterations", "2", "--interval", "300ms")
                    rates = top.split(separator: "\n").filter { $0.contains("widgets") }.compactMap {
                        $0.split(separator: " ").last.flatMap { Double($0) }
                    }
                }
                writer.cancel()

                #expect(rates.count == 2, "\(top)")
                #expect(rates.allSatisfy { $0 > 0 }, "\(top)")
                #expect(
                    top.split(separator: "\n").filter { $0.contains("configmaps") }.allSatisfy { $0.hasSuffix(" 0.0") })
            }
        }
    }
}
