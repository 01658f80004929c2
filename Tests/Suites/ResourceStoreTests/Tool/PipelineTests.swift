import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// The output and the exit codes on which scripts and their logs depend.
    @Suite("martletctl in a pipeline") struct Pipeline {
        private static func secret(_ word: String) -> String {
            """
            apiVersion: v1
            kind: Secret
            metadata: {name: db, annotations: {copy: '{"data":{"a":"\(word)-hunter2"}}'}}
            data: {password: \(word == "old" ? "b2xkLXB3" : "bmV3LXB3")}
            stringData: {token: \(word)-hunter2, same: hunter2}
            stringdata: {misspelt: \(word)-hunter2}
            """
        }

        @Test("no command shows the values of a Secret without being asked")
        func secrets() async throws {
            try await Tool.with { tool in
                let old = Self.secret("old")
                let new = Self.secret("new")
                var results = [try await tool.run("diff", "-f", "-", input: old)]
                _ = try await tool.output("apply", "-f", "-", input: old)
                let revision = try await tool.store.currentResourceVersion().description

                let diff = try await tool.run("diff", "-f", "-", input: new)
                #expect(diff.output.contains("-  password: (6 bytes, before)\n+  password: (6 bytes, after)\n"))
                #expect(diff.exitStatus == 1)
                #expect(diff.output.contains("   same: (7 bytes)\n"))

                let described = try await tool.run("describe", "secret", "db")
                #expect(described.output.contains("token: (11 bytes)"))

                for command in [["diff", "-f", "-"], ["describe", "secret", "db"]] {
                    #expect(try await tool.run(command + ["--show-secrets"], input: new).output.contains("old-hunter2"))
                }
                #expect(try await tool.output("resource", "get", "secret", "db", "-o", "yaml").contains("b2xkLXB3"))

                try await tool.store.edit("secrets/default/db") {
                    $0["data"] = nil
                    $0["stringData"]?["token"] = "their-hunter2"
                }
                let conflict = try await tool.run("apply", "-f", "-", input: new)
                #expect(conflict.errors.contains("data: conflict: applied {password (6 bytes)}, removed since"))
                #expect(
                    conflict.errors.contains("stringData.token: conflict: applied (11 bytes), stored is (13 bytes)"))
                #expect(try await tool.run("apply", "-f", "-", "--show-secrets", input: new).errors.contains("their-"))

                let other = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
                results += [
                    diff, described, conflict,
                    try await tool.run("diff", "-f", "-", "--prune", "-l", "!a", input: other),
                    try await tool.run("apply", "-f", "-", input: new.replacing("bmV3LXB3", with: "hunter2!")),
                    try await tool.run("revert", "secret", "db", "--to-revision", revision),
                    try await tool.run("revert", "secret", "db", "--to-revision", revision, "--diff"),
                    try await tool.run("resource", "history", "secret", "db"),
                    try await tool.run("resource", "history", "secret", "db", "-w", "json"),
                    try await tool.run("resource", "history", "secret", "db", "--compare", revision),
                    try await tool.run("delete", "secret", "db"), try await tool.run("deleted"),
                    try await tool.run("undelete", "secret", "db"),
                ]

                for shown in results.map({ $0.output + $0.errors }) {
                    #expect(shown.contains("db") || shown.contains("password"), "\(shown)")
                    #expect(!["hunter2", "b2xkLXB3", "bmV3LXB3"].contains { shown.contains($0) }, "\(shown)")
                }
            }
        }

        @Test("a Secret's value stays hidden at a wrong indentation")
        func misplacedValues() async throws {
            try await Tool.with { tool in
                for lines in [
                    "  password: hunter2", "password: hunter2", "type.password: hunter2", "  labels.password: hunter2",
                    "  generateName:\n    password: hunter2", "  labels:\n    password: hunter2!",
                ] {
                    let secret = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\n" + lines
                    let result = try await tool.run("diff", "-f", "-", input: secret)
                    let shown = result.output + result.errors
                    #expect(shown.contains("password"), "\(shown)")
                    #expect(!shown.contains("hunter2"), "\(shown)")
                }
            }
        }

        @Test("kubectl's flags work, or the error says what to do instead")
        func kubectlFlags() async throws {
            try await Tool.with { tool in
                _ = try tool.file("app/web.yaml", Tool.deployment)
                let app = tool.folder.path("app")
                #expect(try await tool.output("apply", "-Rf", app, "--dry-run=client").hasSuffix("created (dry run)\n"))
                #expect(try await tool.output("apply", "-f", app, "--dry-run=none").hasSuffix("created\n"))
                #expect(try await tool.run("apply", "-f", app, "--recursive=false").exitStatus == 128)
                #expect(try await !tool.run("apply", "-f", "-", input: "a: b").errors.contains("kustomize"))

                _ = try tool.file("app/kustomization.yaml", "resources: [web.yaml]")
                for flag in ["-k", "-f"] {
                    let result = try await tool.run("apply", flag, app)
                    #expect(result.exitStatus != 0)
                    #expect(result.errors.contains("`kubectl kustomize "))
                }

                #expect(try await tool.run("apply", "-k", app).exitStatus == 1)
                #expect(try await tool.run("diff", "-k", app).exitStatus == 2)
            }
        }

        @Test("a missing definition draws a warning only if something changes")
        func quietRepetition() async throws {
            try await withStore(.memory) { store in
                let first = try await store.apply([Sample.ox("a")])
                #expect(first.warnings.joined().contains("has no definition"))
                #expect(try await store.apply([Sample.ox("a")]).warnings == [])
            }
        }

        @Test("a user who may write only definitions can apply them")
        func rights() async throws {
            try await Tool.with { tool in
                func run(_ line: String, input: String = "") async throws -> String {
                    let words = line.split(separator: " ").map(String.init) + ["--command-timeout=60s"]
                    let result = try await tool.run(words, input: input)
                    #expect(result.exitStatus == 0, "\(line): \(result.errors)")
                    return result.errors
                }

                try await tool.store.apply([Sample.ox("a")])
                for line in [
                    "user add root:a", "user grant-role root root", "user add ci:b", "role add ci",
                    "user grant-role ci ci",
                    "role grant-permission ci readwrite /registry/apiextensions.k8s.io/ --prefix", "auth enable",
                ] {
                    _ = try await run(line)
                }

                let definition = YAMLWriter.text(of: Sample.definition(scope: "Cluster").fields)
                #expect(try await run("apply -f - --user ci:b", input: definition) == "")

                _ = try await run("role grant-permission ci read /registry/ --prefix --user root:a")
                #expect(try await run("apply -f - --user ci:b", input: definition).contains("To move it"))
            }
        }

        @Test("the limit on the fields of an object does not apply to a whole List")
        func longList() throws {
            let values = String(repeating: "'',", count: 170_000)
            let items = ["a", "b", "c"].map {
                "- {apiVersion: a.io/v1, kind: A, metadata: {name: \($0)}, a: [\(values)]}\n"
            }
            #expect(try Manifests(text: "kind: List\nitems:\n" + items.joined()).objects.count == 3)

            let error = #expect(throws: ManifestError.self) {
                try Manifests(text: "kind: List\nitems:\n- a: [\(values + values + values)]")
            }
            #expect(error?.description.contains("too many fields") == true)
        }

        @Test("a file with over three million nodes is refused, as JSON and as YAML", arguments: ["", "---\n"])
        func tooManyNodes(start: String) {
            let object = start + #"{"a":["# + String(repeating: "1,", count: 400_000) + "1]}\n"

            let error = #expect(throws: ManifestError.self) { try Manifests(text: String(repeating: object, count: 8)) }

            #expect(error?.description.contains("more than 3 million keys and values") == true)
        }

        @Test("diff exits with 1 only for a difference")
        func exitCodes() async throws {
            try await Tool.with { tool in
                let file = try tool.file("web.yaml", Tool.deployment)
                for arguments in [
                    ["diff", "-f", file, "--endpoints=127.0.0.1:1", "--command-timeout=100ms"], ["diff", "--bogus"],
                    ["--bogus", "diff", "-f", file], ["resource", "diff", "-f"], ["diff", "-f", file + ".missing"],
                    ["diff", "-f", file, "--prune"], ["diff", "-f", file, "-n", "a/b"],
                ] {
                    #expect(try await tool.run(arguments, input: "").exitStatus > 1, "\(arguments)")
                }

                let command = "\"$0\" diff -f \"$1\" --endpoints \(tool.endpoint) >/dev/full"
                #expect(
                    try await Shell.run(["/bin/sh", "-c", command, Binaries.martlet() + "ctl", file]).exitStatus == 2)

                #expect(try await tool.run("get", "diff", "--bogus").exitStatus == 1)
            }
        }

        @Test("apply --prune prints its deletions, and needs a selector")
        func pruning() async throws {
            try await Tool.with { tool in
                var held = Sample.map("held")
                held["metadata"]?["finalizers"] = ["a.io/hold"]
                try await tool.store.apply([Sample.map("a"), held])
                let input = String(decoding: Sample.map("a").fields.bytes, as: UTF8.self)

                for flags in [["--prune"], ["--prune", "-l", " "], ["-l", "set=a"], ["--force"]] {
                    #expect(try await tool.run(["apply", "-f", "-"] + flags, input: input).exitStatus == 128)
                }

                let prune = ["-f", "-", "--prune", "-l", "set=a"]
                #expect(try await tool.run(["diff"] + prune, input: input).exitStatus == 1)
                #expect(try await tool.run(["apply"] + prune, input: input).errors.contains("use --force to delete"))

                let pruned = try await tool.run(["apply", "--force"] + prune, input: input)
                #expect(pruned.output == "configmap/a unchanged\nconfigmap/held pruned\n")
                #expect(pruned.errors == "Note: pruning configmap/held in namespace default\n")
                #expect(try await tool.run(["diff"] + prune, input: input).exitStatus == 0)
            }
        }

        @Test("a directory may be a symlink, and may have an object twice")
        func directories() async throws {
            try await Tool.with { tool in
                for name in ["checkout/a.yaml", "checkout/b.yaml"] { _ = try tool.file(name, Tool.deployment) }
                let current = tool.folder.path("current")
                try FileManager.default.createSymbolicLink(atPath: current, withDestinationPath: "checkout")
                try FileManager.default.createSymbolicLink(atPath: current + "/up", withDestinationPath: "..")

                let applied = try await tool.run("apply", "-f", current)
                #expect(applied.output == "deployment.apps/web created\n")
                #expect(applied.errors == "Warning: \(current)/up: is a symlink to a directory, and is not read\n")

                #expect(try await tool.output("delete", "-f", current) == "deployment.apps/web deleted\n")
            }
        }

        @Test("objects that earlier releases stored in a wrong place are listed and deleted")
        func misplaced() async throws {
            try await Tool.with { tool in
                let definition = Sample.definition(plural: "oxen", scope: "Cluster")
                try await tool.store.apply([definition])

                for (path, version, kind, word) in [
                    ("extensions/deployments", "extensions/v1beta1", "Deployment", "deployments"),
                    ("clusterroles", "v1", "ClusterRole", "clusterroles"), ("ingresses", "v1", "Ingress", "ing"),
                    ("farm.io/oxes", "farm.io/v1", "Ox", "oxen"), ("farm.io/oxen", "farm.io/v1", "Ox", "ox"),
                ] {
                    let bytes = Sample.object(version, kind, "a", in: "default").fields.bytes
                    for deletion in [[word, "a"], [word, "-l", "set=a"], ["-f", "-"]] {
                        try await tool.put(path + "/default/a", bytes)
                        if deletion[1] == "a" {
                            let listed = try await tool.run("resource", "get", word, "-o", "name")
                            #expect(listed.output.hasSuffix("/a\n"))
                            #expect(listed.output.count { $0 == "\n" } == 1)
                            #expect(listed.errors.contains("\(path)/default/a: not where an API server looks"))
                            #expect(try await tool.output("describe", word, "a").contains("\(path)/default/a"))
                        }

                        let done = try await tool.run(
                            ["delete"] + deletion, input: String(decoding: bytes, as: UTF8.self))
                        #expect(done.output.hasSuffix("/a deleted\n"), "\(path) \(deletion): \(done.errors)")
                    }
                }
                #expect(try await tool.store.keys().count == 1)

                try await tool.store.apply([Sample.object("v1", "Gadget", "g"), Sample.object("a.io/v1", "Proxy", "p")])
                for word in ["gadgets", "Proxy", "proxy.a.io"] {
                    let listed = try await tool.run("resource", "get", word, "-o", "name")
                    #expect(listed.output.count { $0 == "\n" } == 1)
                    #expect(listed.errors == "")
                }
            }
        }
    }
}
