import ArgumentParser
import Foundation
import Testing

@testable import martletctl

/// Checks the documents of the repository: links have targets, and commands are valid.
@Suite struct DocumentTests {
    static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent()

    /// Path and text of each document.
    private static func documents() throws -> [(path: String, text: String)] {
        var paths = ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "manifests/README.md", "conformance/README.md"]
        paths += try FileManager.default.subpathsOfDirectory(atPath: root.path + "/docs").sorted().map { "docs/" + $0 }
            .filter { $0.hasSuffix(".md") }
        return try paths.map { ($0, try String(contentsOf: root.appending(path: $0), encoding: .utf8)) }
    }

    /// The text without the blocks that are marked as `text`, which show output.
    private static func withoutOutput(_ text: String) -> String {
        text.components(separatedBy: "```").filter { !$0.hasPrefix("text\n") }.joined(separator: "```")
    }

    /// The anchors that GitHub gives to the headings of a document.
    private static func anchors(_ text: String) -> Set<String> {
        let headings = text.split(separator: "\n").filter { $0.hasPrefix("#") }
        return Set(
            headings.map { heading in
                let title = heading.drop { $0 == "#" }.dropFirst().lowercased()
                return String(
                    title.filter { $0.isLetter || $0.isNumber || "-_ ".contains($0) }.map { $0 == " " ? "-" : $0 })
            })
    }

    @Test func linksLeadSomewhere() throws {
        let documents = try Self.documents()
        var count = 0
        for (path, text) in documents {
            for match in text.matches(of: /\]\(([^)\s]+)\)/) where !match.1.contains("://") {
                count += 1
                let parts = match.1.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false).map(
                    String.init)
                let folder = Self.root.appending(path: path).deletingLastPathComponent()
                let target = parts[0].isEmpty ? Self.root.appending(path: path) : folder.appending(path: parts[0])
                #expect(FileManager.default.fileExists(atPath: target.path), "\(path): \(match.1)")
                guard parts.count == 2, let linked = try? String(contentsOf: target, encoding: .utf8) else { continue }
                #expect(Self.anchors(linked).contains(parts[1]), "\(path): \(match.1)")
            }
        }
        #expect(count > 30)
    }

    @Test func theIndexHasEveryPage() throws {
        let documents = try Self.documents()
        let index = try #require(documents.first { $0.path == "docs/README.md" }).text
        let listed = Set(index.matches(of: /\]\(([^)#\s]+)/).map { "docs/" + $0.1 })
        let pages = documents.map(\.path).filter { $0.hasPrefix("docs/") && $0 != "docs/README.md" }
        #expect(pages.count > 30)
        #expect(pages.filter { !listed.contains($0) } == [], "add these pages to docs/README.md")
    }

    /// Every `martletctl` command in the documents must parse. A command may begin with variable assignments and span
    /// several lines. Shell variables are not expanded; `$new` and `$old` stand for options and are dropped.
    @Test func commandsAreKnown() throws {
        var count = 0
        for (path, text) in try Self.documents() {
            for line in Self.withoutOutput(text).replacing(/\\\n/, with: " ").split(separator: "\n") {
                guard let match = line.firstMatch(of: /^\s*([A-Z_]+=\S+ )*(\S*\/)?martletctl (.*)/) else { continue }
                let command = match.3.prefix { !"#|>&".contains($0) }
                let words = command.split(separator: " ").map(String.init).filter { !["$new", "$old"].contains($0) }
                count += 1
                #expect(throws: Never.self, "\(path): \(line)") {
                    let words = words.map { $0.trimmingCharacters(in: ["\""]) }
                    _ = try Martletctl.parseAsRoot(ArgumentForm(words, environment: { _ in nil }).arguments)
                }
            }
        }
        #expect(count > 20)
    }

    /// Every file and function that a document names in backticks exists.
    @Test func namedCodeExists() throws {
        let paths = try ["/Sources/", "/Tests/"].map { Self.root.path + $0 }.flatMap { folder in
            try FileManager.default.subpathsOfDirectory(atPath: folder).filter { $0.hasSuffix(".swift") }
                .map { folder + $0 }
        }
        let names = Set(paths.map { URL(fileURLWithPath: $0).lastPathComponent })
        let code = try paths.map { try String(contentsOfFile: $0, encoding: .utf8) }.joined()
        var count = 0
        for (path, text) in try Self.documents() where path.hasPrefix("docs/") {
            for match in text.matches(of: /`([A-Za-z0-9+\/]+\.swift)`/) {
                let file = String(match.1)
                let candidates = ["/" + file, "/Sources/" + file].map { Self.root.path + $0 }
                let exists = candidates.contains { FileManager.default.fileExists(atPath: $0) }
                #expect(exists || names.contains(file), "\(path): \(file)")
            }
            for match in text.matches(of: /`([A-Z][A-Za-z]+)\.([a-z][A-Za-z]+)`/)
            where match.1 != "Status" && match.2 != "swift" {
                count += 1
                let isDeclared = ["func", "var", "let", "case"].contains { code.contains("\($0) \(match.2)") }
                #expect(isDeclared && code.contains(match.1), "\(path): \(match.0)")
            }
        }
        #expect(count > 20)
    }
}
