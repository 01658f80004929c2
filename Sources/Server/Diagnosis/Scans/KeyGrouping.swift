package import MartletPrimitives

/// Assigns keys to the rows of a usage table.
package enum KeyGrouping: Sendable {
    /// Groups keys under `root` by Kubernetes resource, and other keys by their first path segment.
    case resources(root: Bytes)
    /// Groups keys by the path segment that follows their common prefix.
    case level(under: Bytes)

    /// The row of the keys without a prefix. They share a row, because a store may have millions of them.
    package static let noPrefix = "(no prefix)"
    private static let slash = UInt8(ascii: "/")

    /// The key's prefix, with a slash at its end; nil if it has none.
    package func prefix(of key: Bytes) -> Bytes? {
        let key = key.array
        func segment(from start: Int) -> ArraySlice<UInt8>? {
            key.dropFirst(start).firstIndex(of: Self.slash).map { key[start...$0] }
        }

        var lastSegment: ArraySlice<UInt8>?
        switch self {
        case .level(let prefix): lastSegment = segment(from: max(1, prefix.count))
        case .resources(let root) where !key.starts(with: root.array): lastSegment = segment(from: 1)
        case .resources(let root):
            lastSegment = segment(from: root.count)
            // API groups, and services with their specs and endpoints, have one more level.
            if let first = lastSegment, first.contains(UInt8(ascii: ".")) || first.elementsEqual("services/".utf8) {
                lastSegment = segment(from: first.endIndex) ?? first
            }
        }

        return lastSegment.map { Bytes(Array(key[..<$0.endIndex])) }
    }
}
