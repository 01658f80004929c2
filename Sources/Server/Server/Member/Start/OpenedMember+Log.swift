import Logging
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import Synchronization

extension OpenedMember {
    /// Logs what the start has found in the data directory.
    func report(_ configuration: ServerConfiguration, to logger: Logger) {
        logger.info(
            "opened the data directory",
            metadata: [
                "data-dir": "\(configuration.effectiveDataDirectory)", "member-id": "\(core.identity.memberID)",
                "cluster-id": "\(core.identity.clusterID.hex())",
                "first-start": "\(core.recovery.isFirstStart)",
                "stored-index": "\(core.recovery.storedIndex.rawValue)",
                "replayed-entries": "\(core.recovery.replayedEntries)",
                "revision": "\(core.store.currentRevision)",
                "scanned-records": "\(core.store.opening.scannedVersions)",
            ])

        if let fault = core.store.opening.catalogFault {
            logger.warning("read all records because the store's catalog is unusable", metadata: ["reason": "\(fault)"])
        }

        warnOfOtherMembers(configuration, logger)
        if core.recovery.tornBytes > 0 {
            logger.warning("cut off the torn tail of the log", metadata: ["bytes": "\(core.recovery.tornBytes)"])
        }

        if !core.recovery.membersForcedOut.isEmpty {
            logger.warning(
                "--force-new-cluster: removing all other members",
                metadata: [
                    "members": "\(core.recovery.membersForcedOut.map(\.description).joined(separator: ","))",
                    "advice": "switch their hosts off now: a member that is cut off cannot know that it was removed",
                    "clients": "restart k3s or the API servers: they may have seen writes that this member lacks",
                ])
        }
    }

    /// Warns if `--initial-cluster`, which is ignored after the first start, names peers that the stored cluster does
    /// not have. The operator may expect another cluster. A list that lacks members is normal.
    private func warnOfOtherMembers(_ configuration: ServerConfiguration, _ logger: Logger) {
        guard !core.recovery.isFirstStart, configuration.pki == nil, !configuration.initialCluster.isEmpty,
            let flag = try? InitialCluster(parsing: configuration.initialCluster)
        else { return }

        let members = core.stateMachine.published.withLock { $0.members }
        let stored = Set(members.flatMap(\.peerURLs))
        let named = Set(flag.names.flatMap { flag.urls(of: $0) ?? [] }.map(\.description))
        guard !members.isEmpty, !named.isSubset(of: stored) else { return }

        let names = members.map { "\($0.name)=\($0.peerURLs.joined(separator: ","))" }.joined(separator: ",")
        logger.warning(
            "--initial-cluster is ignored: the data directory belongs to a cluster with other members",
            metadata: [
                "initial-cluster": "\(configuration.initialCluster)", "members": "\(names)",
            ])
    }
}
