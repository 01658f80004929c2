import MartletMVCC
import MartletPrimitives

extension Store {
    /// The ranges in which a Kubernetes API server keeps keys of its own: the mark of its compactions, which appears
    /// after five minutes, its address, and the allocated addresses of Services. An empty end means a single key.
    private static let apiServerRanges: [(key: Bytes, end: Bytes)] = [
        ("compact_rev_key", ""), ("/registry/masterleases/", "/registry/masterleases0"),
        ("/registry/ranges/serviceips", ""),
    ]

    /// True if an API server uses the store. Any thread.
    var hasAPIServer: Bool {
        Self.apiServerRanges.contains { range in
            range.key.withUnsafeBytes { key in range.end.withUnsafeBytes { usage(key: key, end: $0).keys > 0 } }
        }
    }
}
