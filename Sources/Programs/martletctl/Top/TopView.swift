import MartletDiagnosis
import MartletDoctor
import MartletEtcdAPI
import MartletPrimitives
import MartletToolSupport

/// Formats samples of a cluster as the screen of `top`.
package struct TopView: Sendable {
    private static let headings = [
        "MEMBER", "ID", "ROLE", "TERM", "INDEX", "APPLIED", "LAG", "DB SIZE", "IN USE", "WRITES/S", "FSYNC P99", "RTT",
        "NOTES",
    ]

    private let now: ClusterSample
    /// The previous sample, for rates; nil for the first one.
    private let before: ClusterSample?
    /// The sample from which syncs are counted; nil to count from the start of each member. A screen that refreshes
    /// passes the oldest sample of a sliding window, so that FSYNC P99 covers only recent syncs.
    private let base: ClusterSample?

    init(_ now: ClusterSample, before: ClusterSample?, base: ClusterSample?) {
        self.now = now
        self.before = before
        self.base = base
    }

    /// The lines without newlines.
    func lines() -> [String] {
        var table = [Self.headings] + now.members.map { cells($0).map(TerminalText.line) }
        let widths = Self.headings.indices.map { column in table.map { $0[column].count }.max() ?? 0 }
        for row in table.indices {
            for column in widths.indices {
                let gap = String(repeating: " ", count: widths[column] - table[row][column].count)
                // Text is aligned to the left, numbers to the right.
                let isText = column < 3 || column == widths.count - 1
                table[row][column] = isText ? table[row][column] + gap : gap + table[row][column]
            }
        }

        let rows = table.map { row in
            var line = row.joined(separator: "  ")
            while line.hasSuffix(" ") { line.removeLast() }
            return line
        }
        return [TerminalText.line(summary), ""] + rows
    }

    private var summary: String {
        let responding = now.members.filter { $0.status != nil }
        let voters = now.members.filter { !$0.member.isLearner }
        let votersUp = voters.count { $0.status != nil }
        let cluster = responding.first.map { ($0.status?.header.clusterID ?? 0).hex() } ?? "unknown"

        var parts = [
            "cluster \(cluster)", counted(now.members.count, "member") + ", \(responding.count) responding",
        ]
        if let leader = now.leader {
            parts.append("leader \(Self.name(leader.member)), term \(leader.status?.raftTerm ?? 0)")
        } else {
            parts.append("no leader")
        }
        if let revision = responding.compactMap({ $0.status?.header.revision }).max() {
            parts.append("revision \(revision)")
        }
        if votersUp < voters.count / 2 + 1 { parts.append("NO QUORUM RESPONDS") }
        return parts.joined(separator: "   ")
    }

    static func name(_ member: Etcdserverpb_Member) -> String {
        member.name.isEmpty ? member.id.hex() : member.name
    }

    // MARK: Cells

    private func cells(_ sample: MemberSample) -> [String] {
        let member = sample.member
        let head = [member.name.isEmpty ? "-" : member.name, member.id.hex()]
        guard let status = sample.status, let report = sample.report else {
            let role = member.name.isEmpty ? "unstarted" : "down"
            let empty = [String](repeating: "-", count: Self.headings.count - 4)
            return head + [role] + empty + [sample.error]
        }

        return head + [
            role(sample, status), "\(report.term)", "\(report.commitIndex)", "\(report.appliedIndex)",
            lag(report), GoText.humanBytes(UInt64(report.store.fileBytes)),
            GoText.humanBytes(UInt64(report.store.fileInUseBytes)), writes(sample, report), syncs(sample),
            sample.roundTripNanoseconds.map { Self.milliseconds(Double($0) / 1e6) } ?? "-",
            notes(member, status, report),
        ]
    }

    private func role(_ sample: MemberSample, _ status: Etcdserverpb_StatusResponse) -> String {
        if status.isLearner { return "learner" }
        return status.leader == sample.member.id ? "leader" : "follower"
    }

    /// Number of the leader's entries that the member has not applied. The two values are from slightly different
    /// times.
    private func lag(_ report: MemberReport) -> String {
        now.leader?.report.map { "\(max(0, $0.commitIndex - report.appliedIndex))" } ?? "-"
    }

    /// Applied revisions per second.
    private func writes(_ sample: MemberSample, _ report: MemberReport) -> String {
        guard let old = before?[sample.member.id], let oldRevision = old.report?.store.revision, sample.time > old.time,
            report.store.revision >= oldRevision
        else { return "-" }

        let seconds = Double(sample.time - old.time) / 1e9
        let rate = Double(report.store.revision - oldRevision) / seconds
        return rate > 0 && rate < 10 ? fixedPoint(rate, 1) : "\(Int(rate.rounded()))"
    }

    private func syncs(_ sample: MemberSample) -> String {
        guard var syncs = sample.syncs else { return "-" }
        if let old = base?[sample.member.id]?.syncs { syncs = syncs.since(old) }
        return syncs.quantile(0.99).map { Self.milliseconds($0 * 1e3) } ?? "-"
    }

    /// The member's alarms, and its other errors. Errors that begin with `memberID:` are left out, because they repeat
    /// the alarms.
    private func notes(
        _ member: Etcdserverpb_Member, _ status: Etcdserverpb_StatusResponse, _ report: MemberReport
    ) -> String {
        let alarms = report.alarms.filter { $0.member == member.id.hex() }.map { "ALARM \($0.kind)" }
        return (alarms + status.errors.filter { !$0.hasPrefix("memberID:") }).joined(separator: ", ")
    }

    // MARK: Numbers

    /// Formats milliseconds with at least three digits: `0.42ms`, `12.5ms`, `1280ms`.
    static func milliseconds(_ value: Double) -> String {
        if value >= 100 { return "\(Int(value.rounded()))ms" }
        return fixedPoint(value, value >= 10 ? 1 : 2) + "ms"
    }
}
