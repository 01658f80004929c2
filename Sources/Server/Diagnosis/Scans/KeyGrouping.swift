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
        func part(from start: Int) -> ArraySlice<UInt8>? {
            key.dropFirst(start).firstIndex(of: Self.slash).map { key[start...$0] }
        }

        var last: ArraySlice<UInt8>?
        switch self {
        case .level(let prefix): last = part(from: max(1, prefix.count))
        case .resources(let root) where !key.starts(with: root.array): last = part(from: 1)
        case .resources(let root):
            last = part(from: root.count)
            // API groups, and services with their specs and endpoints, have one more level.
            if let first = last, first.contains(UInt8(ascii: ".")) || first.elementsEqual("services/".utf8) {
                last = part(from: first.endIndex) ?? first
            }
        }

        return last.map { Bytes(Array(key[..<$0.endIndex])) }
    }
}
