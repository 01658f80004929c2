/// The problems of manifests that cannot be read or applied.
public struct ManifestError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The kinds of failure that programs handle differently.
    public enum Code: Sendable, Hashable {
        /// A file or directory cannot be read.
        case unreadable
        /// The text is not a manifest, or an object's metadata is invalid.
        case invalid
        /// The objects cannot be stored as they are, for example because of a conflict.
        case refused
    }

    /// The kind of failure.
    public let code: Code
    /// One line for each problem, with file, line and field where it has them.
    public let problems: [String]

    /// All problems, one on each line.
    public var description: String { problems.joined(separator: "\n") }

    init(_ code: Code, _ problems: [String]) {
        self.code = code
        self.problems = problems
    }

    static func unreadable(_ problem: String) -> ManifestError { ManifestError(.unreadable, [problem]) }
    static func refused(_ problem: String) -> ManifestError { ManifestError(.refused, [problem]) }
}
