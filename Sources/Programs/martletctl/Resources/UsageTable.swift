import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletPrimitives
import MartletReports
import MartletToolSupport
import MartletTransport
import RemoteStore

/// The table of keys, bytes and writes by resource. A member with a console counts them itself, and `UsageCount` counts
/// them for other servers.
struct UsageTable {
    var report = UsageReport()
    /// The prefixes whose bytes are estimates.
    var estimated: Set<String> = []
    /// False for a table from etcd's API, which reports neither history nor watchers.
    var isFromConsole = false

    /// Prints a table after each interval. With 0 iterations, it continues until the process is interrupted.
    static func follow(
        _ global: GlobalOptions, _ options: WholeStoreOptions, _ usage: UsageOptions, iterations: Int
    ) async throws {
        let seconds = Double(max(0, usage.interval.nanoseconds)) / 1e9
        guard seconds > 0 || iterations == 1 else { throw CommandError.badArguments("top needs an --interval above 0") }
        if options.namespace != nil || options.resource != nil {
            Output.error("Warning: --namespace and --resource have no effect here: the table covers the whole store")
        }

        try await global.withStore(prefix: options.storagePrefix) { store, client in
            var round = 0
            while iterations == 0 || round < iterations {
                let table = try await read(client, root: store.root, isExact: usage.exact, seconds: seconds)
                if global.writeOut == "json" {
                    Output.write(table.report.json + [0x0a])
                } else {
                    Output.write(text: (round > 0 ? "\n" : "") + table.render(by: usage.sort))
                }
                if round == 0, table.isFromConsole {
                    Output.error("WATCHERS counts only the watchers of \(await member(client)).")
                }
                round += 1
            }
        }
    }

    /// The member that responds to the client.
    private static func member(_ client: EtcdClient) async -> String {
        let endpoints = client.configuration.endpoints
        // A single endpoint may be a metrics URL, which has no status call.
        if endpoints.count == 1 { return "the member at \(endpoints[0])" }
        guard let status = try? await client.status() else { return "the member that responded" }
        return "member \(status.header.memberID.hex())"
    }

    /// - Parameter seconds: How long to count writes.
    static func read(_ client: EtcdClient, root: String, isExact: Bool, seconds: Double) async throws -> UsageTable {
        if let member: MemberReport = try? await client.consoleReport("member") {
            try await Task.pause(for: .seconds(seconds))
            if var report = try await client.consoleUsage(root: root, since: member.store.revision) {
                report.recentSeconds = seconds
                return UsageTable(report: report, isFromConsole: true)
            }
        }
        return try await UsageCount.read(client, root: root, isExact: isExact, seconds: seconds)
    }

    func render(by order: UsageOrder) -> String {
        let rate = report.recentSeconds > 0 ? "WRITES/S" : "WRITES/S (not counted)"
        var table = ObjectTable(
            ["PREFIX", "KEYS", "BYTES"] + (isFromConsole ? ["HISTORY", "WATCHERS"] : []) + ["WRITES", rate])

        func weight(_ row: UsageRow) -> Int {
            switch order {
            case .name: 0
            case .bytes: row.bytes + row.historyBytes
            case .keys: row.keys
            case .writes: row.recentWrites
            }
        }

        var total = UsageRow()
        total.prefix = "TOTAL at revision \(report.revision)"
        // The rows are sorted by descending weight, and then by prefix.
        for row in report.rows.sorted(by: { (weight($1), $0.prefix) < (weight($0), $1.prefix) }) {
            table.append(cells(row, isEstimate: estimated.contains(row.prefix)))
            for field in [\UsageRow.keys, \.bytes, \.historyBytes, \.watchers, \.writes, \.recentWrites] {
                total[keyPath: field] += row[keyPath: field]
            }
        }
        table.append(cells(total, isEstimate: !estimated.isEmpty))
        return table.render()
    }

    private func cells(_ row: UsageRow, isEstimate: Bool) -> [String] {
        var cells = [row.prefix, "\(row.keys)", (isEstimate ? "~" : "") + "\(row.bytes)"]
        if isFromConsole {
            cells += [(report.isHistoryComplete ? "" : ">=") + "\(row.historyBytes)", "\(row.watchers)"]
        }
        return cells + ["\(row.writes)", fixedPoint(Double(row.recentWrites) / report.recentSeconds, 1)]
    }
}
