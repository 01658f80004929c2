package import MartletIOInterfaces
package import MartletMVCC
package import MartletPrimitives
import MartletStateMachine
package import MartletWriteAheadLog

/// Decides whether another member's image may replace a store that is damaged or differs from the majority's.
///
/// The member keeps its log and its vote, so it forgets no promise. Any image of the same history will do if the log
/// continues it: the member applies the rest again. To the other members a repair is a restart.
package struct RepairRules: Sendable {
    package enum RepairRefusal: Error, Equatable, CustomStringConvertible {
        /// The log begins after the image. A later image may do.
        case tooOld
        case otherFounding
        case otherHistory(LogIndex)

        package var description: String {
            switch self {
            case .tooOld: "the snapshot ends before this member's log begins"
            case .otherFounding: "the other members belong to a cluster that was bootstrapped separately"
            case .otherHistory(let index):
                "the other members have another entry \(index.rawValue) than the one committed here"
            }
        }
    }

    /// A disk that needs more repairs within `periodSeconds` is failing.
    package static let repairsMax = 3
    package static let periodSeconds: Int64 = 24 * 3600

    package let metadata: WALMetadata
    /// The entry before the log's first one.
    package let indexMin: LogIndex
    private let committed: LogIndex
    private let terms: [EntryID]

    /// Reads the log.
    ///
    /// - Throws: if the log is damaged too.
    package init(logDirectory: String, _ fileSystem: any FileSystem) throws(WALError) {
        // The huge index keeps the log from loading entries, which are not needed here.
        let (log, recovered) = try WriteAheadLog.open(in: logDirectory, fileSystem, after: LogIndex(1 << 62))
        metadata = log.metadata
        indexMin = LogIndex(log.firstIndex.rawValue - 1)
        committed = max(recovered.hardState.commit, indexMin)
        terms = log.termRuns
        try log.close()
    }

    /// True if the error says that the log is damaged or gone, and not that its disk fails or that it is another's.
    package static func isLoss(_ error: WALError) -> Bool {
        error.isLoss || error.code == .wrongMagic || error.code == .notFound
    }

    /// - Parameters:
    ///   - earlier: the `RepairAge.number` of each earlier repair.
    ///   - now: the machine's uptime in seconds. The wall clock of a machine without a battery proves nothing.
    package static func allowsRepair(after earlier: [Int64], now: Int64) -> Bool {
        earlier.count { RepairAge(number: $0).counts(now: now) } < repairsMax
    }

    /// The least time that has passed between two readings of the uptime, with or without a boot between them.
    static func secondsPassed(since time: Int64, now: Int64) -> Int64 { (0...now).contains(time) ? now - time : now }

    /// Checks the meta entries of a complete image whose last entry is `last`, and marks the image as installed.
    ///
    /// - Parameter bootstrap: this member's bootstrap ID (`StateMachine.bootstrap`); 0 if it is unknown.
    package func accept(_ meta: inout [MetaChange], last: EntryID, bootstrap: UInt64) -> RepairRefusal? {
        func value(_ key: Bytes) -> Bytes? { meta.first { $0.key == key }?.value }

        let theirs = value(MetaKeys.bootstrap).flatMap(MetaKeys.parseBigEndian) ?? 0
        if bootstrap != 0, theirs != 0, theirs != bootstrap { return .otherFounding }
        // An image from before the cluster's first request has no bootstrap ID yet.
        let lacksBootstrapID = bootstrap != 0 && theirs == 0
        if last.index < indexMin || lacksBootstrapID { return .tooOld }

        // The image and this log must agree on the term of the last entry that both have committed.
        let shared = min(last.index, committed)
        let term = shared == last.index ? last.term : value(MetaKeys.terms).flatMap(TermHistory.init)?.term(at: shared)
        if let term, let own = terms.last(where: { $0.index <= shared })?.term, own != term {
            return .otherHistory(shared)
        }

        SnapshotInstall.markInstalled(&meta, index: last.index)
        return nil
    }
}
