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

    struct Deployment: ResourceObject {
        struct Spec: Codable {
            var replicas: Int?
        }

        static let resource = Resource(apiVersion: "apps/v1", kind: "Deployment")

        var apiVersion: String
        var kind: String
        var metadata: ObjectMetadata
        var spec: Spec
    }

    static func scale(in store: ObjectStore) async throws {
        let deployments = store.objects(of: Deployment.self)
        try await deployments.patch("web", namespace: "shop") { $0.spec.replicas = 5 }
        await store.close()
    }

    static func watchFromList(_ widgets: ObjectCollection<TypedCodec<Widget>>) async throws {
        let list = try await widgets.list()
        for try await event in widgets.watch(from: list.resourceVersion) {
            print(event)
        }
    }

    static func history(in store: ObjectStore) async throws {
        let history = try await store.objects(of: Deployment.self).history("web", namespace: "shop")
        for (index, version) in history.versions.enumerated() {
            print(version.resourceVersion, version.action, history.changes(at: index))
        }
        try await store.export(to: "shop", options: ExportOptions(namespace: "shop"))
    }

    static func pages(_ widgets: ObjectCollection<TypedCodec<Widget>>) async throws {
        var token: String?
        repeat {
            let page = try await widgets.list(limit: 500, continueToken: token)
            token = page.continueToken
        } while token != nil
    }
}
