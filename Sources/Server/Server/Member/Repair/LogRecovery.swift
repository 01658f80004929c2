import Glibc
import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import NIOCore
import Synchronization

/// Monitors a member that recovers from the loss of its log (Raft+Recovery.swift). It logs what the member waits for,
/// notices when the operator accepts the data loss, and records the end of the recovery.
struct LogRecovery {
    private static let pollMilliseconds: UInt64 = 50
    private static let reportInterval = TimeAmount.seconds(10)

    let configuration: ServerConfiguration
    let raft: RaftStatus
    let inboxes: Inboxes
    let logger: Logger

    /// Returns when the recovery is complete or the member stops.
    func run() async {
        var nextReport: NIODeadline = .now() + .seconds(3)
        var isOverridden = false
        let initialInode: ino_t? = logDirectoryInode
        if raft.isRecovering.load(ordering: .acquiring) {
            logger.warning("recovering: this member has lost its log, and does not vote until it has caught up")
        }

        while !inboxes.isStopping.load(ordering: .acquiring) {
            guard raft.isRecovering.load(ordering: .acquiring) || raft.isAcceptingLoss.load(ordering: .relaxed) else {
                return finish(isOverridden: isOverridden)
            }

            if !isOverridden, (try? configuration.lostLog.isLossAccepted()) == true, inboxes.replica.push(.acceptLoss) {
                isOverridden = true
                logger.error("voting without a recovery, as the operator has decided: writes may be lost")
            }

            // Deleting the marker must not end the recovery. A log directory that was replaced does not get the marker.
            if !isOverridden, logDirectoryInode == initialInode { try? configuration.lostLog.restoreMarker() }

            if .now() >= nextReport {
                nextReport = .now() + Self.reportInterval
                if isOverridden { reportAcceptance() } else { report() }
            }
            try? await Task.pause(for: .milliseconds(Self.pollMilliseconds))
        }
    }

    /// The inode of the log's directory. It changes if the directory is replaced while the member runs.
    private var logDirectoryInode: ino_t? {
        var fileStatus = stat()
        return stat(configuration.directory.log, &fileStatus) == 0 ? fileStatus.st_ino : nil
    }

    private func reportAcceptance() {
        let longer = MemberID(raft.longerMember.load(ordering: .relaxed))
        guard longer != .none else { return }
        logger.error(
            "this member votes only for one that has the writes of all running members",
            metadata: [
                "longest-log": "\(longer)",
                "if-it-recovers-too": "run `martletctl member accept-data-loss` on its host",
                "if-it-is-a-learner": "start it with --force-new-cluster, or stop it to give its writes up",
            ])
    }

    private func report() {
        let leader = MemberID(raft.leader.load(ordering: .relaxed))
        guard leader == .none else {
            return logger.warning(
                "the recovery waits for the leader's entries; it needs a majority of other members, and version 0.3",
                metadata: ["leader": "\(leader)", "last-index": "\(raft.lastIndex.load(ordering: .relaxed))"])
        }

        let log: String =
            configuration.walDirectory.isEmpty ? "" : " --wal-dir \(shellWord(configuration.walDirectory))"
        var command =
            "martletctl member accept-data-loss --data-dir \(shellWord(configuration.effectiveDataDirectory))\(log)"
        if !configuration.statefulSetNamespace.isEmpty {
            command = "kubectl -n \(configuration.statefulSetNamespace) exec \(configuration.name) -- \(command)"
        }

        var advice: Logger.Metadata = ["if-they-are-lost": "\(command)"]
        if (try? configuration.lostLog.wasEmpty()) == true {
            advice["empty-disk"] =
                """
                one of two members recovers only from a partner that has not restarted since both were in sync. If \
                this member's disk is not mounted, mount it. If it is lost, the same command takes the partner's data, \
                and gives up the writes that only this disk had
                """
        }

        logger.error(
            "the recovery waits for a leader: start the other members. This member does not count for their majority",
            metadata: advice)
    }

    private func finish(isOverridden: Bool) {
        do {
            try configuration.lostLog.endRecovery()
            if isOverridden { return }

            let freeBytes = try SystemFileSystem().freeBytes(configuration.directory.log)
            if freeBytes < LostLog.roomBytesMin { try configuration.lostLog.removeOldLog() }
            logger.warning("recovered: this member votes again; check this machine's disk, unless it was an old copy")
        } catch { logger.error("recovered, but the next start will recover again", metadata: ["error": "\(error)"]) }
    }
}

extension ServerConfiguration {
    var lostLog: LostLog { LostLog(in: directory.log, SystemFileSystem()) }
}
