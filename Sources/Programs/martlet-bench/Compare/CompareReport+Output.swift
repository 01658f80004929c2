import MartletToolSupport
import RemoteStore

/// The comparison as a table for the terminal, and as JSON.
extension CompareReport {
    /// A human-readable table of medians and ratios.
    func text() -> String {
        var table = TableWriter(headings: ["WORKLOAD", "FIGURE", "UNIT", "MARTLET", "ETCD", "RATIO"])
        for row in rows { table.append(cells(row)) }
        return table.render() + (notes + failures.map { "FAILED: \($0)" }).map { $0 + "\n" }.joined()
    }

    /// The machine-readable report, with the values of every round.
    var json: JSONValue {
        [
            "martlet": .string(martletPath), "etcd": .string(etcdPath), "rounds": .integer(Int64(rounds)),
            "rows": .array(rows.map(\.json)), "notes": .array(notes.map { .string($0) }),
            "failures": .array(failures.map { .string($0) }),
        ]
    }
}

extension CompareReport.Row {
    fileprivate var json: JSONValue {
        var json: JSONValue = [
            "workload": .string(workload), "figure": .string(metric.name), "unit": .string(metric.unit),
            "better": metric.isBetterLower ? "lower" : "higher", "martlet": .array(martlet.map { .number($0) }),
            "etcd": .array(etcd.map { .number($0) }),
        ]
        json["martlet_median"] = median(martlet).map { .number($0) }
        json["etcd_median"] = median(etcd).map { .number($0) }
        json["ratio"] = ratio.map { .number($0) }
        return json
    }
}
