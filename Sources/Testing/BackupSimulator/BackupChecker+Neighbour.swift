import MartletBackupCore
import MartletPrimitives

/// The invariants on a disk that a neighbour fills. A member is judged by the disk as it was at its last measurement.
///
/// - `history`: only a large history is thinned, and scheduled snapshots stay.
/// - `images`: a large history gives way by the next file to keep 15 % free, but only if that regains the limit.
/// - `resume`: a large history leaves room for a snapshot, and backups resume once a snapshot fits.
extension BackupChecker {
    /// A member repeats a failed attempt to make room after two minutes.
    private static let retryMilliseconds = 130_000
    private static let resumptionMilliseconds = 200_000

    /// Checks the removal of a file that the retention keeps.
    func checkThinning(
        of name: BackupName, on disk: SharedDisk, by member: SimulatedMember, _ process: SimulatedProcess
    ) throws(BackupViolation) {
        let usage = process.lanes[.snapshots]?.usage ?? location.usage(extras: process.extras)
        func violation(_ checker: String, _ reason: String) -> BackupViolation {
            BackupViolation(checker: checker, message: "\(member.title) removes \(name.text), \(reason): \(usage)")
        }

        guard usage.mayBeLarge else { throw violation("history", "although the history is small") }
        guard name.kind == .changes || process.extras.contains(name.text) else {
            throw violation("history", "which is a scheduled snapshot")
        }

        // A snapshot and a whole backlog together are smaller than three snapshots.
        let nearBytes = SharedDisk.marginBytes + 3 * SharedDisk.snapshotBytes
        let reachableBytes = usage.freeBytes + usage.incrementalBytes + usage.extraBytes
        let isHelpful = [disk.reserveBytes, disk.evictionBytes, disk.imageBytes].contains { limitBytes in
            usage.freeBytes < limitBytes + nearBytes && reachableBytes > limitBytes
        }
        guard isHelpful else { throw violation("images", "which regains no limit") }
    }

    /// Checks the decision to write an incremental file.
    func checkSending(_ bytes: Int, by member: SimulatedMember, _ process: SimulatedProcess) throws(BackupViolation) {
        guard let disk = location.disk else { return }

        let usage = process.lanes[.changes]?.usage ?? location.usage(extras: [])
        let leftBytes = usage.freeBytes - SharedDisk.wholeBlocks(bytes)
        guard disk.fitsSnapshot(freeBytes: usage.freeBytes) else { return }
        func violation(_ checker: String, _ reason: String) -> BackupViolation {
            BackupViolation(checker: checker, message: "\(member.title) writes \(bytes) bytes, \(reason): \(usage)")
        }

        // A former leader sends its last entries without knowing the files of its successor.
        let isReplaced = member.cluster.leader != nil && member.cluster.leader !== member
        guard !isReplaced else { return }

        let isLarge = usage.incrementalBytes > SharedDisk.smallBytes
        if isLarge, !disk.fitsSnapshot(freeBytes: leftBytes) {
            throw violation("resume", "which take the room for a snapshot")
        }

        let isLeading = member.cluster.leader === member && process.chainTerm == process.term
        let canThin = isLeading && world.now - process.failureTime > Self.retryMilliseconds
        let wouldRegain = usage.freeBytes + usage.incrementalBytes - SharedDisk.snapshotBytes > disk.imageBytes
        if canThin, isLarge, wouldRegain, leftBytes < disk.imageBytes {
            throw violation("images", "although a thinning would keep \(disk.imageBytes) free")
        }
    }

    /// Checks that no write stays without a backup while a snapshot fits.
    func checkResumption(of cluster: SimulatedCluster, fitsSince: Int) throws(BackupViolation) {
        guard let leader = cluster.leader, let process = leader.process,
            let index = firstLostWrite(of: leader, process)
        else { return }

        let waitedMilliseconds = world.now - max(fitsSince, cluster.log[index].time)
        guard waitedMilliseconds > Self.resumptionMilliseconds else { return }
        throw BackupViolation(
            checker: "resume", message: "a snapshot has fitted for \(waitedMilliseconds) ms, but entry \(index) waits")
    }
}

extension SharedDisk.Usage {
    /// True if the history is large together with the changes that may be waiting.
    var mayBeLarge: Bool {
        incrementalBytes + extraBytes + SharedDisk.wholeBlocks(SimulatedProcess.backlogBytes) > SharedDisk.smallBytes
    }
}
