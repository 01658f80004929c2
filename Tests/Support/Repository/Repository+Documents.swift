import Foundation

extension Repository {
    /// Returns the pages of the manual and the other documents, with their paths from the root.
    package static func documents() throws -> [(path: String, text: String)] {
        let others = ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "manifests/README.md", "conformance/README.md"]
        let pages = try FileManager.default.subpathsOfDirectory(atPath: path("docs")).filter { $0.hasSuffix(".md") }

        let paths = others + pages.sorted().map { "docs/" + $0 }
        return try paths.map { ($0, try text(of: $0)) }
    }
}
