import Glibc
import MartletBackups
import MartletDataTransfer
import MartletMemberCore
import MartletPrimitives
import MartletToolSupport

extension SnapshotRestore {
    /// Restores what is intact in a damaged data directory, and reports what is not.
    func rescue(
        _ plan: DataDirectoryRestore.Plan, scratch: String?, _ progress: @escaping TransferProgress,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void
    ) throws -> Outcome {
        guard target == .newest, chain == nil, history == nil else {
            throw CommandError.badArguments(
                "--salvage gives the newest state: leave out --to-revision, --to-time, --chain and --history")
        }

        let source = source.address
        let target = replaces ? DataDirectory(dataDirectory, logDirectory: logDirectory) : nil
        let salvage = try Salvage(
            of: source, logDirectory: salvageLogDirectory, replacing: target, progress: progress)
        let result = try salvage.restore(plan, scratch: scratch, complete: complete)

        let certificates = DataLayout(source).member + "/pki"
        var outcome = Outcome(
            memberID: plan.memberID, result: result, report: Self.text(of: salvage.report, source: source))
        if !replaces, access(certificates, F_OK) == 0 {
            outcome.warnings.append(
                "the member's private keys and certificates are not copied. Before you start it, copy "
                    + "\(certificates) into " + DataLayout(plan.dataDirectory).member)
        }
        return outcome
    }

    private static func text(of report: SalvageReport, source: String) -> String {
        var lines = ["Salvaged from \(source): \(report.keyCount) keys."]
        if report.repairedCount > 0 { lines.append("Damaged values recovered from the log: \(report.repairedCount).") }
        if report.isComplete { lines.append("Nothing is lost but the history.") }
        if !report.fates.isEmpty { lines.append("Keys that are not as they were: \(report.fates.count).") }
        lines += report.fates.sorted { $0.key < $1.key }.map { "\($0.value.rawValue)\t\($0.key)" }
        lines += report.warnings.map { "Warning: \($0)." }
        return lines.joined(separator: "\n") + "\n"
    }
}
