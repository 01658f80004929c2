/// The formats of a report.
package enum ReportFormat: String, Sendable, CaseIterable {
    case table, json, junit, markdown
}

extension RunReport {
    package func text(_ format: ReportFormat) -> String {
        switch format {
        case .table: table
        case .json: json
        case .junit: junit
        case .markdown: markdown
        }
    }

    /// The number of results by area, then all cases that did not pass.
    private var table: String {
        var text = "area          pass  fail  devi  skip   seconds\n"
        for area in Suite.areas {
            let areaResults = results.filter { $0.area == area }
            if areaResults.isEmpty { continue }

            func count(_ word: String) -> String {
                pad(String(areaResults.count { $0.outcome.word == word }), 6, left: true)
            }
            let seconds = Format.fixed(areaResults.reduce(0) { $0 + $1.seconds }, 2)
            text += pad(area, 12) + count("pass") + count("FAIL") + count("deviates") + count("skip")
            text += pad(seconds, 10, left: true) + "\n"
        }

        for result in results where result.outcome != .passed {
            text += "\n\(pad(result.outcome.word, 9)) \(result.id)\(result.isRequired ? "" : " (not required)")\n"
            if case .skipped = result.outcome {} else { text += "          \(result.doc)\n" }
            text += "          \(result.outcome.message)\n"
            for line in result.details where result.outcome.isFailure { text += "          \(line)\n" }
        }

        if let modelSummary { text += "\n\(modelSummary)\n" }
        if let stopReason { text += "\n\(stopReason)\n" }
        return text + "\n" + summary + "\n"
    }

    private func pad(_ text: String, _ width: Int, left: Bool = false) -> String {
        let fill = String(repeating: " ", count: max(0, width - text.count))
        return left ? fill + text : text + fill
    }

    private var json: String {
        func field(_ name: String, _ value: Value) -> Value.Field { .init(name: name, value: value) }
        let items = results.map { result -> Value in
            var fields = [
                field("id", .text(result.id)), field("area", .text(result.area)), field("doc", .text(result.doc)),
                field("level", .text(result.level.description)), field("required", .bool(result.isRequired)),
                field("outcome", .text(result.outcome.word)),
                field("milliseconds", .integer(Int128(result.seconds * 1000))),
            ]
            if case .deviates(let message, let reason) = result.outcome {
                fields += [field("message", .text(message)), field("reason", .text(reason))]
            } else if !result.outcome.message.isEmpty {
                fields.append(field("message", .text(result.outcome.message)))
            }

            if !result.calls.isEmpty {
                let calls = result.calls.map {
                    [field("request", .text($0.request)), field("response", .text($0.response))]
                }
                fields.append(field("calls", .list(calls.map { .map($0) })))
            }
            if let output = result.serverOutput { fields.append(field("server_output", .text(output))) }
            if let command = result.command { fields.append(field("command", .text(command))) }
            return .map(fields)
        }

        var fields = [
            field("version", .text(version)), field("level", .text(level.description)),
            field("members", .integer(Int128(memberCount))), field("endpoints", .list(endpoints.map { .text($0) })),
            field("results", .list(items)),
        ]
        if let stopReason { fields.append(field("stopped", .text(stopReason))) }
        return Value.map(fields).json + "\n"
    }

    /// Reads a report in the format `json`. Throws `SuiteError`.
    package init(json text: String) throws {
        let root = try Value(json: Array(text.utf8))
        guard let version = root["version"]?.text, let level = root["level"]?.text.flatMap({ Level($0) }),
            let items = root["results"]?.list
        else { throw SuiteError("this is not a report of martlet-conformance") }

        self.init(
            endpoints: root["endpoints"]?.list?.compactMap(\.text) ?? [], version: version, level: level,
            memberCount: Int(root["members"]?.integer ?? 1))
        stopReason = root["stopped"]?.text

        results = try items.map { item in
            guard let id = item["id"]?.text, let word = item["outcome"]?.text,
                let level = item["level"]?.text.flatMap({ Level($0) })
            else { throw SuiteError("a result without id, level or outcome") }

            let message = item["message"]?.text ?? ""
            let outcome: Outcome =
                switch word {
                case "pass": .passed
                case "deviates": .deviates(message, reason: item["reason"]?.text ?? "")
                case "skip": .skipped(message)
                default: .failed(message)
                }
            return CaseResult(
                id: id, area: item["area"]?.text ?? "", doc: item["doc"]?.text ?? "", level: level,
                isRequired: item["required"]?.bool ?? true, outcome: outcome,
                seconds: Double(item["milliseconds"]?.integer ?? 0) / 1000)
        }
    }

    private var junit: String {
        func escaped(_ text: String) -> String {
            var result = ""
            for scalar in text.unicodeScalars {
                switch scalar {
                case "&": result += "&amp;"
                case "<": result += "&lt;"
                case ">": result += "&gt;"
                case "\"": result += "&quot;"
                case let other where other.value < 0x20 && other != "\n": result += "?"
                case let other: result.unicodeScalars.append(other)
                }
            }
            return result
        }

        let failures = results.count { if case .failed = $0.outcome { true } else { false } }
        var text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
        // An incomplete run has one more test, with an error, so that no CI system shows it as a success.
        let errors = stopReason == nil ? 0 : 1
        text += "<testsuite name=\"conformance\" tests=\"\(results.count + errors)\" failures=\"\(failures)\" "
        text += "skipped=\"\(results.count - failures - count("pass"))\" errors=\"\(errors)\">\n"

        for result in results {
            let name = String(result.id.dropFirst(result.area.count + 1))
            text += "  <testcase classname=\"\(result.area)\" name=\"\(escaped(name))\" "
            text += "time=\"\(Format.fixed(result.seconds, 3))\""
            switch result.outcome {
            case .passed: text += "/>\n"
            case .failed(let problem):
                let message = ([problem] + result.details).joined(separator: "\n")
                text +=
                    ">\n    <failure message=\"\(escaped(result.doc))\">\(escaped(message))</failure>\n  </testcase>\n"
            case .deviates, .skipped:
                text += ">\n    <skipped message=\"\(escaped(result.outcome.message))\"/>\n  </testcase>\n"
            }
        }

        if let stopReason {
            text += "  <testcase classname=\"run\" name=\"complete\">\n"
            text += "    <error message=\"\(escaped(stopReason))\"/>\n  </testcase>\n"
        }
        return text + "</testsuite>\n"
    }

    private var markdown: String {
        var text = "\(summary)\n\n| case | level | result | remark |\n|---|---|---|---|\n"
        for result in results {
            let remark = result.outcome == .passed ? "" : Matrix.cell(result.outcome.message)
            text += "| `\(result.id)` | \(result.level) | \(result.outcome.word) | \(remark) |\n"
        }
        if let stopReason { text += "\n**\(stopReason)**\n" }

        for result in results where result.outcome.isFailure {
            text += "\n## `\(result.id)`\n\n\(result.doc)\n\n"
            let message = result.outcome.message.split(separator: "\n").map(String.init)
            for line in message + result.details { text += "    \(line)\n" }
        }
        return text
    }
}
