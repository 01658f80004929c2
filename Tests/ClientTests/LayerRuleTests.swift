import Foundation
import Testing

/// Checks the rules of docs/internals/architecture.md for the folders of `Sources`.
@Suite struct LayerRuleTests {
    /// A layer imports only its own targets, those of the layers before it, and the C libraries.
    private static let layers = [
        "Core", "System", "Network", "Server", "Libraries", "Operations", "Testing", "Programs",
    ]

    private let sources = DocumentTests.root.path + "/Sources/"

    /// The path and the lines of each Swift file of a layer, without comments and texts.
    private func files(in layer: String) throws -> [(path: String, lines: [Substring])] {
        try FileManager.default.subpathsOfDirectory(atPath: sources + layer)
            .filter { $0.hasSuffix(".swift") && !$0.contains("Generated/") }
            .map { path in
                let text = try String(contentsOfFile: "\(sources)\(layer)/\(path)", encoding: .utf8)
                return (path, text.utf8.split(separator: 10).map { Substring($0.prefix { $0 != 34 && $0 != 47 }) })
            }
    }

    private func imports(_ lines: [Substring]) -> [String] {
        lines.map { $0.split(separator: " ") }.filter { $0.prefix(3).contains("import") }
            .compactMap { $0.last?.split(separator: ".").first.map(String.init) }
    }

    @Test("a layer imports no later layer")
    func layering() throws {
        #expect(try Set(FileManager.default.contentsOfDirectory(atPath: sources)) == Set(Self.layers))
        for (place, layer) in Self.layers.enumerated() {
            let later = try Self.layers[(place + 1)...].flatMap {
                try FileManager.default.contentsOfDirectory(atPath: sources + $0)
            }
            let files = try files(in: layer)
            #expect(files.contains { !imports($0.lines).isEmpty })
            for (path, lines) in files { #expect(imports(lines).filter(later.contains) == [], "\(layer)/\(path)") }
        }
    }

    @Test("no program imports all of Foundation, whose Unicode tables have over 30 MB")
    func noFoundation() throws {
        let modules = ["Foundation", "FoundationInternationalization", "FoundationNetworking", "FoundationXML"]
        for layer in Self.layers + ["../conformance/Sources"] {
            for (path, lines) in try files(in: layer) {
                #expect(imports(lines).filter(modules.contains) == [], "\(layer)/\(path): use FoundationEssentials")
            }
        }
    }

    @Test("the core has no clock, randomness, logger, threads or tasks")
    func purity() throws {
        let modules = ["Foundation", "Dispatch", "NIO", "Logging", "CLMDB", "COpenSSL", "CCurl"]
        let words: Set<Substring> = [
            "async", "await", "Task", "ContinuousClock", "SuspendingClock", "SystemRandomNumberGenerator",
            "pthread_create",
        ]
        for (path, lines) in try files(in: "Core") {
            #expect(imports(lines).filter { modules.contains(where: $0.hasPrefix) } == [], "\(path)")
            let used = lines.flatMap { $0.split { !$0.isLetter && $0 != "_" } }
            #expect(words.intersection(used) == [], "\(path)")
        }
    }
}
