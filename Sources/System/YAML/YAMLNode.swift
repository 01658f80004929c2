// YAML: reads configuration files, manifests and conformance cases into trees of nodes.
//
// Purpose: libyaml parses the syntax (`YAMLParser`). This module adds the meaning that Go's readers give to scalars
// (`YAMLScalar`) and to mappings (`members()`), so that a file means the same here as in etcd and kubectl.
//
// Owner: none. Nodes are immutable values, and each call has its own parser.
//
// Invariants:
// - A tree has no cycle, because an alias can refer only to a node that is complete.
// - The limits of depth and size count aliases as expanded, so a small text cannot produce a huge tree.
// - Every node and every error has a position in the text.

/// A value of a YAML text, with its position. The system's libyaml parses the text.
///
/// Scalars keep their text, because conformance cases type them by their own rules. `scalar` and `members()` read nodes
/// as etcd and kubectl do. An alias shares the memory of its anchor.
package struct YAMLNode: Sendable {
    /// A position in the text. Lines and columns begin at 1.
    package struct Position: Sendable, Hashable {
        package let line: Int
        package let column: Int

        package static let start = Position(line: 1, column: 1)

        package init(line: Int, column: Int) {
            self.line = line
            self.column = column
        }
    }

    /// The reason why a text cannot be read.
    package struct SyntaxError: Error, CustomStringConvertible {
        package let position: Position
        package let message: String

        package var description: String { "yaml: line \(position.line): \(message)" }
    }

    package typealias Entry = (key: YAMLNode, value: YAMLNode)

    package enum Content: Sendable {
        /// A scalar whose quotes, block style or tag mark it as a string. `!!binary` is decoded.
        case string(String)
        /// Any other scalar. The reader decides whether it is a number, a boolean, null or text.
        case plain(String)
        case sequence([YAMLNode])
        /// The entries are in the order of the text. A key can occur twice.
        case mapping([Entry])
    }

    /// The most keys, values and collections that one text may have. Reading a manifest takes hundreds of bytes of
    /// memory for each.
    package static let textNodesMax = 3_000_000
    package static let tooManyNodes = "the file has more than 3 million keys and values: split it into several files"

    package let content: Content
    package let position: Position

    /// Reads all documents of a text. With its aliases expanded, a document has at most 512 levels, and each value from
    /// the third level on at most 500,000 nodes. The aliases of the whole text repeat at most 500,000 nodes and 16 MiB.
    package static func documents(in text: String) throws(SyntaxError) -> [YAMLNode] {
        try YAMLParser(text).documents()
    }

    /// The text of a scalar.
    package var text: String? {
        switch content {
        case .string(let text), .plain(let text): text
        case .sequence, .mapping: nil
        }
    }

    /// True for a plain scalar that stands for no value.
    package var isNull: Bool { scalar == .null }

    /// The typed value of a scalar.
    package var scalar: YAMLScalar? {
        switch content {
        case .string(let text): .string(text)
        case .plain(let text): YAMLScalar(plain: text)
        case .sequence, .mapping: nil
        }
    }

    /// The elements of a sequence.
    package var elements: [YAMLNode]? { if case .sequence(let elements) = content { elements } else { nil } }

    /// The entries of a mapping.
    package var entries: [Entry]? { if case .mapping(let entries) = content { entries } else { nil } }
}
