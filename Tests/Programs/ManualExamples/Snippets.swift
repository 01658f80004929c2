import ResourceStore

/// The short examples of the documentation. They compile here, and a test compares the texts.
enum Snippets {
    static func watch(_ widgets: ObjectCollection<TypedCodec<Widget>>) async throws {
        for try await event in widgets.watch() {
            print(event)
        }
    }

    static func remote() throws -> ObjectStore {
        // swift-format-ignore
        var options = RemoteOptions(
            endpoints: ["https://a.example.com:2379", "https://b.example.com:2379"],
            tls: .init(trustedCAFile: "/etc/pki/ca.crt", certificateFile: "/etc/pki/me.crt", keyFile: "/etc/pki/me.key"))
        options.prefix = "/registry"
        let store = try ObjectStore.remote(options)
        return store
    }

    static func embedded() async throws -> ObjectStore {
        // swift-format-ignore
        let store = try await ObjectStore.embedded(EmbeddedOptions(storage: .directory("/var/lib/my-control-plane")))
        return store
    }

    static func pages(_ widgets: ObjectCollection<TypedCodec<Widget>>) async throws {
        var token: String?
        repeat {
            let page = try await widgets.list(limit: 500, continueToken: token)
            token = page.continueToken
        } while token != nil
    }
}
