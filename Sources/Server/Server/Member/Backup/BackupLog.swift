import Logging
import MartletBackups
import MartletPrimitives
import Synchronization

/// Turns the notices of a `BackupTurn` into log lines and counts.
struct BackupLog {
    let logger: Logger
    let metrics: BackupMetrics
    let address: String

    func tell(_ notice: BackupNotice) {
        switch notice {
        case .saved(let receipt, let milliseconds):
            metrics.duration.observe(nanoseconds: UInt64(milliseconds) * 1_000_000)
            metrics.lastSizeBytes.store(receipt.sizeBytes, ordering: .relaxed)
            logger.info(
                "saved a backup",
                metadata: [
                    "name": "\(receipt.name.text)", "revision": "\(receipt.name.end.revision)",
                    "bytes": "\(receipt.sizeBytes)",
                ])
        case .snapshotFailed(let error):
            metrics.failures.add()
            logger.error("a backup failed", metadata: ["to": "\(address)", "error": "\(error)"])
        case .changesFailed(let error, let isLogged):
            metrics.failures.add()
            if isLogged {
                logger.error("a backup of changes failed", metadata: ["to": "\(address)", "error": "\(error)"])
            }
        case .beganChain(let chain, let index):
            logger.info("beginning a chain of backups", metadata: ["chain": "\(chain)", "index": "\(index)"])
        case .resumedChain(let chain, let index):
            logger.info("continuing a chain of backups", metadata: ["chain": "\(chain)", "index": "\(index)"])
        case .leftChain(let reason):
            logger.warning("\(reason): the next backup begins with a snapshot", metadata: ["to": "\(address)"])
        case .lostSnapshots: logger.warning("the backup location has lost backups", metadata: ["to": "\(address)"])
        case .removalRefused(let error):
            logger.warning("old backups cannot be removed", metadata: ["error": "\(error)"])
        case .thinned(let end, let fileCount):
            logger.warning(
                "the backup location is short of space: removed the oldest incremental files, which a snapshot follows",
                metadata: ["to": "\(address)", "files": "\(fileCount)", "through-revision": "\(end.revision)"])
        case .awaitsSettings(let members):
            logger.warning(
                "old backups are kept until every member has reported its --backup-keep, or the location is full",
                metadata: ["members": "\(members.joined(separator: ", "))"])
        case .forked(let files):
            logger.warning(
                """
                the backup location has backups with changes that this member lacks, as after a start from a clone or \
                an old copy of a disk; they are kept
                """,
                metadata: ["to": "\(address)", "others": "\(files)"])
        case .otherHistories(let others, let mayHaveLostData, let beganEmpty):
            let cause = beganEmpty ? "this member has started empty beside" : "the backup location has"
            logger.log(
                level: mayHaveLostData ? .warning : .info,
                """
                \(cause) the backups of another history; they are kept, and `martletctl snapshot restore \
                --history` restores them
                """,
                metadata: ["to": "\(address)", "others": "\(BackupMetrics.describe(others))"])
        case .endedHistoryLivesOn(let history):
            logger.warning(
                """
                the cluster from which this one was restored has continued to write backups to the \
                same location; they are kept
                """,
                metadata: ["to": "\(address)", "history": "\(history.hex(width: 16))"])
        }
    }
}
