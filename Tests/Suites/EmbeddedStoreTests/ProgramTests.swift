import Foundation
import MartletRepository
import MartletTestSupport
import ProgramOfRelease2
import ProgramOfRelease3
import ProgramsOfReleases
import ResourceStore
import Testing

@testable import ManualExamples

/// Runs the programs in Tests/Support/Programs. Only those with the same imports share a target.
@Suite(.timeLimit(.minutes(5))) struct ProgramTests {
    @Test("a program of 0.1.0 runs")
    func firstRelease() async throws {
        #expect(try await runInventory() == ["conflict", "client URLs: 1, 0", "bolt: 2", "watched: 2"])
    }

    @Test("a program of 0.2.0 runs")
    func secondRelease() async throws {
        let folder = try TestDirectory("program")
        defer { folder.remove() }
        #expect(try await runSettings(in: folder.path("data")) == "red")
    }

    @Test("a program of 0.3.0 runs")
    func thirdRelease() async throws { #expect(try await runComparison() == [true, true, false]) }

    @Test("a program of 0.4.0 and 0.5.0 runs")
    func fifthRelease() async throws {
        #expect(try await runPages() == ["again changed", "new", "left: 2", "not found: true"])
    }

    @Test("a program of 0.6.0 runs")
    func sixthRelease() async throws {
        #expect(try await runPreconditions() == ["objects: 1", "conflict", "deleted: Opaque"])
    }

    @Test("a program of 0.7.0 runs")
    func seventhRelease() async throws {
        let expected = [
            "configmap/old created", "configmap/web created", "shows blue: true", "configmap/web configured",
            "pruned /registry/configmaps/shop/old", "unreadable",
        ]
        #expect(try await runPipeline() == expected)
    }

    @Test("a program of 0.8.0 runs")
    func eighthRelease() async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "martlet-audit-\(UUID())")
        defer { try? FileManager.default.removeItem(at: directory) }

        let seen = try await runAudit(exportingTo: directory.path)

        let expected = [
            "created by nobody", "modified by nobody", "shows the level: true", "watched: 5", "exported: 1",
        ]
        #expect(seen == expected)
    }

    @Test("a program of 0.9.0 runs")
    func ninthRelease() async throws {
        let directory = try TestDirectory("program")
        defer { directory.remove() }

        let seen = try await runDecoding(exportingTo: directory.root)

        // An export omits only what an API server has stored as protobuf, so it keeps the owned Secret.
        #expect(seen == ["ConfigMap web", "#15 is field 15 at depth 0", "omitted: 0", "secrets: 1"])
    }

    @Test("the manual's Widget example is a whole file that runs")
    func widget() async throws {
        let source = try Repository.text(of: "Tests/Support/Programs/ManualExamples/Widget.swift")
        let manual = try Repository.text(of: "Sources/Libraries/ResourceStore/Documentation.docc/Documentation.md")
        #expect(manual.contains("```swift\n\(source)```"))

        let store = try await ObjectStore.embedded()
        #expect(try await growWidget(in: store).size == 5)
        await store.close()
    }

    @Test("the manual's example applies, compares and prunes the samples")
    func manifests() async throws {
        let samples = Repository.path("manifests/samples")
        let store = try await ObjectStore.embedded()

        let first = try await deploy([samples], to: store)
        #expect(first.count >= 60)
        #expect(first.allSatisfy { $0.action == .created })
        #expect(try await deploy([samples], to: store) == [])

        let pruned = try await deploy([samples + "/30-shop.yaml"], to: store).filter { $0.action == .pruned }
        #expect(pruned.map(\.description) == ["configmap/web-config pruned"])
        await store.close()
    }

    @Test("martletctl, which imports RemoteStore, links no server")
    func noServer() throws {
        func hasServer(_ path: String) throws -> Bool {
            try Data(contentsOf: URL(fileURLWithPath: path)).range(of: Data("MartletServer".utf8)) != nil
        }
        #expect(try hasServer(Binaries.martlet()))
        #expect(try !hasServer(Binaries.martlet() + "ctl"))
    }
}
