import ArgumentParser
import RemoteStore

/// The flag of the commands that write objects.
struct BypassOptions: ParsableArguments {
    @Flag(help: "Write although an API server uses the store, without its validation, admission and encryption.")
    var bypassApiServer = false

    init() {}

    /// Returns true if an API server uses the store and the user has not asked to bypass it.
    func protects(_ store: ObjectStore) async throws(ObjectStoreError) -> Bool {
        if bypassApiServer { return false }
        return try await store.hasAPIServer()
    }
}
