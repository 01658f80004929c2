/// A distribution of durations.
package struct LatencyHistogram: Sendable, Equatable {
    /// Cumulative buckets with ascending upper bounds in seconds. The last bound is infinite.
    private(set) var buckets: [(bound: Double, count: Double)] = []

    /// Takes the counts of buckets whose bounds double. The last bucket has no bound.
    package init(_ counts: [Int], firstBound: Double) {
        var bound = firstBound
        for count in counts {
            let isLast = buckets.count == counts.count - 1
            buckets.append((isLast ? .infinity : bound, total + Double(count)))
            bound *= 2
        }
    }

    /// Reads the histogram `name` of a page in Prometheus' text format; nil when the page has none.
    package init?(_ name: String, in page: String) {
        let prefix = name + "_bucket{"
        for line in page.split(separator: "\n") where line.hasPrefix(prefix) {
            guard let label = line.split(separator: "\"").dropFirst().first,
                let value = line.split(separator: " ").last.flatMap({ Double($0) })
            else { return nil }
            guard let bound = label == "+Inf" ? Double.infinity : Double(label) else { return nil }
            buckets.append((bound, value))
        }

        buckets.sort { $0.bound < $1.bound }
        if buckets.last?.bound != .infinity { return nil }
    }

    /// The values since `earlier` was read; all values if the member has restarted since.
    package func since(_ earlier: LatencyHistogram) -> LatencyHistogram {
        guard earlier.buckets.count == buckets.count, earlier.total <= total else { return self }

        var difference = self
        for position in buckets.indices { difference.buckets[position].count -= earlier.buckets[position].count }
        return difference
    }

    package var total: Double { buckets.last?.count ?? 0 }

    /// The quantile for `share` (0...1), in seconds. Interpolates within a bucket like `histogram_quantile`. Returns
    /// nil without values.
    package func quantile(_ share: Double) -> Double? {
        let rank = share * total
        guard total > 0, let position = buckets.firstIndex(where: { $0.count >= rank }) else { return nil }

        let (low, below) = position == 0 ? (0, 0) : buckets[position - 1]
        let (high, count) = buckets[position]
        // The infinite bucket has no upper bound to interpolate to.
        if high == .infinity { return low }
        return count > below ? low + (high - low) * (rank - below) / (count - below) : high
    }

    package static func == (a: LatencyHistogram, b: LatencyHistogram) -> Bool {
        a.buckets.elementsEqual(b.buckets) { $0 == $1 }
    }
}
