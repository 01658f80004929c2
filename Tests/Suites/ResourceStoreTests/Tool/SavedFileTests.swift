import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// Manifests as people and their tools save them. The expected objects are those of kubectl 1.34.
    @Suite("manifests as people save them") struct SavedFiles {
        private static let map = "apiVersion: v1\nkind: ConfigMap\n"
        private static let thing = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: t}\nspec: "
        private static let composed = "caf\u{e9}"
        private static let decomposed = "cafe\u{301}"

        private static func json(_ name: String, _ rest: String = "") -> String {
            #"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"\#(name)"}\#(rest)}"#
        }

        @Test(
            "values are stored as kubectl sends them",
            arguments: [
                (#"{a: y, b: !!binary aGVsbG8=, c: !!int "5"}"#, #"{"a":true,"b":"hello","c":5}"#),
                ("{on: 1.0, n: 1e3, 0x10: 0.5}", #"{"16":0.5,"false":1000,"true":1}"#),
                ("{a: 2, <<: {a: 1, b: 1}, b: 2}", #"{"a":1,"b":2}"#), ("|\n  last line", #""last line\n""#),
                ("{caf\u{e9}: 1, cafe\u{301}: 2}", "{\"cafe\u{301}\":2,\"caf\u{e9}\":1}"),
            ])
        func values(_ spec: String, _ expected: String) async throws {
            try await Tool.with { tool in
                _ = try await tool.output("apply", "-f", "-", input: Self.thing + spec)
                #expect(try await tool.object("example.com/v1", "Thing", "t")["spec"]?.bytes == Array(expected.utf8))
                #expect(try await tool.output("apply", "-f", "-", input: Self.thing + spec).contains("unchanged"))
            }
        }

        @Test("empty fields, typed lists, streams of JSON and UTF-16 are read")
        func forms() async throws {
            try await Tool.with { tool in
                let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\n"
                let texts = [
                    Self.map + "metadata: {name: a, namespace: \"\", resourceVersion: \"\"}",
                    Self.map + "metadata:\n  name: b\n  namespace:\n  creationTimestamp: null",
                    "apiVersion: v1\nkind: ConfigMapList\nitems:\n- {metadata: {name: c}, data: {k: v}}",
                    Self.json("d", #","data":{"k":"} \" \ud83d\ude00"}"#) + "\n" + Self.json("e") + Self.json("f"),
                    "\u{feff}" + Self.json("g") + "\n---\n" + Self.map + "metadata: {name: h}",
                    role + "metadata: {name: \"\u{301}a b\", namespace: shop}",
                ]

                for (index, text) in texts.enumerated() { _ = try tool.file("set/\(index).yaml", text) }
                let units = ("\u{feff}" + Self.map + "metadata: {name: i}\r\n").utf16
                try Data(units.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] })
                    .write(to: URL(fileURLWithPath: tool.folder.path("set/wide.yaml")))

                _ = try await tool.output("apply", "-f", tool.folder.path("set"))

                let maps = try await tool.store.objects(Resource(name: "configmaps")).list(namespace: "default").items
                #expect(maps.map(\.name).joined() == "abcdefghi")
                #expect(maps.allSatisfy { $0.kind == "ConfigMap" })
                #expect(maps.first { $0.name == "d" }?["data"] == ["k": "} \" \u{1f600}"])

                let stored = try await tool.object(
                    "rbac.authorization.k8s.io/v1", "ClusterRole", "\u{301}a b", namespace: nil)
                #expect(stored.namespace == nil)
            }
        }

        @Test(
            "a field of the wrong type is refused with its line",
            arguments: [
                (map + "metadata: {name: a}\ndata:\n  app.port: 8080", ":5: data.app.port: must be a string"),
                (json("a") + "\n\n" + json("b", ",\n\"data\":{\"on\":true}"), ":4: data.on: must be a string"),
                (json("a") + "\n---\n" + map + "metadata: {name: b}\ndata: [a]", ":6: data: must be a mapping"),
                (
                    "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\ndata: {a: x y}",
                    ":4: data.a: must be a string in"
                ),
                (Tool.deployment.replacing("\"2\"", with: "2"), ":15: spec.template.spec.containers[0].env[1].value"),
                (Tool.deployment.replacing("3", with: "\"3\""), ":7: spec.replicas: must be a whole number"),
            ] as [(String, String)])
        func types(_ text: String, _ problem: String) async throws {
            try await Tool.with { tool in
                let refused = try await tool.run("apply", "-f", "-", "--bypass-api-server", input: text)
                #expect(refused.exitStatus == 1, "\(refused.errors)")
                #expect(refused.errors.contains(problem), "\(refused.errors)")
                #expect(try await tool.store.currentResourceVersion() == 1)
            }
        }

        @Test("of a repeated key the later value counts, with a warning")
        func repeatedKey() async throws {
            try await Tool.with { tool in
                let text = Self.map + "metadata: {name: a}\nmetadata: {name: b}\n"
                let result = try await tool.run("apply", "-f", "-", input: text)
                #expect(result.output == "configmap/b created\n")
                #expect(result.errors.contains(":4: metadata: is given twice"))
            }
        }

        @Test("another spelling of an accent is a change, in a value and in a key", arguments: ["{a: #}", "{#: a}"])
        func accents(_ spec: String) async throws {
            try await Tool.with { tool in
                func text(_ word: String) -> String { Self.thing + spec.replacing("#", with: word) }
                _ = try await tool.output("apply", "-f", "-", input: text(Self.decomposed))

                let diff = try await tool.run("diff", "-f", "-", input: text(Self.composed))
                #expect(diff.exitStatus == 1)
                #expect(diff.output.split(separator: "\n").count { $0.contains("caf") } == 2)

                #expect(try await tool.output("apply", "-f", "-", input: text(Self.composed)).contains("configured"))
                let stored = try await tool.object("example.com/v1", "Thing", "t")
                #expect(stored.generation == 2)
                #expect(stored.fields.bytes.contains(0xa9))
                #expect(!stored.fields.bytes.contains(0xcc))
            }
        }

        @Test("the library compares names and values by their bytes")
        func equality() throws {
            let one = Self.composed
            let other = Self.decomposed
            #expect(Set<JSONValue>([.string(one), .string(other), .object([one: 1]), .object([other: 1])]).count == 4)
            #expect(ObjectIdentity(namespace: nil, name: one) != ObjectIdentity(namespace: nil, name: other))
            #expect(ObjectMetadata(name: "a", labels: ["a": one]) != ObjectMetadata(name: "a", labels: ["a": other]))
            #expect(ObjectMetadata(name: "a", labels: [one: "a"]) == ObjectMetadata(name: "a", labels: [one: "a"]))

            // The Kelvin sign is equivalent to K.
            #expect(try !LabelSelector("K").matches(["\u{212a}": ""]))
            #expect(try !LabelSelector("a=K").matches(["a": "\u{212a}"]))

            let text = Array("{\"K\":1,\"\(other)\":2,\"\(one)\":3,\"\u{212a}\":4,\"\(MemberKey.mark)QQ\":5}".utf8)
            let value = try JSONValue(parsing: text)
            #expect(value.bytes == text)
            #expect(value["K"] == 1)
            #expect(try YAMLDocument.single(YAMLWriter.text(of: value)).value.bytes == text)

            #expect(throws: ObjectStoreError.self) {
                try KeyLayout(prefix: "/").key(Resource(name: "nodes"), namespace: nil, name: "a/\u{301}b")
            }
        }

        @Test("an export applies to an empty store", arguments: ["yaml", "json"])
        func export(_ format: String) async throws {
            let longKey = String(repeating: "k", count: 1100)
            let spec: JSONValue = .object([longKey: ["a": [1]], "b": "a: \u{301}", "y": "n", Self.decomposed: "0_x1"])

            let exported = try await Tool.with { tool in
                var thing = Unstructured(apiVersion: "example.com/v1", kind: "Thing", name: "t", namespace: "default")
                thing["spec"] = spec
                try await tool.store.objects(Resource(group: "example.com", name: "things")).create(thing)
                return try await tool.output("res", "get", "things.example.com", "-o", format)
            }

            try await Tool.with { (tool) async throws in
                #expect(try await tool.output("apply", "-f", "-", input: exported) == "thing.example.com/t created\n")
                #expect(try await tool.object("example.com/v1", "Thing", "t")["spec"] == spec)
            }
        }

        @Test("aliases that repeat a long text, a file without an end, and a line of too many words are refused")
        func limits() async throws {
            try await Tool.with { (tool) async throws in
                var text = Self.map + "metadata: {name: a}\na0: &a0 " + String(repeating: "x", count: 100_000)
                for level in 1...5 {
                    text += "\na\(level): &a\(level) [" + String(repeating: "*a\(level - 1),", count: 10) + "]"
                }
                #expect(try await tool.run("apply", "-f", "-", input: text).errors.contains("aliases repeat more than"))

                #expect(try await tool.run("apply", "-f", "/dev/zero").errors.contains("is longer than 256 MiB"))

                let words = "\nput k" + String(repeating: " v", count: 300) + "\n\n\n"
                #expect(try await tool.run("txn", input: words).errors.contains("more than 256 words"))
            }
        }

        @Test("the diff of a long object has only the changed lines, at their places")
        func longDiff() async throws {
            try await Tool.with { tool in
                func text(_ items: [Int]) -> String { Self.thing + "\(items)" }
                let before = Array(0..<2000)
                _ = try await tool.output("apply", "-f", "-", input: text(before))

                let after = before.filter { $0 != 10 }.map { $0 == 1500 ? 9999 : $0 } + [10]
                let lines = try await tool.run("diff", "-f", "-", input: text(after)).output.split(separator: "\n")

                let changed = lines.filter { $0.hasPrefix("-- ") || $0.hasPrefix("+- ") }
                #expect(changed == ["-- 10", "-- 1500", "+- 9999", "+- 10"])
                #expect(lines.contains("@@ -1507,7 +1506,7 @@"), "\(lines)")
            }
        }
    }
}
