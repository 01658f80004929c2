import Foundation

/// A directory of its own for one test. It stays until `remove`, so that the files of a failed test can be read.
package struct TestDirectory: Sendable {
    package let root: String

    package init(_ name: String) throws {
        root = NSTemporaryDirectory() + "/martlet-\(name)-\(UUID().uuidString.prefix(8))"
        try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
    }

    package func path(_ name: String) -> String { root + "/" + name }
    package func remove() { try? FileManager.default.removeItem(atPath: root) }
}
