/// A table that compares servers, with one report for each.
package struct Matrix {
    private let columns: [(name: String, report: RunReport)]

    /// `columns` must not be empty. The names become the headings.
    package init(_ columns: [(name: String, report: RunReport)]) { self.columns = columns }

    /// Shortens a text and escapes it for a cell of a Markdown table.
    static func cell(_ text: String) -> String {
        let short = text.count > 400 ? String(text.prefix(400)) + "…" : text
        return short.split(separator: "\n").joined(separator: " ").split(separator: "|").joined(separator: "\\|")
    }

    package var markdown: String {
        var text = "# Conformance report\n\n"
        text +=
            "`make conformance` writes this page. Each row is a behaviour of the etcd v3 API. The "
            + "brackets name the source.\n\n"
        text += "- **pass**: the server behaves as documented. **FAIL**: it does not.\n"
        text += "- **deviates**: it does not, for a reason that is listed below.\n"
        text +=
            "- **skip**: the case could not run there. **-**: the server's version of the API does "
            + "not have the behaviour.\n\n"
        text += summaryTable + deviations + failures + cases
        return text
    }

    /// The totals and the differences, without a row for each case.
    package var briefMarkdown: String {
        let kubernetes = columns.map { name, report in
            var part = report
            part.results.removeAll { $0.area != "kubernetes" }
            return (name: name, report: part)
        }

        var text = "# Conformance report\n\n"
        text += "`make conformance` writes this page.\n"
        text += "A case **deviates** if it fails for a known reason, which is listed below. It is **skipped** if it "
        text += "cannot run there.\n\n## All cases that ran\n\n" + summaryTable
        text += "## The area `kubernetes`\n\n" + Matrix(kubernetes).summaryTable
        return String((text + deviations + failures).dropLast())
    }

    private var summaryTable: String {
        var text = "| server | version | members | level | cases | pass | FAIL | deviates | skip |\n"
        text += "|---|---|---|---|---|---|---|---|---|\n"
        for (name, report) in columns {
            text +=
                "| \(name) | \(report.version) | \(report.memberCount) | \(report.level) | \(report.results.count) | "
            text += "\(report.count("pass")) | \(report.count("FAIL")) | \(report.count("deviates")) | "
            text += "\(report.count("skip")) |\n"
        }

        for (name, report) in columns {
            if let reason = report.stopReason { text += "\n**\(name):** \(reason)\n" }
        }
        return text + "\n"
    }

    private var deviations: String {
        var text = ""
        for (name, report) in columns {
            for result in report.results {
                guard case .deviates(_, let reason) = result.outcome else { continue }
                text += "| \(name) | `\(result.id)` | \(Matrix.cell(reason)) |\n"
            }
        }

        if text.isEmpty { return "" }
        return "## Known differences\n\n| server | case | reason |\n|---|---|---|\n" + text + "\n"
    }

    private var failures: String {
        var text = ""
        for (name, report) in columns {
            for result in report.results {
                guard case .failed(let message) = result.outcome else { continue }
                text += "| \(name) | `\(result.id)` | \(Matrix.cell(message)) |\n"
            }
        }

        if text.isEmpty { return "" }
        return "## Failures\n\n| server | case | message |\n|---|---|---|\n" + text + "\n"
    }

    private var cases: String {
        var order: [CaseResult] = []
        var seen: Set<String> = []
        for area in Suite.areas {
            for (_, report) in columns {
                for result in report.results where result.area == area && seen.insert(result.id).inserted {
                    order.append(result)
                }
            }
        }

        let outcomes = columns.map { column in
            Dictionary(column.report.results.map { ($0.id, $0.outcome.word) }) { first, _ in first }
        }

        var text = ""
        var area = ""
        for result in order {
            if result.area != area {
                area = result.area
                text += "\n## \(area)\n\n| case | since | " + columns.map(\.name).joined(separator: " | ") + " |\n"
                text += "|---|---|" + String(repeating: "---|", count: columns.count) + "\n"
            }

            let name = result.id.dropFirst(area.count + 1)
            text += "| \(name): \(Matrix.cell(result.doc)) | \(result.level) | "
            text += outcomes.map { $0[result.id] ?? "-" }.joined(separator: " | ") + " |\n"
        }
        return text
    }
}
