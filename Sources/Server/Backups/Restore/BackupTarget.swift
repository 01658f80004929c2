package import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives

/// The moment to restore.
package enum BackupTarget: Equatable, Sendable {
    case newest
    /// The state right after the entry that made this revision.
    case revision(Int64)
    /// The state at the end of this second since 1970.
    case time(Int)

    /// Chooses the chain that has the moment. Throws if none has it, or if it is unclear which one is meant.
    ///
    /// - Parameters:
    ///   - chains: At least one, in the order of `BackupChain.group`.
    ///   - ancestors: Returns the ancestors that a chain's snapshot records.
    package func chain(
        among chains: [BackupChain], ancestors: (BackupChain) -> [Ancestor] = { _ in [] }
    ) throws -> BackupChain {
        let choice = try BackupChoice(self, among: chains)
        _ = try choice.warnings(ancestors: ancestors(choice.chain))
        return choice.chain
    }

    /// Negative if the moment is before the target, and positive if it is after it.
    func compare(_ moment: BackupMoment) -> Int {
        switch self {
        case .newest: -1
        case .revision(let revision): Self.compare(moment.revision, with: revision)
        case .time(let seconds): Self.compare(moment.seconds, with: seconds)
        }
    }

    private static func compare<Value: Comparable>(_ value: Value, with target: Value) -> Int {
        if value == target { return 0 }
        return value < target ? -1 : 1
    }

    static func gap(_ problem: String, last: BackupMoment?) -> TransferError {
        guard let last else { return TransferError(problem) }
        let flag = last.revision > 0 ? "--to-revision \(last.revision)" : "--to-time \(UTCTime.text(last.seconds))"
        return TransferError("\(problem). The last moment before it that can be restored is \(last) (\(flag))")
    }
}
