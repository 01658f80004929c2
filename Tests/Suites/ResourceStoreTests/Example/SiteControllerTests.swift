import Foundation
import MartletRepository
import MartletTestSupport
import ResourceStore
import Testing

extension ResourceStoreTests {
    /// Tests the example in the documentation, and that the documentation has the same code.
    @Suite("example") struct Example {
        @Test("the controller makes pages match their sites", arguments: Backing.available)
        func controller(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let controller = SiteController(store: store)
                let sites = controller.sites
                let pages = controller.pages
                func site(_ name: String, _ title: String) -> Site {
                    Site(metadata: ObjectMetadata(name: name, namespace: "web"), spec: .init(title: title))
                }

                try await sites.create(site("old", "Here before"))
                let running = Task { try await controller.run() }

                try await sites.create(site("home", "Welcome"))
                try await sites.guaranteedUpdate("home", namespace: "web") { $0.spec.title = "Hello" }
                try await sites.create(site("gone", "Soon away"))
                try await sites.delete("gone", namespace: "web")

                let deadline = ContinuousClock.now + .seconds(60)
                var state: [String] = []
                // The controller writes the status of a site after its page.
                while state != ["home <h1>Hello</h1>", "old <h1>Here before</h1>", "home", "old"] {
                    guard ContinuousClock.now < deadline else { throw TestFailure("it stays at \(state)") }
                    try await Task.sleep(for: .milliseconds(20))
                    state = try await pages.list().items.map { "\($0.metadata.name) \($0.html)" }
                    state += try await sites.list().items.compactMap(\.status?.page)
                }

                running.cancel()
                // If the task is cancelled during a request, it ends with an error.
                _ = await running.result

                let home = try await sites.get("home", namespace: "web")
                #expect(home.status == Site.Status(page: "home"))
                let page = try await pages.get("home", namespace: "web")
                #expect(page.metadata.ownerReferences.map(\.uid) == [home.metadata.uid])
            }
        }

        @Test(
            "the documentation has the same code",
            arguments: [
                ("ResourceStore", "Controller", "Suites/ResourceStoreTests/Example/SiteController", 40),
                ("ResourceStore", "UseTheLibrary", "Support/Programs/ManualExamples/Snippets", 13),
                ("ResourceStore", "ApplyManifests", "Support/Programs/ManualExamples/Deploy", 13),
                ("EmbeddedStore", "Documentation", "Support/Programs/ManualExamples/Snippets", 2),
            ])
        func documentation(_ library: String, _ article: String, _ file: String, _ linesMin: Int) throws {
            func lines(_ path: String) throws -> [String] {
                try Repository.text(of: path)
                    .split(separator: "\n", omittingEmptySubsequences: false)
                    .map { $0.trimmingCharacters(in: .whitespaces) }
            }

            let source = Set(try lines("Tests/\(file).swift"))
            var isCode = false
            // The declaration of a package is not part of the compared code.
            var isPackage = false
            var count = 0

            for line in try lines("Sources/Libraries/\(library)/Documentation.docc/\(article).md") {
                if line.hasPrefix("```") {
                    isCode.toggle()
                    isPackage = false
                } else if isCode, !line.isEmpty {
                    isPackage = isPackage || line.hasPrefix("// swift-tools-version")
                    if isPackage { continue }
                    count += 1
                    #expect(source.contains(line), "not in the source: \(line)")
                }
            }

            #expect(count >= linesMin)
        }
    }
}
