import EmbeddedStore
import Foundation
import MartletServerProcesses
import MartletTestSupport
import ResourceStore

/// Runs `martletctl` on a store in this process, with a directory for manifests.
struct Tool: Sendable {
    let store: ObjectStore
    let folder: TestDirectory
    let endpoint: String

    /// Runs `body` with a new store.
    static func with<T: Sendable>(
        isolation: isolated (any Actor)? = #isolation, _ body: (Tool) async throws -> T
    ) async throws -> T {
        let folder = try TestDirectory("tool")
        defer { folder.remove() }

        var options = EmbeddedOptions()
        options.clientURLs = ["http://127.0.0.1:0"]
        return try await using(ObjectStore.embedded(options)) { store in
            try await body(Tool(store: store, folder: folder, endpoint: store.endpoints.first ?? ""))
        }
    }

    /// Runs a command to its end.
    func run(_ arguments: String..., input: String = "") async throws -> Shell.Result {
        try await run(arguments, input: input)
    }

    /// Runs a command that must succeed, and returns its output.
    func output(_ arguments: String..., input: String = "") async throws -> String {
        let result = try await run(arguments, input: input)
        guard result.exitStatus == 0 else {
            throw TestFailure("martletctl \(arguments.joined(separator: " ")): \(result.exitStatus) \(result.errors)")
        }
        return result.output
    }

    func run(_ arguments: [String], input: String) async throws -> Shell.Result {
        try await Shell.run(
            [try Binaries.martlet() + "ctl"] + arguments,
            environment: ["ETCDCTL_ENDPOINTS": endpoint, "SWIFT_BACKTRACE": "enable=no"], input: input,
            atMost: .seconds(120))
    }

    /// Writes a manifest and returns its path.
    func file(_ name: String, _ text: String) throws -> String {
        let path = folder.path(name)
        try FileManager.default.createDirectory(
            at: URL(fileURLWithPath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        return path
    }

    /// Reads an object from the store.
    func object(
        _ apiVersion: String, _ kind: String, _ name: String, namespace: String? = "default"
    ) async throws -> Unstructured {
        try await store.objects(Resource(apiVersion: apiVersion, kind: kind)).get(name, namespace: namespace)
    }

    static let deployment = """
        apiVersion: apps/v1
        kind: Deployment
        metadata:
          name: web
          labels: {app: web}
        spec:
          replicas: 3
          template:
            spec:
              containers:
              - name: web
                image: web:1
                env:
                - {name: A, value: "1"}
                - {name: B, value: "2"}
        """
}
