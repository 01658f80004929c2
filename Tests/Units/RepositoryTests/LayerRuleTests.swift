import Foundation
import MartletRepository
import Testing

/// Checks the rules of docs/internals/architecture.md for the directories of `Sources`.
@Suite struct LayerRuleTests {
    /// A layer imports only its own targets, those of the layers before it, and the C libraries.
    private static let layers = [
        "Core", "System", "Network", "Server", "Libraries", "Operations", "Testing", "Programs",
    ]

    /// A level of the target `Server` uses only its own types, and those of the levels before it.
    private static let serverLevels = ["Runtime", "Settings", "State", "Services", "Member"]

    private let sources = Repository.path("Sources/")

    private func files(in layer: String) throws -> [SourceFile] {
        try SourceFile.all(in: "Sources/" + layer).filter { !$0.path.contains("Generated/") }
    }

    @Test("a layer imports no later layer")
    func layering() throws {
        #expect(try Set(FileManager.default.contentsOfDirectory(atPath: sources)) == Set(Self.layers))

        for (position, layer) in Self.layers.enumerated() {
            let laterDirectories = try Self.layers[(position + 1)...].flatMap {
                try FileManager.default.contentsOfDirectory(atPath: sources + $0)
            }
            let files = try files(in: layer)
            #expect(files.contains { !$0.imports.isEmpty })

            for file in files {
                let importedDirectories = file.imports.map { $0.replacing("Martlet", with: "") }
                #expect(importedDirectories.filter(laterDirectories.contains) == [], "\(file.path)")
            }
        }
    }

    @Test("a level of the server names no type of a later level")
    func serverOrder() throws {
        let directories = try FileManager.default.contentsOfDirectory(atPath: sources + "Server/Server")
        #expect(Set(directories) == Set(Self.serverLevels))

        var laterTypes: Set<Substring> = []
        for level in Self.serverLevels.reversed() {
            let files = try files(in: "Server/Server/" + level)
            for file in files {
                #expect(laterTypes.intersection(file.code.flatMap(Self.names)) == [], "\(file.path)")
            }

            let types = files.flatMap(\.code).compactMap(Self.declaredType)
            #expect(!types.isEmpty)
            laterTypes.formUnion(types)
        }
    }

    /// The names in a line, without those that follow a dot.
    private static func names(in line: Substring) -> [Substring] {
        line.split { !$0.isLetter && !$0.isNumber && $0 != "." }.map { $0.prefix { $0 != "." } }
    }

    /// The type that a line declares at the top level, unless it is private.
    private static func declaredType(in line: Substring) -> Substring? {
        guard !line.hasPrefix(" "), !line.hasPrefix("private") else { return nil }

        let keywords: [Substring] = ["class", "struct", "enum", "protocol", "actor", "typealias"]
        return names(in: line).drop { !keywords.contains($0) }.dropFirst().first
    }

    @Test("no program imports all of Foundation, whose Unicode tables have over 30 MB")
    func noFoundation() throws {
        let modules = ["Foundation", "FoundationInternationalization", "FoundationNetworking", "FoundationXML"]
        for layer in Self.layers + ["../conformance/Sources"] {
            for file in try files(in: layer) {
                #expect(file.imports.filter(modules.contains) == [], "\(file.path): use FoundationEssentials")
            }
        }
    }

    @Test("the core has no clock, randomness, logger, threads or tasks")
    func purity() throws {
        let modules = ["Foundation", "Dispatch", "NIO", "Logging", "CMartletLMDB", "CMartletOpenSSL", "CMartletCurl"]
        let words: Set<Substring> = [
            "async", "await", "Task", "ContinuousClock", "SuspendingClock", "SystemRandomNumberGenerator",
            "pthread_create",
        ]

        for file in try files(in: "Core") {
            #expect(file.imports.filter { modules.contains(where: $0.hasPrefix) } == [], "\(file.path)")
            let used = file.code.flatMap { $0.split { !$0.isLetter && $0 != "_" } }
            #expect(words.intersection(used) == [], "\(file.path)")
        }
    }
}
