import Foundation
import MartletRepository
import Testing

/// Checks the documents of the repository: links have targets, and the code that they name exists.
@Suite struct DocumentTests {
    private static let root = URL(fileURLWithPath: Repository.root)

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
        let documents = try Repository.documents()
        var count = 0

        for (path, text) in documents {
            for match in text.matches(of: /\]\(([^)\s]+)\)/) where !match.1.contains("://") {
                count += 1
                let parts = match.1.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false).map(
                    String.init)

                let directory = Self.root.appending(path: path).deletingLastPathComponent()
                let target = parts[0].isEmpty ? Self.root.appending(path: path) : directory.appending(path: parts[0])
                #expect(FileManager.default.fileExists(atPath: target.path), "\(path): \(match.1)")

                guard parts.count == 2, let linked = try? String(contentsOf: target, encoding: .utf8) else { continue }
                #expect(Self.anchors(linked).contains(parts[1]), "\(path): \(match.1)")
            }
        }

        #expect(count > 30)
    }

    @Test func theIndexHasEveryPage() throws {
        let documents = try Repository.documents()
        let index = try #require(documents.first { $0.path == "docs/README.md" }).text
        let listed = Set(index.matches(of: /\]\(([^)#\s]+)/).map { "docs/" + $0.1 })
        let pages = documents.map(\.path).filter { $0.hasPrefix("docs/") && $0 != "docs/README.md" }

        #expect(pages.count > 30)
        #expect(pages.filter { !listed.contains($0) } == [], "add these pages to docs/README.md")
    }

    /// Every file and function that a document names in backticks exists.
    @Test func namedCodeExists() throws {
        let paths = try ["Sources/", "Tests/"].map(Repository.path).flatMap { directory in
            try FileManager.default.subpathsOfDirectory(atPath: directory).filter { $0.hasSuffix(".swift") }
                .map { directory + $0 }
        }
        let names = Set(paths.map { URL(fileURLWithPath: $0).lastPathComponent })
        let code = try paths.map { try String(contentsOfFile: $0, encoding: .utf8) }.joined()

        var count = 0
        for (path, text) in try Repository.documents() where path.hasPrefix("docs/") {
            for match in text.matches(of: /`([A-Za-z0-9+\/]+\.swift)`/) {
                let file = String(match.1)
                let candidates = [file, "Sources/" + file].map(Repository.path)
                let exists = candidates.contains { FileManager.default.fileExists(atPath: $0) }
                #expect(exists || names.contains(file), "\(path): \(file)")
            }

            for match in text.matches(of: /`([A-Z][A-Za-z]+)\.([a-z][A-Za-z]+)`/)
            where match.1 != "Status" && match.2 != "swift" {
                count += 1
                let isDeclared = ["func", "var", "let", "case"].contains { code.contains("\($0) \(match.2)") }
                let isTypeNamed = code.contains(match.1)
                #expect(isDeclared, "\(path): \(match.0)")
                #expect(isTypeNamed, "\(path): \(match.0)")
            }
        }

        #expect(count > 20)
    }
}
