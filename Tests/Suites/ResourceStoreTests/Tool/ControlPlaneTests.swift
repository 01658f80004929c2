import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// `martletctl` on a store that an API server uses.
    @Suite("martletctl under an API server") struct ControlPlane {
        private static let settings = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {a: b}\n"
        private static let encrypted = Array("k8s:enc:aescbc:v1:key1:".utf8) + [0xff, 0x1b, 0x3a, 0]

        @Test("commands that write need a flag", arguments: ["masterleases/10.0.0.1", "ranges/servicenodeports"])
        func refusal(_ sign: String) async throws {
            try await Tool.with { tool in
                try await tool.put(sign, "k8s\0")
                let file = try tool.file("settings.yaml", Self.settings)

                for flag in ["--atomic", "--force-conflicts"] {
                    let refused = try await tool.run("apply", "-f", file, flag)
                    #expect(refused.exitStatus == 1)
                    #expect(refused.errors.contains("kubectl apply"))
                }

                #expect(try await tool.output("apply", "-f", file, "--dry-run").contains("created (dry run)"))
                #expect(try await tool.store.currentResourceVersion() == 2)

                #expect(try await tool.output("apply", "-f", file, "--storage-prefix", "/other").contains("created"))
                #expect(try await tool.output("apply", "-f", file, "--bypass-api-server").contains("created"))

                let refused = try await tool.run("delete", "-f", file, "--force")
                #expect(refused.exitStatus == 1)
                #expect(refused.errors.contains("kubectl delete"))
                #expect(try await tool.output("delete", "-f", file, "--bypass-api-server").contains("deleted"))
            }
        }

        @Test("doctor finds the objects that an API server cannot decode, and delete needs no flag for them")
        func undecodable() async throws {
            try await Tool.with { tool in
                func finding() async throws -> String? {
                    let verdict = try JSONValue(parsing: await tool.run("doctor", "-w", "json").output.utf8)
                    return verdict["findings"]?.array?.first { $0["rule"] == "undecodable-object" }?["problem"]?.string
                }

                try await tool.put("configmaps/default/port", #"{"kind":"ConfigMap","data":{"port":8080}}"#)
                #expect(try await finding() == nil, "no API server uses the store")

                try await tool.put("masterleases/10.0.0.1", "k8s\0")
                try await tool.put("configmaps/default/text", "hello")
                try await tool.put("configmaps/default/cut", "k8s\0\n\u{7f}a")
                try await tool.put("configmaps/default/good", #"{"kind":"ConfigMap","data":{"port":"8080"}}"#)
                try await tool.put("configmaps/default/locked", Self.encrypted)
                try await tool.put("pods/default/web", Layout.protobuf(kind: "Pod", name: "web", namespace: "default"))
                try await tool.put("example.com/widgets/default/w", #"{"kind":"Widget","data":{"port":8080}}"#)
                try await tool.put("hello/a", "world")

                let problem = try #require(try await finding())
                #expect(problem.contains("3 objects"))
                #expect(problem.contains("default/port has the wrong type in data.port"))

                let deleted = try await tool.run("delete", "cm", "port", "text", "cut", "good", "locked")
                #expect(deleted.output == "configmap/port deleted\nconfigmap/text deleted\nconfigmap/cut deleted\n")
                #expect(deleted.exitStatus == 1)
                #expect(deleted.errors.contains("locked: a Kubernetes API server"))
                #expect(try await finding() == nil)
                #expect(try await tool.output("delete", "pod", "web", "--allow-protobuf") == "pod/web deleted\n")
            }
        }

        @Test("an encrypted object is shown as such, and no selector chooses it")
        func encryption() async throws {
            try await Tool.with { tool in
                try await tool.put("secrets/default/token", Self.encrypted)

                let described = try await tool.output("describe", "secret", "token").split(separator: "\n")
                    .map { $0.split(separator: " ").joined(separator: " ") }
                for line in [
                    "Name: token", "Namespace: default", "Kind: Secret", "Labels: <encrypted>",
                    "Encoding: encrypted (provider aescbc, key key1)",
                ] {
                    #expect(described.contains(line), "\(described)")
                }

                #expect(try await tool.output("res", "get", "secrets").contains("token   Secret   <encrypted:aescbc>"))
                #expect(try await tool.output("res", "get", "secrets", "-o", "wide").contains("encrypted:aescbc:key1"))
                #expect(try await tool.run("res", "get", "secrets", "-o", "yaml").errors.contains("is encrypted"))

                for selector in ["app=web", "!app", "app!=web"] {
                    let listed = try await tool.run("res", "get", "secrets", "-l", selector)
                    #expect(listed.output == "")
                    #expect(listed.errors.contains("cannot read the labels of 1 object"))
                    let deleted = try await tool.run("delete", "secrets", "-l", selector)
                    #expect(deleted.exitStatus == 1)
                    #expect(deleted.errors.contains("default/token is encrypted"))
                }
                #expect(try await tool.store.objects(Resource(name: "secrets")).count() == 1)
            }
        }

        @Test("du names the member whose watchers it counts")
        func watchers() async throws {
            try await withServer { server in
                let endpoint = server.endpoint
                let usage = try await Shell.run([
                    try Binaries.martlet() + "ctl", "du", "--interval=0s", "--endpoints", endpoint,
                ])

                #expect(usage.output.contains("WATCHERS"))
                #expect(usage.errors == "WATCHERS counts only the watchers of the member at \(endpoint).\n")
            }
        }

        @Test("stored text never reaches the terminal as control characters")
        func escapes() async throws {
            try await Tool.with { tool in
                let text = "\u{1b}[2J\u{7}\u{9b}\u{202e}\rx"
                var map = Unstructured(apiVersion: "v1", kind: "Kind" + text, name: "a\n" + text, namespace: "default")
                map.labels = [text: text]
                map.annotations = ["note": text]
                map.uid = text
                map.creationTimestamp = "2020-01-01T9223372036854775807:00:00Z"
                map["data"] = .object([text: .string(text), "turned": "a\u{202e}b\nc\n"])
                map["metadata"]?["finalizers"] = [.string(text)]

                try await tool.put("configmaps/default/" + map.name, map.fields.bytes)
                try await tool.put("configmaps/default/b", map.fields.bytes)
                let file = try tool.file("b.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n")

                var results = [
                    try await tool.run("describe", "cm", "b"), try await tool.run("delete", "cm", "b"),
                    try await tool.run("diff", "-f", file),
                ]
                for format in ["table", "wide", "name", "yaml", "json"] {
                    results.append(try await tool.run("res", "get", "cm", "-o", format))
                }

                for shown in results.map({ $0.output + $0.errors }) {
                    #expect(shown.contains(#"\u001b[2J"#), "\(shown)")
                    #expect(shown.utf8.allSatisfy { $0 == 0x0a || $0 >= 0x20 && $0 < 0x7f }, "\(shown)")
                }

                #expect(results[3].output.split(separator: "\n").count == 3, "a name cannot add a row")
                for export in results.suffix(2) {
                    let items = try YAMLDocument.single(export.output).value["items"]?.array
                    #expect(items?.first?["data"] == map["data"])
                }

                let raw = try await tool.output("get", "/registry/configmaps/default/a", "--prefix", "--keys-only")
                #expect(raw.utf8.contains(0x1b))
            }
        }
    }
}

extension Tool {
    /// Stores bytes at a new key below the prefix.
    func put(_ path: String, _ bytes: [UInt8]) async throws {
        _ = try await store.storage.put("/registry/" + path, bytes, expected: 0)
    }

    func put(_ path: String, _ text: String) async throws { try await put(path, Array(text.utf8)) }
}
