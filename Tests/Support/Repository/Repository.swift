import Foundation

/// The source tree that the tests were built from.
package enum Repository {
    /// The absolute path of the directory with `Package.swift`.
    package static let root: String = URL(fileURLWithPath: #filePath + "/../../../..").standardized.path

    /// Returns the absolute path of a file that is given relative to the root.
    package static func path(_ relativePath: String) -> String {
        root + "/" + relativePath
    }

    package static func text(of relativePath: String) throws -> String {
        try String(contentsOfFile: path(relativePath), encoding: .utf8)
    }
}
