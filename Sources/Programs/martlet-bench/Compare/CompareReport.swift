import MartletPrimitives
import MartletToolSupport

/// The figures of all rounds of a comparison, and their medians and ratios.
struct CompareReport: Sendable {
    /// One figure of one workload on both servers.
    struct Row: Sendable {
        var workload: String
        var metric: CompareMetric
        /// One value for each round.
        var martlet: [Double] = []
        var etcd: [Double] = []

        /// The ratio of the medians, above 1 if Martlet is better; nil unless both are positive.
        var ratio: Double? {
            guard let ours = median(martlet), let theirs = median(etcd), ours > 0, theirs > 0 else { return nil }
            return metric.isBetterLower ? theirs / ours : ours / theirs
        }
    }

    var rounds: Int
    var martletPath: String
    var etcdPath: String
    private(set) var rows: [Row] = []
    /// Failed workloads with their server and reason.
    var failures: [String] = []
    /// Remarks on the measurement, and the workloads that were left out.
    var notes: [String] = []

    init(rounds: Int, martletPath: String, etcdPath: String) {
        self.rounds = rounds
        self.martletPath = martletPath
        self.etcdPath = etcdPath
    }

    /// Adds a figure of one round.
    mutating func add(_ value: Double, _ metric: CompareMetric, workload: String, isMartlet: Bool) {
        let index = rows.firstIndex { $0.workload == workload && $0.metric == metric }
        if index == nil { rows.append(Row(workload: workload, metric: metric)) }
        let row = index ?? (rows.count - 1)
        if isMartlet { rows[row].martlet.append(value) } else { rows[row].etcd.append(value) }
    }

    /// The table in Markdown.
    func markdown() -> String {
        var text = "| workload | figure | unit | Martlet | etcd | ratio |\n|---|---|---|---:|---:|---:|\n"
        for row in rows { text += "| " + cells(row).joined(separator: " | ") + " |\n" }
        text +=
            "\nMedians of \(rounds) rounds, servers in alternation on one machine. A ratio above 1 "
            + "is in favour of Martlet.\n"
        return text + (notes + failures.map { "FAILED: \($0)" }).map { "\n\($0)\n" }.joined()
    }

    func cells(_ row: Row) -> [String] {
        [
            row.workload, row.metric.name, row.metric.unit, Self.figure(median(row.martlet)),
            Self.figure(median(row.etcd)), row.ratio.map { fixedPoint($0, 2) } ?? "-",
        ]
    }

    private static func figure(_ value: Double?) -> String {
        guard let value else { return "-" }
        if abs(value) >= 1000 { return fixedPoint(value, 0) }
        return fixedPoint(value, abs(value) >= 10 ? 1 : 3)
    }
}

/// The median; nil without values.
func median(_ values: [Double]) -> Double? {
    if values.isEmpty { return nil }
    let sorted = values.sorted()
    let middle = sorted.count / 2
    return sorted.count % 2 == 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}
