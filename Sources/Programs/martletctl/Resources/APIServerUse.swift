import ArgumentParser
import Doctor
import RemoteStore
import ToolSupport

/// The flag of the commands that write objects.
struct BypassOptions: ParsableArguments {
    @Flag(help: "Write although an API server uses the store, without its validation, admission and encryption.")
    var bypassApiServer = false

    init() {}

    /// True if the command must leave the objects to an API server.
    func protects(_ store: ObjectStore) async throws(ObjectStoreError) -> Bool {
        if bypassApiServer { return false }
        return try await store.hasAPIServer()
    }

    static func refusal(_ verb: String) -> String {
        "a Kubernetes API server uses this store: use `kubectl \(verb)`. "
            + "--bypass-api-server writes here anyway, without its validation, admission and encryption"
    }
}
