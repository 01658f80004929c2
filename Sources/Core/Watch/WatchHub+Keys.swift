package import MartletPrimitives

extension WatchHub {
    /// The first key of each watched range, with the number of its watchers, in no order. O(ranges).
    package var watchedKeys: [(key: Bytes, watchers: Int)] {
        matcher.groups.values.map { ($0.range.key, $0.watcherCount) }
    }
}
