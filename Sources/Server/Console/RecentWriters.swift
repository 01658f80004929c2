import MartletDiagnosis

/// The writes of the last five minutes by address and user, in one table for each minute.
struct RecentWriters: Sendable {
    static let others = "(others)"
    static let userBytesMax = 64
    private static let minutes = 5
    /// The maximum number of rows in one table. In a full table, a new writer displaces one with fewer bytes.
    private static let rowsMax = 64
    private static let reportedMax = 20

    private var tables: [(minute: Int, rows: [WriterReport])] = []

    mutating func add(_ writers: [WriterReport], seconds: Double) {
        let minute = Int(seconds / 60)
        if tables.last?.minute != minute { tables.append((minute, [])) }
        tables.removeAll { $0.minute < minute - Self.minutes }
        for writer in writers { Self.add(writer, to: &tables[tables.count - 1].rows) }
    }

    /// The writers with the most bytes first.
    var largest: [WriterReport] {
        var rows: [WriterReport] = []
        for table in tables { for writer in table.rows { Self.add(writer, to: &rows) } }
        return Array(rows.prefix(Self.reportedMax))
    }

    /// Adds a writer's counts to its row, and keeps the rows sorted by descending bytes.
    private static func add(_ writer: WriterReport, to rows: inout [WriterReport]) {
        var sum = writer
        if let index = rows.firstIndex(where: { $0.address == writer.address && $0.user == writer.user }) {
            let old = rows.remove(at: index)
            sum.calls += old.calls
            sum.bytes += old.bytes
        }

        rows.insert(sum, at: rows.firstIndex { $0.bytes < sum.bytes } ?? rows.count)
        if rows.count > rowsMax { rows.removeLast() }
    }
}
