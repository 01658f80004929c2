import MartletRepository
import MartletServerProcesses
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// Applies the objects in `manifests/samples`. `ServerTests` checks the other manifests.
    @Suite("manifests") struct ManifestsInUse {
        @Test("the samples can be applied, in one transaction, and again without a change")
        func samples() async throws {
            try await Tool.with { tool in
                let folder = Repository.path("manifests/samples")
                let created = try await tool.output("apply", "--atomic", "-f", folder).split(separator: "\n")
                #expect(created.count >= 60)
                #expect(created.allSatisfy { $0.hasSuffix(" created") })

                let again = try await tool.output("apply", "-f", folder).split(separator: "\n")
                #expect(again.allSatisfy { $0.hasSuffix(" unchanged") })
                #expect(try await tool.run("diff", "-f", folder).exitStatus == 0)

                let page = try await tool.store.storage.page("/registry/")
                #expect(page.count == Int64(created.count))
                #expect(page.revision == 2)
                #expect(
                    try await tool.output("res", "get", "widgets", "-A", "-l", "color=red", "-o", "name")
                        == "widget.example.com/bolt\nwidget.example.com/spring\n")
                #expect(
                    try await tool.store.storage.get("/registry/security.example.com/trustanchors/corporate").record
                        != nil)

                let config = try await tool.object("v1", "ConfigMap", "orders-config", namespace: "shop")
                #expect(config["data"]?["port"] == "0644")
                #expect(config["data"]?["on"] == "yes")
                let web = try await tool.object("apps/v1", "Deployment", "web", namespace: "shop")
                let volume = web["spec"]?["template"]?["spec"]?["volumes"]?.array?.first
                #expect(volume?["configMap"]?["defaultMode"] == 292)
            }
        }
    }
}
