import Foundation
import MartletRepository
import Testing

/// Compares `Package.swift`, as SwiftPM evaluates it, with the sources.
@Suite struct PackageManifestTests {
    private static let modulesOfToolchain: Set = [
        "Dispatch", "Foundation", "FoundationEssentials", "FoundationXML", "Glibc", "Synchronization", "Testing",
    ]
    private static let manifest = Result { try Manifest.evaluate() }

    @Test("each target declares exactly the modules that it imports")
    func dependencies() throws {
        let targets = try Self.manifest.get().targets
        #expect(targets.count > 50)

        for target in targets {
            let imported = try target.imports().subtracting(Self.modulesOfToolchain)
            #expect(imported.subtracting(target.declaredModules) == [], "\(target.name) must declare these")
            #expect(target.declaredModules.subtracting(imported) == [], "\(target.name) does not import these")
        }
    }

    @Test("a target that is no product has the project's prefix, so that it collides with none of a user's")
    func prefixes() throws {
        let manifest = try Self.manifest.get()
        let products = Set(manifest.products.map(\.name))

        // SwiftPM leaves the tests of a dependency out of the build.
        for target in manifest.targets where !target.path.hasPrefix("Tests/") {
            let hasPrefix = ["Martlet", "CMartlet", "martlet"].contains(where: target.name.hasPrefix)
            #expect(hasPrefix || products.contains(target.name), "\(target.name)")
        }
    }

    @Test("each directory in a group of tests is a test target, because the Makefile runs them by directory")
    func groups() throws {
        let targets = try Self.manifest.get().targets
        let declared = Set(targets.filter { $0.type == "test" }.map(\.path))

        let groups = ["Computing", "Units", "FirstSteps", "Network", "Suites", "Servers"].map { "Tests/\($0)/" }
        let directories = try groups.flatMap { group in
            try FileManager.default.contentsOfDirectory(atPath: Repository.path(group)).map { group + $0 }
        }

        #expect(Set(directories).subtracting(declared) == [], "Package.swift must declare these")
        #expect(declared.subtracting(directories) == ["Tests/Support/SerialRun"], "no tier runs these")
    }

    @Test("plain `swift test` finds no entry point of ours, with which it would run no test and succeed")
    func entryPoint() throws {
        let entryPoints = try SourceFile.all(in: "Tests").map(\.path).filter { $0.hasSuffix("/XCTMain.swift") }
        #expect(entryPoints == ["Tests/Support/EntryPoint/XCTMain.swift"])
        #expect(try !Self.manifest.get().targets.contains { $0.path.hasPrefix("Tests/Support/EntryPoint/") })
    }
}

/// The parts of the output of `swift package dump-package` that the tests need.
private struct Manifest: Decodable {
    struct Product: Decodable {
        let name: String
    }

    struct Target: Decodable {
        let name: String
        let type: String
        let path: String
        /// Each dependency maps its kind to a list that begins with its name.
        let dependencies: [[String: [String?]]]

        var declaredModules: Set<String> {
            let names = dependencies.flatMap(\.values).compactMap { $0[0] }
            return Set(names.map { $0.replacing("-", with: "_") })
        }

        func imports() throws -> Set<String> {
            Set(try SourceFile.all(in: path).flatMap(\.imports))
        }
    }

    let products: [Product]
    let targets: [Target]

    static func evaluate() throws -> Manifest {
        // A running `swift test` holds the lock of the usual build directory.
        let scratch = FileManager.default.temporaryDirectory.appending(path: "manifest-\(UUID())")
        defer { try? FileManager.default.removeItem(at: scratch) }

        let output = Pipe()
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [
            "MARTLET_FUZZ=1", "MARTLET_TESTS=", "MARTLET_PROGRAMS=",
            "swift", "package", "--package-path", Repository.root, "--scratch-path", scratch.path,
            "dump-package",
        ]
        process.standardOutput = output
        try process.run()

        let json = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return try JSONDecoder().decode(Manifest.self, from: json)
    }
}
